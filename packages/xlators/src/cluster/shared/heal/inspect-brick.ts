/** The requests by which heals and checks have a brick inspect its own disk. */

import type { Failure, Fd, Subvolume } from '@ashlar/core'
import {
  type CommandResult,
  inspectionCall,
  type InspectionName,
  type Inspections,
} from '@ashlar/formats'
import { HEAL_CTX } from './context.ts'

/** Fails with EOPNOTSUPP on a brick of GlusterFS. */
export async function inspectBrick<N extends InspectionName>(
  brick: Pick<Subvolume, 'ipc'>,
  name: N,
  args: Inspections[N][0],
): Promise<CommandResult | Failure> {
  const reply = await inspectionCall.send(brick, HEAL_CTX, { name, args })
  return reply.ok ? reply.result : reply
}

/**
 * A brick verifies a signed file at a heal's first read (storage/bitrot/copy-guard.ts). That reads
 * the whole file, so call this before taking a lock for which clients would wait.
 */
export async function verifySource(brick: Subvolume, fd: Fd): Promise<Failure | undefined> {
  const reply = await brick.readv(HEAL_CTX, { fd, size: 1, offset: 0, flags: 0 })
  return reply.ok ? undefined : reply
}
