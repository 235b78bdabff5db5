/** connect: opens a Volume, given the names of a server and a volume. */

import { resolve as resolvePath } from 'node:path'
import {
  type Ctx,
  type Env,
  Errno,
  gfidText,
  GLUSTERD_PORT,
  type Graph,
  type GraphEvent,
  type Log,
  onBug,
  silentLog,
} from '@ashlar/core'
import {
  FileVolfileSource,
  GraphHost,
  keepProcessAlive,
  processEnv,
  processInfo,
  ServerVolfileSource,
  TlsError,
  type VolfileSource,
} from '@ashlar/host'
import { AbortError, ConnectError } from './errors.ts'
import { Session } from './session.ts'
import { Volume } from './volume.ts'

export interface ConnectOptions {
  /** Host name or address of a server of the pool, or several to be tried in this order. */
  readonly server?: string | readonly string[]
  /** Management port: 24007. */
  readonly port?: number
  readonly volume: string
  /** A directory of the volume to use as the root. No path or symbolic link leads out of it. */
  readonly subdirectory?: string
  /** A volfile to use instead of fetching one from a server. */
  readonly volfile?: string
  /** The credentials for file access. Default: those of this process. */
  readonly uid?: number
  readonly gid?: number
  readonly groups?: readonly number[]
  /** Default: the umask of this process. */
  readonly umask?: number
  /** The file from `gluster client create`. A program without root needs it, and so does a secure volume. */
  readonly credentials?: string
  /** Use no brick in cleartext: `connect` fails with EACCES, and later calls with ENOTCONN. */
  readonly requireTls?: boolean
  /** PEM files that replace the machine's wherever TLS is on. They do not turn it on. */
  readonly tls?: {
    readonly certificateFile?: string
    readonly keyFile?: string
    readonly authoritiesFile?: string
  }
  /** Timeout of the initial connection. */
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
  /** Nothing is logged without one. */
  readonly log?: Log
  /** `TRANSLATOR.KEY=VALUE`, as of glusterfs(8)'s --xlator-option. */
  readonly xlatorOptions?: readonly string[]
}

const TIMEOUT_MS_DEFAULT = 30_000
/** A watcher's lookups must reach the bricks, and need no file data. */
const OBSERVER_XLATOR_OPTIONS = ['*-md-cache.md-cache-timeout=0', '*-quick-read.max-file-size=0']

type UpcallListener = (gfid: string) => void

/** Rejects with ConnectError if the volume is not usable within `timeoutMs`, or with AbortError. */
export function connect(options: ConnectOptions): Promise<Volume> {
  return open(options, undefined)
}

async function open(
  options: ConnectOptions,
  onUpcall: UpcallListener | undefined,
): Promise<Volume> {
  const link = new Link(options, onUpcall)
  try {
    return await link.volume()
  } catch (error) {
    await link.close()
    throw error
  }
}

function environmentOf({ log = silentLog, tls, credentials, requireTls }: ConnectOptions): Env {
  try {
    const file = credentials === undefined ? undefined : resolvePath(credentials)
    return processEnv(log, { tls, credentials: file, requireTls })
  } catch (error) {
    if (!(error instanceof TlsError)) throw error
    throw new ConnectError(Errno.EACCES, `the credentials cannot be used: ${error.message}`)
  }
}

/** The graph host and volfile source of one connected volume. */
class Link {
  readonly #env: Env
  readonly #options: ConnectOptions
  readonly #onUpcall: UpcallListener | undefined
  readonly #host: GraphHost
  readonly #source: VolfileSource
  readonly #nextUp = new Map<Graph, () => void>()
  readonly #alive = keepProcessAlive()
  #session: Session | undefined
  #halted = false
  #up: () => void = () => {}
  #down: (error: Error) => void = () => {}

