/**
 * After an interrupted append, replicas store the later appends at different offsets. The clients of GlusterFS and of 0.4.0
 * blame none for that. Each has all synced data, but a half-healed one does not, so the heal must blame it first.
 */

import { type Errno, type Failure, OpenFlag } from '@ashlar/core'
import {
  accusersOf,
  ChangeKind,
  type ChildMask,
  has,
  indices,
  NO_CHILDREN,
  only,
  without,
} from '@ashlar/formats'
import { isInterrupted, type Plan } from './data-plan.ts'
import type { HealJob } from './job.ts'
import { directionOf, logsOf, type Replicas, statOf } from './replicas.ts'

/** A shift moves everything up to the end of the file, so the end shows it unless the data repeats. */
const COMPARED_BYTES = 128 * 1024

export interface Shifted {
  /** The sinks that could pass for current, and may differ from the source in more than their length. */
  readonly shifted: ChildMask
  /** The source could not be read. */
  readonly errno: Errno | undefined
}

export async function shiftedSinks(
  job: HealJob,
  replicas: Replicas,
  { source, sinks }: Plan,
): Promise<Shifted> {
  const { set } = job
  let shifted = NO_CHILDREN
  let errno: Errno | undefined
  const { splitBrain, sources } = directionOf(set, replicas, ChangeKind.DATA)
  // In a split-brain no replica passes for current, and a further blame would overrule the administrator's choice.
  if (!isInterrupted(replicas) || splitBrain) return { shifted, errno }
  for (const sink of indices(sinks & set.dataBricks)) {
    const accusers = accusersOf(ChangeKind.DATA, logsOf(replicas), only(sink))
    const silent = without(set.all, accusers)
    if (has(accusers, sink) || silent === only(sink) || !set.hasQuorum(silent)) continue
    // An appender may have failed to store its blame on the others. The ends would not show every shift.
    // A sink that only stale replicas blame must remain the last resort.
    if ((accusers & sources) !== NO_CHILDREN) {
      shifted |= only(sink)
      continue
    }
    const sizes = [source, sink].map(index => statOf(replicas, index).size)
    const end = Math.min(...sizes)
    if (sizes[0] === sizes[1] || end === 0) continue
    const [right, found] = await Promise.all([readTo(job, source, end), readTo(job, sink, end)])
    if ('ok' in right) errno = right.errno
    if ('ok' in right || 'ok' in found || !found.equals(right)) shifted |= only(sink)
  }
  return { shifted, errno }
}

async function readTo(job: HealJob, brick: number, end: number): Promise<Buffer | Failure> {
  const fd = job.fd(OpenFlag.RDONLY)
  const size = Math.min(end, COMPARED_BYTES)
  const reply = await job.set
    .child(brick)
    .readv(job.ctx, { fd, offset: end - size, size, flags: 0 })
  fd.unref()
  if (!reply.ok) return reply
  const data = Buffer.from(reply.data)
  reply.done?.()
  return data
}
