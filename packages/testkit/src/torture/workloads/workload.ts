/** The interface of a workload. Each has a directory of the volume, and keys that begin with its name. */

import type { SeededRandom } from '../../seeded-random.ts'
import type { SyncMethod } from '../agent/calls.ts'
import { BrokenPromise, requireNone } from '../broken-promise.ts'
import type { Client } from '../client.ts'
import { type Facts, type History, violations } from '../history.ts'

/** docs/consistency.md: a mount that is cut off serves its cache for this long. */
const STALE_MS_MAX = 10_000

export interface RoundContext {
  readonly history: History
  readonly random: SeededRandom
  readonly clients: readonly Client[]
  /** The verified state at the start of the round. */
  readonly facts: Facts
  readonly syncMethod: SyncMethod
  /** The round avoids every sync that it can, since one sync commits a file system's whole log. */
  readonly isQuiet: boolean
  /** Returns a stamp that no other write has. */
  readonly newStamp: () => string
}

/** A sequential program on one client. */
export interface Actor {
  readonly client: Client
  step(): Promise<void>
}

export interface Workload {
  /** Creates the first files in the workload's directory, and returns their facts. */
  prepare(client: Client): Promise<Facts>
  actors(context: RoundContext): Promise<Actor[]>
  /** Reads the facts from a mount of the volume, of a snapshot or of a clone. */
  observe(client: Client, root: string): Promise<Facts>
}

export function numbers(count: number): number[] {
  return Array.from({ length: count }, (_, n) => n)
}

/** Reads a key on any client. Only a client other than the writer may return a cached value. */
export async function checkRead(
  { history, random, clients }: RoundContext,
  writer: Client,
  key: string,
  read: (reader: Client) => Promise<string>,
): Promise<void> {
  const reader = random.pick(clients)
  const sinceMs = reader === writer ? Infinity : performance.now() - STALE_MS_MAX
  try {
    const value = await read(reader)
    const expected = new Map([[key, history.allowed(key, sinceMs)]])
    requireNone('a read returns current data', violations(expected, { [key]: value }))
  } catch (error) {
    if (error instanceof BrokenPromise || !reader.mayFail) throw error
  }
}
