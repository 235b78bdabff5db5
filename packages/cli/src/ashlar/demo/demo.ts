/**
 * `ashlar demo`: runs a volume on this machine until Ctrl-C.
 *
 * Starts glusterd (or a pool of them) with all state in one directory, creates or restarts a volume,
 * mounts it, and prints the console's address and commands to try. No mount or process outlives the
 * demo; the data does.
 */

import { parseArgs } from 'node:util'
import type { Terminal } from '../../terminal.ts'
import { checkFuse } from '../doctor/machine.ts'
import { openConsole } from './console-access.ts'
import { type Home, openHome } from './home.ts'
import { mountVolume, unmountVolume } from './mount.ts'
import { brickHost, isFree, listeningPort } from './network.ts'
import { nextSteps } from './next-steps.ts'
import { closePool, openPool, poolNextSteps, poolServers, SERVERS_MAX } from './pool.ts'
import { Daemon, DemoError, type Print, sleep, STOP_SIGNALS } from './programs.ts'
import { claim, clearLeftovers } from './running.ts'
import { TYPES } from './types.ts'
import { closeVolumes, openVolumes, VOLUME } from './volumes.ts'

const PORT_ATTEMPTS_MAX = 3
const KEEP_ALIVE_MS = 60_000

export const DEMO_USAGE = `Usage: ashlar demo [--servers 1..${SERVERS_MAX}] [--type TYPE]
Creates and mounts a volume in $ASHLAR_HOME (default: ./.ashlar), and runs it until Ctrl-C.
Types: ${[...TYPES.keys()].join(', ')}`

/** Resolves with the exit status, after a signal or a failure and the teardown. */
export async function runDemo(args: readonly string[], terminal: Terminal): Promise<number> {
  // The teardown must run even if the terminal has been closed.
  const tolerant =
    (write: Print): Print =>
    text => {
      try {
        write(text)
      } catch {
        // EIO: the output has no reader.
      }
    }
  const demo = new Demo(tolerant(text => terminal.out(text)))
  const complain = tolerant(text => terminal.err(text))
  for (const signal of STOP_SIGNALS) process.on(signal, () => demo.requestStop())

  let status = 0
  const attempt = (step: () => Promise<void> | void): Promise<void> =>
    Promise.resolve()
      .then(step)
      .catch((error: Error) => {
        complain(error instanceof DemoError ? error.message : String(error.stack))
        status = 1
      })
  await attempt(() => demo.run(args))
  for (const step of demo.teardown.toReversed()) await attempt(step)
  return status
}

class Demo {
  /** One step for each thing that was started, in the order of the starts. */
  readonly teardown: (() => Promise<void> | void)[] = []
  readonly #print: Print
  readonly #stop = new AbortController()

  constructor(print: Print) {
    this.#print = print
  }

  /** A start that is in progress completes first. */
  requestStop(): void {
    if (!this.#stop.signal.aborted) this.#print('\nStopping …')
    this.#stop.abort()
  }

  async run(args: readonly string[]): Promise<void> {
    const { servers, type } = parseOptions(args)
    const fuse = checkFuse()
    if (fuse.level !== 'ok') throw new DemoError(`${fuse.message} ${fuse.fix}`)
    const home = openHome(servers, type)
    this.teardown.push(claim(home))
    await clearLeftovers(home)
    this.#print(`State and data: ${home.path}`)
    await (servers === 1 ? this.#runServer(home) : this.#runPool(home, servers))
  }

  async #runPool(home: Home, count: number): Promise<void> {
    const servers = poolServers(home, count)
    await closePool(servers)
    this.teardown.push(() => closePool(servers))
    const port = await openPool(home, servers, this.#print)
    this.teardown.push(() => unmountVolume(home, this.#print))
    await mountVolume(home, { host: servers[0].address, port, volume: VOLUME })
    // The user may stop and restart these glusterds, so their exit does not end the demo.
    await this.#serve(poolNextSteps(home, servers, port, await openConsole(servers)))
  }

  async #runServer(home: Home): Promise<void> {
    const host = await brickHost()
    let daemon = await startDaemon(home)
    const source = { host, port: daemon.port, volume: VOLUME }
    this.teardown.push(() => daemon.stop())
    this.teardown.push(async () => {
      // Bricks outlive a glusterd that has died; a new glusterd is needed to stop them.
      if (daemon.exitReason !== undefined) daemon = await startDaemon(home)
      await closeVolumes(home)
    })
    await openVolumes(home, host, this.#print)
    this.teardown.push(() => unmountVolume(home, this.#print))
    await mountVolume(home, source)
    const login = await openConsole([{ ...home, address: host }])
    await Promise.race([this.#serve(nextSteps(home, source, login)), daemon.exited])
    if (!this.#stop.signal.aborted)
      throw new DemoError(`glusterd has ended (${daemon.exitReason}). See ${home.daemonLog}`)
  }

  /** Prints `instructions`, and keeps the process alive until a stop is requested. */
  async #serve(instructions: string): Promise<void> {
    const { signal } = this.#stop
    if (!signal.aborted) this.#print(instructions)
    while (!signal.aborted) await sleep(KEEP_ALIVE_MS, signal)
  }
}

function parseOptions(args: readonly string[]): { servers: number; type: string | undefined } {
  const options = { servers: { type: 'string', default: '1' }, type: { type: 'string' } } as const
  let values
  try {
    values = parseArgs({ args: [...args], options }).values
  } catch (error) {
    throw new DemoError(`${(error as Error).message}\n${DEMO_USAGE}`)
  }
  const { type } = values
  if (type !== undefined && !TYPES.has(type))
    throw new DemoError(`Unknown volume type '${type}'\n${DEMO_USAGE}`)
  const servers = Number(values.servers)
  if (Number.isInteger(servers) && servers >= 1 && servers <= SERVERS_MAX) return { servers, type }
  throw new DemoError(`'${values.servers}' is not a valid number of servers\n${DEMO_USAGE}`)
}

/** Retries on another port if another process binds the free port first. */
async function startDaemon(home: Home): Promise<Daemon> {
  for (let attempt = 1; ; attempt++) {
    const daemon = new Daemon(home, await listeningPort())
    try {
      await daemon.ready()
      return daemon
    } catch (error) {
      const portTaken = daemon.exitReason !== undefined && !(await isFree(daemon.port))
      await daemon.stop()
      if (!portTaken || attempt === PORT_ATTEMPTS_MAX) throw error
    }
  }
}
