/**
 * The self-heal daemon (glustershd): one graph for each of the server's replicated and dispersed
 * volumes. glusterd starts it with one volume, and attaches and detaches others over the control
 * socket. It outlives glusterd, and exits when its last volume is detached.
 */

import { rmSync } from 'node:fs'
import {
  type AnyXlatorDefinition,
  Dict,
  type Env,
  Errno,
  haltOnAssertion,
  type Log,
  SOLE_SOURCES,
  type SoleSourcesReport,
  type TcpAddress,
  type Volfile,
} from '@ashlar/core'
import { type IncomingCall, RpcServer } from '@ashlar/transport'
import { brickProgram } from '@ashlar/wire'
import { pendingCall } from '@ashlar/brick'
import { listenForControl } from './control-socket.ts'
import { healOperation } from './heal-operations.ts'
import { HealVolume } from './heal-volume.ts'
import { dumpText } from './statedump.ts'
import { addRejection } from './rejections.ts'
import { statusOperation } from './status-operations.ts'

export interface HealProcessOptions {
  readonly env: Env
  readonly volfileServers: readonly TcpAddress[]
  /** `shd/VOLUME`, the first volume. */
  readonly volfileId: string
  readonly pidFile?: string | undefined
  readonly controlSocket?: string | undefined
  readonly xlatorOptions: readonly string[]
  /** Selects the translator definitions for a volfile. Default: `definitionsFor`. */
  readonly definitions?: (volfile: Volfile, log: Log) => ReadonlyMap<string, AnyXlatorDefinition>
}

type Call = IncomingCall<{ name: string; input: Dict | Buffer | undefined; dict: Dict | undefined }>

/** The translator name reported for calls on the control socket. */
const DAEMON = 'glustershd'

const { NULL, TERMINATE, XLATOR_OP, NODE_STATUS, SVC_ATTACH, SVC_DETACH } = brickProgram.procedures

export class HealProcess {
  readonly #options: HealProcessOptions
  readonly #volumes = new Map<string, HealVolume>()
  /** The reasons of the volumes that could not be attached because of their volfiles, by name. */
  readonly #rejected = new Map<string, string>()
  readonly #control: RpcServer
  #stopped: Promise<void> | undefined
  readonly #done = Promise.withResolvers<void>()
  /** Resolves when the daemon has stopped, on request or because no volume is left. */
  readonly stopped: Promise<void> = this.#done.promise

  constructor(options: HealProcessOptions) {
    this.#options = options
    this.#control = new RpcServer({
      env: options.env,
      programs: [{ program: brickProgram, handle: call => this.#operate(call as Call) }],
    })
  }

  /** Resolves when the first volume is attached, and rejects if that fails. */
  async start(): Promise<void> {
    const { controlSocket, volfileId, pidFile } = this.#options
    if (controlSocket !== undefined) await listenForControl(this.#control, controlSocket)
    await this.#attach(volfileId, pidFile)
  }

  stop(): Promise<void> {
    this.#stopped ??= this.#end()
    return this.#stopped
  }

  get volumes(): readonly HealVolume[] {
    return [...this.#volumes.values()]
  }

  statedump(): string {
    return this.volumes.map(volume => dumpText(volume.graph)).join('\n')
  }

  async #end(): Promise<void> {
    await Promise.all(this.volumes.map(volume => volume.stop()))
    this.#volumes.clear()
    await this.#control.close()
    const { controlSocket } = this.#options
    if (controlSocket !== undefined) rmSync(controlSocket, { force: true })
    this.#done.resolve()
  }

  async #attach(volfileId: string, pidFile: string | undefined): Promise<void> {
    if (this.#volumes.has(volfileId)) return
    const { env, volfileServers, xlatorOptions, definitions } = this.#options
    const volume = new HealVolume({
      env,
      volfileServers,
      volfileId,
      pidFile,
      xlatorOptions,
      ...(definitions === undefined ? {} : { definitions }),
    })
    this.#volumes.set(volfileId, volume)
    this.#rejected.delete(volume.name)
    try {
      await volume.start()
    } catch (error) {
      this.#volumes.delete(volfileId)
      if (volume.rejection !== undefined) this.#rejected.set(volume.name, volume.rejection)
      await volume.stop()
      throw error
    }
    env.log.info('volume attached', { volume: volume.name })
  }

  async #detach(volfileId: string): Promise<void> {
    const volume = this.#volumes.get(volfileId)
    if (volume === undefined) return
    this.#volumes.delete(volfileId)
    await volume.stop()
    this.#options.env.log.info('volume detached', { volume: volume.name })
  }