  constructor(options: ConnectOptions, onUpcall: UpcallListener | undefined) {
    const env: Env = {
      ...environmentOf(options),
      halt: bug => this.#halt(bug),
    }
    this.#onUpcall = onUpcall
    this.#env = env
    this.#options = options
    this.#host = new GraphHost({
      env,
      process: processInfo(env, {
        name: 'gfapi',
        ...(options.subdirectory !== undefined && { subdirectory: options.subdirectory }),
        volfileId: options.volume,
        volfileServer: () => this.#source.host,
        newestVolfile: () => this.#source.newest(),
        volfileOutdated: () => {
          if (!this.#host.isSwitching) this.#source.tryNextServer?.()
        },
      }),
      ...(options.xlatorOptions === undefined ? {} : { xlatorOptions: options.xlatorOptions }),
      onEvent: (event, graph) => this.#event(event, graph),
      onSwitch: next => this.#switch(next),
    })
    const { server = 'localhost', port = GLUSTERD_PORT, volume, volfile } = options
    const servers = typeof server === 'string' ? [server] : server
    this.#source =
      volfile === undefined
        ? new ServerVolfileSource({
            env,
            servers: servers.map(host => (host.startsWith('/') ? { path: host } : { host, port })),
            volfileId: volume,
          })
        : new FileVolfileSource(volfile)
  }

  async volume(): Promise<Volume> {
    const { timeoutMs = TIMEOUT_MS_DEFAULT, signal } = this.#options
    const up = new Promise<void>((resolve, reject) => {
      this.#up = resolve
      this.#down = reject
    })
    let met = ''
    const { volume, volfile } = this.#options
    const asked = volfile === undefined ? `volume '${volume}'` : `the bricks of '${volfile}'`
    const late = (): void =>
      this.#down(
        new ConnectError(
          Errno.ETIMEDOUT,
          `no answer from ${asked} within ${timeoutMs / 1000} seconds${met}`,
        ),
      )
    const timer = this.#env.clock.after(timeoutMs, late)
    const aborted = (): void => this.#down(new AbortError(signal?.reason))
    signal?.addEventListener('abort', aborted, { once: true })
    if (signal?.aborted === true) aborted()
    this.#source.start({
      volfile: text => {
        this.#host
          .apply(text)
          .catch((error: Error) =>
            this.#down(new ConnectError(Errno.EINVAL, error.message, { cause: error })),
          )
      },
      failed: (reason, final, errno = Errno.EIO) => {
        met = ` (${reason})`
        if (final) this.#down(new ConnectError(errno, reason))
      },
    })
    try {
      await up
    } finally {
      timer.cancel()
      signal?.removeEventListener('abort', aborted)
    }
    const graph = this.#host.graph as Graph
    this.#session = new Session({
      graph,
      env: this.#env,
      ctx: callerOf(this.#env, this.#options),
      umask: this.#options.umask ?? process.umask(),
    })
    const xlatorOptions = [...(this.#options.xlatorOptions ?? []), ...OBSERVER_XLATOR_OPTIONS]
    return new Volume({
      session: this.#session,
      disconnect: () => this.close(),
      connectObserver: (onUpcall, closed) =>
        open({ ...this.#options, xlatorOptions, signal: closed }, onUpcall),
    })
  }

  async close(): Promise<void> {
    this.#source.stop()
    await this.#host.stop()
    this.#alive[Symbol.dispose]()
  }

  /**
   * After a violated assertion the library ends the connection, not the program that has loaded it.
   * The bricks then release the connection's locks, as after a crash.
   */
  #halt(bug: Error): void {
    if (this.#halted) return
    this.#halted = true
    process.emitWarning(
      `Ashlar has disconnected from a volume after an internal error: ${bug.stack}`,
    )
    this.#session?.halt()
    this.#down(bug)
    this.close().catch(onBug(this.#env, 'disconnecting'))
  }

  #event(event: GraphEvent, graph: Graph): void {
    if (event.kind === 'child-up') {
      this.#up()
      this.#nextUp.get(graph)?.()
    } else if (event.kind === 'cache-invalidation') {
      this.#onUpcall?.(gfidText(event.change.gfid))
    } else if (event.kind === 'auth-failed') {
      this.#down(new ConnectError(Errno.EACCES, `the volume rejected this client: ${event.reason}`))
    }
  }

  /** Switches to the next graph when one of its bricks is up, or after the timeout. */
  async #switch(next: Graph): Promise<void> {
    const { timeoutMs = TIMEOUT_MS_DEFAULT } = this.#options
    await new Promise<void>(resolve => {
      this.#nextUp.set(next, resolve)
      this.#env.clock.after(timeoutMs, resolve)
    })
    this.#nextUp.delete(next)
    await this.#session?.switchTo(next)
  }
}

/** The caller of all fops of a connection. */
function callerOf(env: Env, options: ConnectOptions): Ctx {
  const uid = options.uid ?? process.getuid?.() ?? 0
  const gid = options.gid ?? process.getgid?.() ?? 0
  const own = options.uid === undefined && options.gid === undefined
  return {
    uid,
    gid,
    groups: options.groups ?? (own ? (process.getgroups?.() ?? [gid]) : [gid]),
    pid: process.pid,
    lkOwner: env.random.bytes(8).latin1Slice(),
    client: '',
    time: undefined,
    signal: undefined,
    priority: 'client',
    lazy: false,
    guard: undefined,
  }
}
