/** Receiver: serves the workers that glusterd has authenticated, one at a time (../README.md). */

import { createHash } from 'node:crypto'
import {
  type Address,
  assert,
  type Env,
  Errno,
  type Graph,
  Mutex,
  onBug,
  ROOT_GFID,
  Semaphore,
  type Timer,
} from '@ashlar/core'
import { type IncomingCall, RpcServer, type ServerConnection } from '@ashlar/transport'
import { WireError } from '@ashlar/wire'
import { remoteJournals } from '../../remote-journal.ts'
import {
  type ArgsOf,
  COMMAND_NAMES,
  geoProgram,
  HEARTBEAT_MS,
  MESSAGE_BYTES_MAX,
  pack,
  type Packed,
  PAGE_BYTES,
  type ResultOf,
  unpack,
  type Worm,
} from '../protocol.ts'
import { FopError, GfidVolume } from '../volume.ts'
import { layoutsOf } from '../worker/layout.ts'
import { Admission, busy } from './admission.ts'

/** A silent worker must not keep out the one that replaces it. */
const IDLE_MS = 4 * HEARTBEAT_MS
const CONNECTIONS_MAX = 16
/** Commands that are inflated and running. Together with the next limit it bounds the memory. */
const RUNNING_MAX = 128
const IN_FLIGHT_MAX = 256

interface Request {
  readonly command: number
  readonly body: Packed
}

interface Peer {
  readonly connection: ServerConnection
  readonly running: Set<Promise<void>>
  timer: Timer
  worker?: string
  admission?: Admission
  /** The digest that the worker got at its admission. */
  bricks?: string
}

export class Receiver {
  readonly #env: Env
  readonly #volume: GfidVolume
  readonly #worm: Worm | undefined
  readonly #epoch: string
  readonly #server: RpcServer
  /** Admits and dismisses workers. */
  readonly #door = new Mutex()
  readonly #running = new Semaphore(RUNNING_MAX)
  #admitted: Peer | undefined

  /** `graph` is volgen's `uncachedGraph`. For `epoch`, see `AdmissionSettings`. */
  constructor(env: Env, graph: Graph, worm?: Worm, epoch = '') {
    this.#worm = worm
    this.#epoch = epoch
    this.#env = env
    this.#volume = new GfidVolume(graph)
    this.#server = new RpcServer({
      env,
      programs: [
        { program: geoProgram, handle: call => this.#handle(call as IncomingCall<Request>) },
      ],
      connectionsMax: CONNECTIONS_MAX,
      inFlightMax: IN_FLIGHT_MAX,
      recordBytesMax: MESSAGE_BYTES_MAX + PAGE_BYTES,
      connected: connection => {
        connection.trusted()
        const peer: Peer = { connection, running: new Set(), timer: this.#watch(connection) }
        connection.session = peer
      },
      disconnected: connection => {
        const peer = connection.session as Peer | undefined
        peer?.timer.cancel()
        this.#door.run(() => this.#dismiss(peer)).catch(onBug(env, 'dismissing a worker'))
      },
    })
  }

  listen(address: Address): Promise<Address> {
    return this.#server.listen(address)
  }

  /** Resolves when the running commands have finished. */
  async stop(): Promise<void> {
    await this.#server.close()
    await this.#door.run(() => this.#dismiss(this.#admitted))
  }

