/** Client: a machine with kernel mounts, and the agent that makes calls on them. */

import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import type { TestServer } from '../cluster/test-pool.ts'
import { within } from '../cluster/until.ts'
import type { Calls } from './agent/calls.ts'
import type { Site } from './site.ts'

/** The mount point on which the workloads run. */
export const MOUNT = '/mnt/work'

const AGENT = fileURLToPath(new URL('../../dist/torture/agent/main.js', import.meta.url))
const CALL_MS_MAX = 120_000
const LOGGED_CHARACTERS_MAX = 200

interface Reply {
  readonly id?: number
  readonly result?: unknown
  readonly error?: string
}

export class Client {
  readonly host: TestServer
  /** `MOUNT` has the option `recover`. */
  readonly recovers: boolean
  /** The machine is one of the volume's servers. */
  readonly isServer: boolean
  /** Set by a fault under which this client's calls may fail. It ends with the round. */
  mayFail = false
  /** The client has not started yet, or the end of the round restarts it. Otherwise its open files must stay usable. */
  needsRestart = true
  /** Counts the starts, each of which closes all files. */
  starts = 0
  readonly #historyFile: string
  readonly #waiting = new Map<number | undefined, (reply: Reply) => void>()
  #agent: ChildProcessWithoutNullStreams | undefined
  #serial = 0

  constructor(
    host: TestServer,
    historyFile: string,
    { recovers, isServer }: Pick<Client, 'recovers' | 'isServer'>,
  ) {
    this.recovers = recovers
    this.isServer = isServer
    this.host = host
    this.#historyFile = historyFile
  }

  get isRunning(): boolean {
    return this.#agent !== undefined && this.host.isOn
  }

  /** Boots or reboots the machine, and mounts the site's volume. */
  async start(site: Site): Promise<void> {
    this.starts += 1
    await this.stop()
    if (!this.isServer) await this.host.powerOn()
    // Each workload can block a thread.
    const agent = this.host.machine.spawn('env', ['UV_THREADPOOL_SIZE=16', process.execPath, AGENT])
    this.#agent = agent
    agent.stderr.pipe(process.stderr, { end: false })
    // EPIPE after a power failure: the `close` event fails the waiting calls.
    agent.stdin.on('error', () => undefined)
    agent.on('close', () => {
      if (this.#agent !== agent) return
      this.#agent = undefined
      for (const resolve of this.#waiting.values()) resolve({ error: 'the agent has exited' })
    })
    createInterface(agent.stdout).on('line', line => {
      const reply = JSON.parse(line) as Reply
      this.#waiting.get(reply.id)?.(reply)
    })
    await this.#mount(site, site.volume, MOUNT)
    this.mayFail = false
    this.needsRestart = false
  }

  /** Ends the client's programs and its mount. */
  async stop(): Promise<void> {
    const agent = this.#agent
    if (!this.isServer) return this.host.powerOff()
    if (agent === undefined) return
    agent.stdin.end()
    await within('the agent exits', CALL_MS_MAX, once(agent, 'close'))
    await this.host.sh(`umount ${MOUNT}`)
  }

  async call<Name extends keyof Calls>(
    name: Name,
    ...args: Parameters<Calls[Name]>
  ): Promise<Awaited<ReturnType<Calls[Name]>>> {
    const id = this.#serial++
    const title = `${this.host.name}: ${name} ${JSON.stringify(args)}`.slice(
      0,
      LOGGED_CHARACTERS_MAX,
    )
    if (this.#agent === undefined) throw new Error(`${title}: the agent has exited`)
    const began = new Date()
    this.#agent.stdin.write(`${JSON.stringify({ id, name, args })}\n`)
    const replied = new Promise<Reply>(resolve => this.#waiting.set(id, resolve))
    const { result, error } = await within(title, CALL_MS_MAX, replied)
    this.#waiting.delete(id)
    const outcome = error ?? JSON.stringify(result ?? 'ok').slice(0, LOGGED_CHARACTERS_MAX)
    const ms = Date.now() - began.getTime()
    appendFileSync(this.#historyFile, `${began.toISOString()} +${ms} ms ${title} = ${outcome}\n`)
    if (error !== undefined) throw new Error(`${title}: ${error}`)
    return result as Awaited<ReturnType<Calls[Name]>>
  }

  /** Calls `use` on a new mount, which has nothing cached. `source` is a volume or a snapshot. */
  async withMount<T>(site: Site, source: string, use: (root: string) => Promise<T>): Promise<T> {
    const root = `/mnt/${source.replaceAll('/', '-')}`
    await this.#mount(site, source, root)
    const result = await use(root)
    await this.host.sh(`umount ${root}`)
    return result
  }

  async #mount({ first, credentials }: Site, source: string, root: string): Promise<void> {
    const recover = this.recovers && root === MOUNT ? '-o recover' : ''
    const options = credentials === undefined ? recover : `${recover} -o credentials=${credentials}`
    await this.host.sh(
      `mkdir -p ${root}; mount.glusterfs ${first.name}:/${source} ${root} ${options}`,
    )
  }
}
