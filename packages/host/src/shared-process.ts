/**
 * SharedProcess: one process for many bricks. glusterd starts it empty and attaches bricks over its
 * control socket. Each brick keeps the port, control socket, pid file and log that it would have in a
 * process of its own, and is detached by TERMINATE on that socket. The process outlives glusterd, and
 * exits after its last brick.
 */

import { rmSync } from 'node:fs'
import {
  Dict,
  type Env,
  Errno,
  extensionKey,
  haltOnAssertion,
  type LogLevel,
  OF_MANAGEMENT,
  openLog,
  type Timer,
} from '@ashlar/core'
import { type IncomingCall, RpcServer } from '@ashlar/transport'
import { brickProgram } from '@ashlar/wire'
import { BrickProcess, type BrickProcessOptions } from './brick-process.ts'
import { listenForControl } from './control-socket.ts'
import { LogFile, logFiles } from './log-file.ts'
import { removePidFile, writePidFile } from './pid-file.ts'
import { addRejection } from './rejections.ts'

/** The value of `--process-name` that selects this process. */
export const SHARED_PROCESS = 'shared-bricks'
/** The key, in the dict of SVC_ATTACH, of an AttachRequest as JSON. */
export const ATTACH_KEY = extensionKey('attach', OF_MANAGEMENT)
/** In the reply to SVC_ATTACH: the process is full or is exiting, and the brick needs another. */
export const DECLINED_KEY = extensionKey('declined', OF_MANAGEMENT)

/** How long a new process waits for its first brick. */
const FIRST_BRICK_MS_MAX = 30_000

export interface AttachRequest {
  /** The command line with which the brick would run in a process of its own. */
  readonly words: readonly string[]
  /** The volume under which a rejected volfile is reported. */
  readonly volume: string
  /** The process declines the request if it has this many bricks. */
  readonly bricksMax: number
}

export interface BrickArguments extends Omit<BrickProcessOptions, 'env'> {
  readonly pidFile: string | undefined
  readonly logFile: string
  readonly logLevel: LogLevel
}

export interface SharedProcessOptions {
  readonly env: Env
  readonly controlSocket: string | undefined
  /** Throws if the command line is not that of a brick. */
  readonly parse: (words: readonly string[]) => BrickArguments
}

interface Attached {
  readonly brick: BrickProcess
  readonly volume: string
  readonly file: LogFile
  readonly pidFile: string | undefined
}

type Call = IncomingCall<{ name: string; dict: Dict | undefined }>

const { NULL, NODE_STATUS, SVC_ATTACH, TERMINATE } = brickProgram.procedures

export class SharedProcess {
  readonly #options: SharedProcessOptions
  /** By brick name. Includes the bricks that are starting or stopping. */
  readonly #attached = new Map<string, Attached>()
  readonly #control: RpcServer
  #exitTimer: Timer | undefined
  #ending: Promise<void> | undefined
  readonly #done = Promise.withResolvers<void>()
  /** Resolves when the process has stopped, on request or because no brick is left. */
  readonly stopped: Promise<void> = this.#done.promise

  constructor(options: SharedProcessOptions) {
    this.#options = options
    this.#control = new RpcServer({
      env: options.env,
      programs: [{ program: brickProgram, handle: call => this.#operate(call as Call) }],
    })
  }

  get bricks(): BrickProcess[] {
    return [...this.#attached.values()].map(({ brick }) => brick)
  }

  async start(): Promise<void> {
    const { controlSocket } = this.#options
    if (controlSocket !== undefined) await listenForControl(this.#control, controlSocket)
    this.#exitIfEmpty(FIRST_BRICK_MS_MAX)
  }

  /** Stops all bricks. */
  stop(): Promise<void> {
    this.#ending ??= this.#end()
    return this.#ending
  }

  /** For SIGHUP. A log that cannot be reopened stays as it is. */
  reopenLogs(): void {
    for (const { file } of this.#attached.values()) {
      try {
        file.reopen()
      } catch (error) {
        const fields = { path: file.path, reason: (error as Error).message }
        this.#options.env.log.error('the log cannot be reopened', fields)
      }
    }
  }

  /** Resolves with true when the brick serves, and with false if it is declined. Rejects if it cannot start. */
  async attach({ words, volume, bricksMax }: AttachRequest): Promise<boolean> {
    const { env, parse } = this.#options
    const args = parse(words)
    const { brickName, pidFile } = args
    if (this.#attached.has(brickName)) throw new Error(`${brickName} is attached already`)
    if (this.#ending !== undefined || this.#attached.size >= bricksMax) return false
    const file = new LogFile(args.logFile)
    const log = openLog({ area: 'glusterfs', level: args.logLevel, sink: file })
    logFiles.set(log, file)
    const brick = new BrickProcess({ ...args, env: { ...env, log } })
    this.#attached.set(brickName, { brick, volume, file, pidFile })
    const detached = brick.stopped.then(() => this.#forget(brickName))
    try {
      await brick.start()
      writePidFile(pidFile)
    } catch (error) {
      haltOnAssertion(env, error)
      log.critical('the brick cannot be served', { reason: (error as Error).message })
      await Promise.all([brick.stop(), detached])
      throw error
    }
    log.info('the brick runs in a shared process', { pid: process.pid })
    env.log.info('brick attached', { brick: brickName })
    return true
  }

  #forget(name: string): void {
    const { file, pidFile } = this.#attached.get(name) as Attached
    this.#attached.delete(name)
    file.close()
    removePidFile(pidFile)
    this.#options.env.log.info('brick detached', { brick: name })
    this.#exitIfEmpty(0)
  }

  #exitIfEmpty(afterMs: number): void {
    this.#exitTimer?.cancel()
    this.#exitTimer = this.#options.env.clock.after(afterMs, () => {
      if (this.#attached.size === 0) this.#exit()
    })
  }

  #exit(): void {
    this.stop().catch((error: unknown) =>
      this.#options.env.log.error('stopping failed', { error: String(error) }),
    )
  }

  async #end(): Promise<void> {
    const { controlSocket } = this.#options
    // Without the socket, glusterd immediately turns to another process.
    if (controlSocket !== undefined) rmSync(controlSocket, { force: true })
    await Promise.all(this.bricks.map(brick => brick.stop()))
    this.#exitTimer?.cancel()
    await this.#control.close()
    this.#done.resolve()
  }

  #operate(call: Call): void {
    if (call.row === NULL) return call.reply(undefined)
    this.#perform(call).then(
      output => call.reply({ ret: 0, errno: 0, output, errstr: '' }),
      (error: unknown) => {
        haltOnAssertion(this.#options.env, error)
        const errstr = (error as Error).message
        call.reply({ ret: -1, errno: Errno.EINVAL, output: new Dict(), errstr })
      },
    )
  }

  async #perform({ row, args }: Call): Promise<Dict> {
    const output = new Dict()
    switch (row) {
      case SVC_ATTACH: {
        const text = args.dict?.getString(ATTACH_KEY)
        if (text === undefined) throw new Error(`the request lacks ${ATTACH_KEY}`)
        return (await this.attach(JSON.parse(text))) ? output : output.setInt(DECLINED_KEY, 1)
      }
      case TERMINATE: {
        const attached = this.#attached.get(args.name)
        if (attached === undefined) throw new Error(`this process does not serve '${args.name}'`)
        await attached.brick.stop()
        return output
      }
      case NODE_STATUS:
        for (const { brick, volume } of this.#attached.values())
          addRejection(output, volume, brick.rejection)
        return output
      default:
        throw new Error(`${row.name} is not supported`)
    }
  }
}