  #watch(connection: ServerConnection): Timer {
    const { activity } = connection.rpc
    return this.#env.clock.after(IDLE_MS, () => {
      const idle = connection.rpc.activity === activity && connection.inFlight === 0
      if (idle) connection.close('the worker is silent')
      else (connection.session as Peer).timer = this.#watch(connection)
    })
  }

  #handle(call: IncomingCall<Request>): void {
    const peer = call.connection.session as Peer
    const fail = (errno: Errno, message: string): void =>
      call.reply({ errno, body: { deflated: 0, bytes: Buffer.from(message) } })
    const done = this.#execute(peer, call.args)
      .then(
        body => call.reply({ errno: 0, body }),
        (error: unknown) => {
          if (error instanceof WireError) return fail(Errno.EPROTO, error.message)
          if (error instanceof FopError) return fail(error.errno, error.message)
          fail(Errno.EIO, 'the receiver has failed')
          throw error
        },
      )
      .catch(onBug(this.#env, 'a command'))
      .finally(() => peer.running.delete(done))
    if (COMMAND_NAMES[call.args.command] !== 'hello') peer.running.add(done)
  }

  async #execute(peer: Peer, { command, body }: Request): Promise<Packed> {
    const name = COMMAND_NAMES[command]
    if (name === undefined) throw new WireError('the command is unknown')
    if (name === 'hello') {
      const { worker } = unpack(name, 'args', body) as ArgsOf<'hello'>
      return pack(name, 'result', await this.#door.run(() => this.#admit(peer, worker)), false)
    }
    const { admission } = peer
    if (admission === undefined) throw new WireError('the worker has not been admitted')
    return await this.#running.run(async () => {
      if (!peer.connection.open || peer !== this.#admitted)
        throw new FopError(Errno.ENOTCONN, 'the worker has disconnected')
      // The worker reconnects after this error, and then compares the volumes.
      if (name === 'commit' && (await bricksDigest(this.#volume.graph)) !== peer.bricks)
        throw new FopError(Errno.ENOTCONN, 'a brick of the secondary has been emptied')
      const result = await admission[name](unpack(name, 'args', body) as never)
      return pack(name, 'result', result, name === 'list')
    })
  }

  /** A worker replaces its own earlier connection, whose end the receiver may not have seen. */
  async #admit(peer: Peer, worker: string): Promise<ResultOf<'hello'>> {
    const earlier = this.#admitted
    if (earlier === peer || !peer.connection.open) throw busy()
    if (earlier?.connection.open === true && earlier.worker !== worker) throw busy()
    earlier?.connection.close('the worker has reconnected')
    await this.#dismiss(earlier)
    const bricks = await bricksDigest(this.#volume.graph)
    const root = await this.#volume.find(ROOT_GFID)
    if (root === undefined) throw new FopError(Errno.ENOTCONN, 'cannot look up the root')
    const settings = { hasWorm: this.#worm !== undefined, epoch: this.#epoch }
    const admission = new Admission(this.#env, this.#volume, root, settings)
    const state = await admission.open().catch(async (error: unknown) => {
      await admission.close()
      throw error
    })
    assert(this.#admitted === undefined, 'two workers are admitted')
    this.#admitted = Object.assign(peer, { worker, admission, bricks })
    this.#env.log.info('a worker is admitted', { worker })
    return { state, bricks, worm: this.#worm }
  }

  async #dismiss(peer: Peer | undefined): Promise<void> {
    if (peer === undefined || peer !== this.#admitted) return
    await Promise.all(peer.running)
    await peer.admission?.close()
    this.#admitted = undefined
  }
}

/** Covers the incarnation of each brick without redundancy: no heal refills such a brick. */
async function bricksDigest(graph: Graph): Promise<string> {
  const { volfile } = graph
  const layouts = layoutsOf(volfile)
  const single = remoteJournals(graph, 'geo:receiver').filter(
    ({ name }) => layouts.get(name)?.set === name,
  )
  const incarnations = await Promise.all(
    single.map(async journal => {
      const reply = await journal.incarnation()
      if (!reply.ok && reply.errno === Errno.ENOTCONN)
        throw new FopError(reply.errno, `brick ${journal.brick} is down`)
      return reply.ok ? reply.id : ''
    }),
  )
  const bricks = volfile.nodes
    .filter(({ type }) => type === 'protocol/client')
    .map(({ name, options }) => [name, options.get('remote-host'), options.get('remote-subvolume')])
  return createHash('sha256')
    .update(JSON.stringify(bricks) + incarnations.join(''))
    .digest('hex')
}
