/** For directed tests: a client that is cut off at a chosen message, until the bricks have released its locks. */

import type { SimulatedBrick, SimulatedClient } from './cluster.ts'
import type { DirectedVolume } from './directed.ts'
import { makePlan, type Plan } from './plan.ts'
import type { Shape } from './shapes.ts'

/** Longer than a brick keeps the locks of a silent client, and shorter than the client's ping timeout. */
export const RELEASED_MS = 11_000

/** Two clients without caches, which wait as long for a silent brick as by default. */
export function patientPlan(shape: Shape, volumeOptions: Plan['volumeOptions'] = {}): Plan {
  const plan = makePlan(1, { shape })
  return {
    ...plan,
    clients: 2,
    options: {},
    timeouts: { 'ping-timeout': '42' },
    volumeOptions: { ...plan.volumeOptions, ...volumeOptions },
  }
}

export function setLinks(
  { cluster }: DirectedVolume,
  client: SimulatedClient,
  state: 'good' | 'silent',
  bricks: readonly SimulatedBrick[] = cluster.bricks,
): void {
  for (const brick of bricks) cluster.network.set(client.name, brick.name, state)
}

/**
 * Starts `call`, and silences all links of the client as it sends its `nth` message, which stays in flight.
 * Returns undefined if the call needs fewer messages.
 */
export async function silenceAt<T>(
  rig: DirectedVolume,
  client: SimulatedClient,
  nth: number,
  call: () => Promise<T>,
): Promise<{ readonly result: Promise<T> } | undefined> {
  const { network, timeline } = rig.cluster
  let sent = 0
  let hasEnded = false
  network.filter = host => {
    if (host === client.name && ++sent === nth) setLinks(rig, client, 'silent')
    return true
  }
  const result = call().finally(() => {
    hasEnded = true
  })
  await timeline.run(timeline.now + 20_000, () => sent >= nth || hasEnded)
  network.filter = undefined
  return sent >= nth && !hasEnded ? { result } : undefined
}

/** Runs of equal bytes, as in `x5000 A4`. */
export function runsOf(text: string): string {
  return text
    .replace(/(.)\1*/gs, (run, byte: string) => `${byte === '\0' ? '_' : byte}${run.length} `)
    .trim()
}