  #operate(call: Call): void {
    if (call.row === NULL) return call.reply(undefined)
    this.#perform(call).then(
      output => call.reply({ ret: 0, errno: 0, output, errstr: '' }),
      (error: unknown) => {
        haltOnAssertion(this.#options.env, error)
        const { message } = error as Error
        this.#options.env.log.warning('an operation failed', { row: call.row.name, error: message })
        call.reply({ ret: -1, errno: Errno.EINVAL, output: new Dict(), errstr: message })
      },
    )
  }

  async #perform(call: Call): Promise<Dict> {
    const { row, args } = call
    switch (row) {
      case TERMINATE:
        this.#endSoon()
        return new Dict()
      case SVC_ATTACH:
        // The request's volfile is ignored: the volume fetches its own and follows its changes.
        await this.#attach(args.name, args.dict?.getString('pidfile'))
        return new Dict()
      case SVC_DETACH:
        await this.#detach(args.name)
        if (this.#volumes.size === 0) this.#endSoon()
        return new Dict()
      case NODE_STATUS: {
        const command = args.input instanceof Dict ? args.input.getNumber('cmd') : undefined
        return command === undefined ? this.#served() : this.#status(call, command)
      }
      case XLATOR_OP: {
        const input = args.input instanceof Dict ? args.input : new Dict()
        const limitMs = input.getNumber(SOLE_SOURCES)
        if (limitMs !== undefined) return this.#soleSources(limitMs)
        const name = input.getString('volname')
        await this.volumes.find(volume => volume.name === name)?.refresh()
        const healers = this.volumes.flatMap(volume => volume.healers)
        const output = await healOperation(healers, input)
        if (output === undefined) throw new Error('Invalid heal-op')
        return output
      }
      default:
        throw new Error(`${row.name} is not supported`)
    }
  }

  async #soleSources(limitMs: number): Promise<Dict> {
    const sets = this.volumes.flatMap(({ name, healers }) =>
      healers.map(async (healer): Promise<SoleSourcesReport> => {
        const found = await healer.soleSources?.(limitMs)
        const isFree = found === undefined || (found.count === 0 && found.isComplete)
        return isFree ? [] : [{ volume: name, ...found }]
      }),
    )
    return new Dict().setString(SOLE_SOURCES, JSON.stringify((await Promise.all(sets)).flat()))
  }

  /** Stops the daemon after the reply has been sent. */
  #endSoon(): void {
    const { env } = this.#options
    env.clock.after(0, () => {
      this.stop().catch((error: unknown) =>
        env.log.error('stopping failed', { error: String(error) }),
      )
    })
  }

  /** The status of a volume and the process. The call list omits this request itself. */
  #status(question: Call, command: number): Dict {
    const volume = this.#volumes.get(question.args.name)
    if (volume === undefined)
      throw new Error(`${question.args.name} is not attached to the self-heal daemon`)
    const calls = [...this.#control.connections]
      .flatMap(({ unanswered }) => [...unanswered])
      .filter(call => call !== question)
      .map(call => pendingCall(call, DAEMON))
    const output = statusOperation(command, { inodes: volume.graph?.inodes, clients: [], calls })
    if (output === undefined) throw new Error('Invalid cmd')
    return output
  }

  #served(): Dict {
    const output = new Dict().setInt('count', this.#volumes.size)
    for (const [n, volume] of this.volumes.entries()) output.setString(`volume-${n}`, volume.name)
    for (const { name, rejection } of this.volumes) addRejection(output, name, rejection)
    for (const [name, reason] of this.#rejected) addRejection(output, name, reason)
    return output
  }
}
