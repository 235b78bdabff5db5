/**
 * Meter: counts the work of a simulated client and of its bricks. All of them run in this process,
 * so the meter reads V8's counters whenever an event belongs to another side than the one before.
 */

import type { Profiler } from 'node:inspector'
import { Session } from 'node:inspector'
import { getCallSites } from 'node:util'
import { promiseHooks } from 'node:v8'
import type { SimulatedClient, SimulatedCluster } from '../cluster.ts'

export const COUNTS = ['functionCalls', 'promises', 'messages', 'systemCalls'] as const
export type Counts = Record<(typeof COUNTS)[number], number>

export interface Tally {
  readonly counts: Counts
  /** The calls of each function, by file and name. */
  readonly functions: Map<string, number>
}

/** The compiled modules of the product. The simulator and its model of the disk do not count. */
const PRODUCT = /\/packages\/(?!testkit\/|sys\/dist\/model\/)(\w+)\/dist\/(.*)\.js$/
/** A promise is made by the nearest caller outside of Node, which is within this many frames. */
const FRAMES = 4
const RECORD_MARK_BYTES = 4

const newTally = (): Tally => ({
  counts: { functionCalls: 0, promises: 0, messages: 0, systemCalls: 0 },
  functions: new Map(),
})

export class Meter {
  readonly #session = new Session()
  /** The side that handles the current event. */
  #current = newTally()

  /** Create it before the product is imported, because V8 counts only in code that it compiles later. */
  constructor() {
    this.#session.connect()
    this.#session.post('Profiler.enable')
    this.#session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: false })
  }

  /** Returns the counts of the client, and the sum of all bricks, while `work` runs. Call it once for a cluster. */
  async measure(
    cluster: SimulatedCluster,
    { name, mount }: SimulatedClient,
    work: () => Promise<void>,
  ): Promise<{ client: Tally; bricks: Tally }> {
    const [client, bricks, others] = [newTally(), newTally(), newTally()]
    const sideOf = (host: string): Tally =>
      host === name ? client : cluster.bricks.some(each => each.name === host) ? bricks : others
    cluster.hosts.onEnter = host => this.#switchTo(sideOf(host.name))
    for (const { disk } of cluster.bricks) {
      // A call on one of the brick's threads returns without an event of the host.
      before(disk, 'enter', () => this.#switchTo(bricks))
      before(disk, 'admit', () => (bricks.counts.systemCalls += 1))
    }
    // The client reads each request from /dev/fuse, and writes the reply to it.
    for (const call of ['read', 'reply'] as const)
      if (mount !== undefined)
        before(mount.kernel.cache.connection, call, () => (client.counts.systemCalls += 1))
    cluster.network.filter = (from, to, bytes) => {
      sideOf(from).counts.messages += recordsIn(bytes)
      for (const host of [from, to]) sideOf(host).counts.systemCalls += 1
      return true
    }
    this.#switchTo(others)
    const stopHook = promiseHooks.onInit(() => {
      const maker = getCallSites(FRAMES).find(
        ({ scriptName }, depth) => depth > 0 && scriptName.startsWith('file:'),
      )
      if (PRODUCT.test(maker?.scriptName ?? '')) this.#current.counts.promises += 1
    })
    await work()
    stopHook()
    this.#switchTo(newTally())
    return { client, bricks }
  }

  #switchTo(side: Tally): void {
    if (side === this.#current) return
    // The session is in this thread, so the callback runs before `post` returns.
    this.#session.post('Profiler.takePreciseCoverage', (error, coverage) => {
      if (error !== null) throw error
      for (const script of coverage.result) addCalls(this.#current, script)
    })
    this.#current = side
  }
}

function addCalls({ counts, functions }: Tally, script: Profiler.ScriptCoverage): void {
  const file = PRODUCT.exec(script.url)?.slice(1).join('/')
  if (file === undefined) return
  for (const { functionName, ranges } of script.functions) {
    const calls = ranges[0]?.count ?? 0
    const key = `${file} ${functionName || '(anonymous)'}`
    counts.functionCalls += calls
    if (calls > 0) functions.set(key, (functions.get(key) ?? 0) + calls)
  }
}

/** A connection sends whole RPC records, each behind a mark that has its length. */
function recordsIn(bytes: Buffer): number {
  let count = 0
  for (let at = 0; at < bytes.length; count++)
    at += RECORD_MARK_BYTES + (bytes.readUInt32BE(at) & 0x7fff_ffff)
  return count
}

/** Runs `action` before each call of the object's method. */
function before<K extends string>(
  object: Record<K, (...args: never[]) => unknown>,
  method: K,
  action: () => void,
): void {
  const original = object[method].bind(object)
  object[method] = (...args) => (action(), original(...args))
}
