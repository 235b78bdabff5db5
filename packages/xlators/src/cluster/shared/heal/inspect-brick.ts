/** The requests by which heals and checks have a brick inspect its own disk. */

import { Dict, Errno, type Failure, failure, type Fd, type Subvolume } from '@ashlar/core'
import {
  INSPECTION_REQUEST,
  INSPECTION_RESULT,
  type InspectionName,
  type InspectionResult,
  type Inspections,
  IPC_INSPECTION,
} from '@ashlar/formats'
import { HEAL_CTX } from './context.ts'

/** Fails with EOPNOTSUPP on a brick of GlusterFS or of an earlier release. */
export async function inspectBrick<N extends InspectionName>(
  brick: Subvolume,
  name: N,
  args: Inspections[N][0],
): Promise<InspectionResult | Failure> {
  const xdata = new Dict().setBytes(INSPECTION_REQUEST, Buffer.from(JSON.stringify({ name, args })))
  const reply = await brick.ipc(HEAL_CTX, { op: IPC_INSPECTION, xdata })
  if (!reply.ok) return reply
  const text = reply.xdata?.getBytes(INSPECTION_RESULT)?.toString()
  return text === undefined ? failure(Errno.EOPNOTSUPP) : (JSON.parse(text) as InspectionResult)
}

/**
 * A brick verifies a signed file at a heal's first read (storage/bitrot/copy-guard.ts). That reads
 * the whole file, so call this before taking a lock for which clients would wait.
 */
export async function verifySource(brick: Subvolume, fd: Fd): Promise<Failure | undefined> {
  const reply = await brick.readv(HEAL_CTX, { fd, size: 1, offset: 0, flags: 0 })
  return reply.ok ? undefined : reply
}
