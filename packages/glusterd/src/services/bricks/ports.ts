/**
 * Allocates brick ports: the first free one from a random start in the range
 * (xlators/mgmt/glusterd/src/glusterd-pmap.c).
 */

import type { Env } from '@ashlar/core'

/** Reserved ports. Several bricks may be starting concurrently. */
export interface PortReservations {
  /** Returns false if the port is taken. */
  reserve(port: number): boolean
  release(port: number): void
}

/**
 * A free port, reserved: `last` if it still is, so that a brick keeps its port. Rejects when none
 * is left in the range.
 */
export async function freePort(
  env: Env,
  range: { basePort: number; maxPort: number },
  reservations: PortReservations,
  last: number,
): Promise<number> {
  const size = range.maxPort - range.basePort + 1
  const inRange = last >= range.basePort && last <= range.maxPort
  const start = inRange ? last - range.basePort : env.random.integer(size)
  for (let step = 0; step < size; step++) {
    const port = range.basePort + ((start + step) % size)
    if (!reservations.reserve(port)) continue
    if (await isFree(env, port)) return port
    reservations.release(port)
  }
  throw new Error(`no free port between ${range.basePort} and ${range.maxPort}`)
}

/** Whether a brick could listen there now. */
export async function isFree(env: Env, port: number): Promise<boolean> {
  try {
    const listener = await env.network.listen({ host: '0.0.0.0', port }, stream => {
      // Close any connection that arrives during the test.
      stream.close()
      return { opened() {}, target: () => undefined, received() {}, drained() {}, closed() {} }
    })
    await listener.close()
    return true
  } catch {
    return false
  }
}
