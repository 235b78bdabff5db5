/**
 * The brick process (glusterfsd): one brick's graph, its portmap registration, and the control
 * socket for glusterd's brick operations (glusterfsd/src/glusterfsd-mgmt.c). A SharedProcess runs many
 * of these, so `stop` must release everything that the exit of a process would.
 */

import { existsSync, realpathSync, rmSync } from 'node:fs'
import { Dict, type Env, Errno, haltOnAssertion, type TcpAddress, type Timer } from '@ashlar/core'
import { mountOf } from '@ashlar/sys'
import { RpcServer } from '@ashlar/transport'
import { brickProgram } from '@ashlar/wire'
import { claimBrickDirectory } from '@ashlar/brick'
import { controlOf } from './controls.ts'
import { listenForControl } from './control-socket.ts'
import {
  CONTROL_ENVELOPE,
  CONTROL_TARGETS,
  type ControlEnvelope,
  type ControlRequest,
  MOVE_ENVELOPE,
} from './brick-control.ts'
import { BrickDiagnostics } from './brick-diagnostics.ts'
import { clearDiskFailure, recordDiskFailure } from './disk-failure.ts'
import { GraphHost } from './graph-host.ts'
import { openInnerClient } from './inner-client.ts'
import { processInfo } from './process-environment.ts'
import { StatisticsDump } from './statistics-dump.ts'
import { RefusalReports } from './refusal-reports.ts'
import { addRejection } from './rejections.ts'
import { statusOperation } from './status-operations.ts'
import { FileVolfileSource, ServerVolfileSource, type VolfileSource } from './volfile-source.ts'

export interface BrickProcessOptions {
  readonly env: Env
  readonly volfileServers: readonly TcpAddress[]
  readonly volfileId: string
  /** A volfile to use instead of glusterd's. */
  readonly volfile?: string | undefined
  readonly brickName: string
  readonly port: number
  readonly controlSocket?: string | undefined
  readonly xlatorOptions: readonly string[]
  /** Inodes kept beyond those in use (network.inode-lru-limit). */
  readonly lruLimit?: number
}

const LRU_LIMIT_DEFAULT = 16_384
/** A sealed brick holds all fops. If glusterd does not end the commit in this time, the brick exits. */
const SEALED_MS_MAX = 30_000

export class BrickProcess {
  readonly #options: BrickProcessOptions
  readonly #host: GraphHost
  readonly #source: VolfileSource
  readonly #control: RpcServer
  readonly #diagnostics: BrickDiagnostics
  #stopped = false
  /** Set once this brick owns the directory, and with it the control socket. */
  #claimed = false
  /** Resolved at the start, because a failed disk may not resolve it any more. */
  #realPath = ''
  #sealTimer: Timer | undefined
  /** Releases the lock on the brick's directory. */
  #unlockDirectory: () => void = () => {}
  readonly #done = Promise.withResolvers<void>()
  /** Resolves when the brick has stopped. */
  readonly stopped: Promise<void> = this.#done.promise

  constructor(options: BrickProcessOptions) {
    this.#options = options
    const { env } = options
    const glusterdUuid = options.xlatorOptions
      .map(setting => /^[^.]+\.glusterd-uuid=(.*)$/.exec(setting)?.[1])
      .find(uuid => uuid !== undefined)
    const refusals = new RefusalReports(env.clock)
    this.#host = new GraphHost({
      env,
      process: processInfo(env, {
        name: 'brick',
        volfileId: options.volfileId,
        glusterdUuid,
        openClient: id => openInnerClient(env, options.volfileServers, id),
      }),
      xlatorOptions: options.xlatorOptions,
      lruLimit: options.lruLimit ?? LRU_LIMIT_DEFAULT,
      statistics: new StatisticsDump(env, 'glusterfsd'),
      onEvent: event => {
        if (event.kind === 'disk-failed') this.#diskFailed(event.error)
        else if (event.kind === 'client-refused' && refusals.take(event)) {
          if (this.#source instanceof ServerVolfileSource) this.#source.reportRefusal(event)
        }
      },
    })
    this.#source =
      options.volfile === undefined
        ? new ServerVolfileSource({
            env,
            servers: options.volfileServers,
            volfileId: options.volfileId,
            brickName: options.brickName,
            connected: () => this.#register(),
          })
        : new FileVolfileSource(options.volfile)
    this.#diagnostics = new BrickDiagnostics(env, options.brickName, this)
    this.#control = new RpcServer({
      env,
      programs: [{ program: brickProgram, handle: call => this.#operate(call as BrickCall) }],
    })
  }

  /** Resolves when the brick serves; rejects when it cannot. */
  async start(): Promise<void> {
    const { env, brickName, controlSocket } = this.#options
    this.#unlockDirectory = await claimBrickDirectory(env, brickName)
    this.#claimed = true
    this.#realPath = existsSync(brickName) ? realpathSync(brickName) : brickName
    if (controlSocket !== undefined) await listenForControl(this.#control, controlSocket)
    await new Promise<void>((resolve, reject) => {
      void this.stopped.then(() => reject(new Error('the brick was stopped while it started')))
      this.#source.start({
        volfile: text => {
          if (this.#stopped) return
          this.#host.apply(text).then(() => {
            this.#diagnostics.followLogFile()
            this.#register()
            resolve()
          }, reject)
        },
        failed: (reason, final) => {
          this.#options.env.log.warning('no volfile', { reason })
          if (final) reject(new Error(reason))
        },
      })
    })
    if (controlSocket !== undefined) clearDiskFailure(controlSocket)
  }

  /** Signs out with glusterd and stops the graph. */
  async stop(): Promise<void> {
    if (this.#stopped) return this.stopped
    this.#stopped = true
    this.#sealTimer?.cancel()
    if (this.#source instanceof ServerVolfileSource && this.graph !== undefined) {
      await Promise.race([
        this.#source.signOut(this.#options.brickName, this.#options.port),
        this.#second(),
      ])
    }
    this.#source.stop()
    await this.#host.stop()
    await this.#control.close()
    if (this.#claimed && this.#options.controlSocket !== undefined)
      rmSync(this.#options.controlSocket, { force: true })
    this.#unlockDirectory()
    this.#done.resolve()
  }

  /** Fetches the volfile. True if it is then in effect. */
  async refreshVolfile(): Promise<boolean> {
    const source = this.#source
    if (source instanceof ServerVolfileSource && (await source.newest()) === undefined) return false
    await this.#host.idle()
    return this.#host.rejection === undefined
  }

  /** The value of server.statedump-path, if it is set. */
  get statedumpDirectory(): string | undefined {
    const server = this.#host.graph?.volfile.nodes.find(node => node.type === 'protocol/server')
    return server?.options.get('statedump-path')
  }

  /** Writes a statedump and returns its path. `directory` applies unless server.statedump-path is set. */
  writeStatedump(directory: string): string {
    return this.#diagnostics.statedump({ directory }).file
  }

  /** Why the latest volfile is not in effect; undefined if it is. */
  get rejection(): string | undefined {
    return this.#host.rejection
  }

  get graph(): GraphHost['graph'] {
    return this.#host.graph
  }

  /** Signs in with the portmap once the graph is serving, and after each reconnect to glusterd. */
  #register(): void {
    if (
      !(this.#source instanceof ServerVolfileSource) ||
      this.#host.graph === undefined ||
      this.#stopped
    )
      return
    this.#source.signIn(this.#options.brickName, this.#options.port).then(
      done => {
        if (!done) this.#options.env.log.warning('glusterd rejected the portmap sign-in')
      },
      () => undefined,
    )
  }

  #second(): Promise<void> {
    return new Promise(resolve => {
      this.#options.env.clock.after(1000, resolve)
    })
  }

  #operate(call: BrickCall): void {
    const { procedures } = brickProgram
    if (call.row === procedures.XLATOR_INFO) return void this.#serve(call, CONTROL_ENVELOPE)
    if (
      call.row === procedures.XLATOR_OP &&
      call.args.input?.has(MOVE_ENVELOPE.requestKey) === true
    )
      return void this.#serve(call, MOVE_ENVELOPE, { kind: 'move' })
    if (call.row === procedures.TERMINATE) {
      const { name } = call.args
      if (name !== '' && name !== this.#options.brickName) {
        const errstr = `this process serves ${this.#options.brickName}, not ${name}`
        call.reply({ ret: -1, errno: Errno.ENOENT, output: new Dict(), errstr })
        return
      }
      call.reply({ ret: 0, errno: 0, output: new Dict(), errstr: '' })
      this.#exit()
      return
    }
    if (call.row === procedures.STATUS) {
      const output = this.#status(call.args.input)
      if (output === undefined) {
        call.reply({ ret: -1, errno: Errno.EINVAL, output: new Dict(), errstr: 'Invalid cmd' })
      } else {
        call.reply({ ret: 0, errno: 0, output, errstr: '' })
      }
      return
    }
    if (call.row === procedures.NODE_STATUS) {
      const output = addRejection(new Dict(), '', this.#host.rejection)
      call.reply({ ret: 0, errno: 0, output, errstr: '' })
      return
    }
    if (call.row === procedures.NULL) {
      call.reply(undefined)
      return
    }
    call.reply({
      ret: -1,
      errno: Errno.EOPNOTSUPP,
      output: new Dict(),
      errstr: `${call.row.name} is not supported`,
    })
  }

  /** Stops, so that status shows the brick as offline and the disk can be unmounted. */
  #diskFailed(error: string): void {
    const { env, controlSocket } = this.#options
    try {
      const mount = mountOf(this.#realPath)
      const disk = mount === undefined ? this.#realPath : `${mount.device} at ${mount.path}`
      env.log.critical('stopping, because the disk has failed', { disk, error })
      if (controlSocket !== undefined) recordDiskFailure(controlSocket, { disk, error })
    } catch (reason) {
      env.log.error('cannot record the failure of the disk', { reason: String(reason) })
    }
    this.#exit()
  }

  #exit(): void {
    this.stop().catch((error: unknown) =>
      this.#options.env.log.error('stopping failed', { error: String(error) }),
    )
  }

  /** Replies to a control call. `implied` has the fields that a request in `envelope` omits. */
  async #serve(call: BrickCall, envelope: ControlEnvelope, implied = {}): Promise<void> {
    const output = new Dict()
    try {
      const text = call.args.input?.getString(envelope.requestKey) ?? '{}'
      const result = await this.#handle({ ...JSON.parse(text), ...implied })
      output.setString(envelope.resultKey, JSON.stringify(result === undefined ? {} : result))
      call.reply({ ret: 0, errno: 0, output, errstr: '' })
    } catch (error) {
      haltOnAssertion(this.#options.env, error)
      call.reply({ ret: -1, errno: Errno.EINVAL, output, errstr: (error as Error).message })
    }
  }

  async #handle(request: ControlRequest): Promise<unknown> {
    const { kind } = request
    if (!Object.hasOwn(CONTROL_TARGETS, kind))
      throw new Error('the brick does not know this request')
    const target = CONTROL_TARGETS[kind]
    if (target !== 'process' && (this.graph === undefined || this.#stopped))
      throw new Error('the brick is not running')
    const handlers = target === 'process' ? this.#diagnostics : controlOf(this.graph, target)
    if (handlers === undefined) throw new Error(`the brick has no ${target} translator`)
    type Handlers = Record<typeof kind, (request: ControlRequest) => unknown>
    const result = await (handlers as unknown as Handlers)[kind](request)
    if (request.kind === 'move' && request.action === 'seal') this.#limitSeal()
    return result
  }

  #limitSeal(): void {
    const { env } = this.#options
    this.#sealTimer?.cancel()
    this.#sealTimer = env.clock.after(SEALED_MS_MAX, () => {
      if (controlOf(this.graph, 'storage/posix')?.sealed !== true) return
      env.log.error('exiting, because the outcome of replace-brick commit is unknown')
      this.#exit()
    })
  }

  /** Undefined for an unknown status command. */
  #status(input: Dict | undefined): Dict | undefined {
    const { graph } = this.#host
    const server = controlOf(graph, 'protocol/server')
    return statusOperation(input?.getNumber('cmd') ?? 0, {
      inodes: graph?.inodes,
      clients: server?.servedClients() ?? [],
      calls: server?.pendingCalls() ?? [],
    })
  }
}

interface BrickCall {
  readonly row: { readonly name: string }
  readonly args: { readonly name: string; readonly input: Dict | undefined }
  reply(value: unknown): void
}
