/** What the steps of a migration share: their context, and how a failed step ends the attempt. */

import {
  type Ctx,
  Dict,
  errnoText,
  type Failure,
  type Inode,
  isGone,
  type Loc,
  OpenFlag,
  type Subvolume,
  SYNC_WHOLE_BRICK,
} from '@ashlar/core'
import type { Distribution } from '../volume.ts'

/** One attempt to move one file. */
export interface Move {
  readonly volume: Distribution
  /** The rebalance process, with a lock owner of this attempt's own, guarded by its locks. */
  readonly ctx: Ctx
  readonly inode: Inode
  readonly source: Subvolume
  readonly destination: Subvolume
  /** Aborted when the job is stopped. */
  readonly signal: AbortSignal
  /** Throws if a brick has gone down during this attempt: unsynced data may be lost. */
  readonly requireStable: () => void
  /** Reports data as it is copied, for the progress of large files. */
  readonly copied: (bytes: number) => void
}

/**
 * skipped: the file must stay where it is. retry: another attempt may succeed. failed: it will not.
 */
export type Verdict = 'skipped' | 'retry' | 'failed'

export class MigrationError extends Error {
  override name = 'MigrationError'
  readonly verdict: Verdict
  readonly errno: number | undefined

  constructor(verdict: Verdict, reason: string, errno?: number) {
    super(reason)
    this.verdict = verdict
    this.errno = errno
  }
}

/** Returns a successful reply. Throws MigrationError for a failure, with `step` as its reason. */
export async function must<R extends { readonly ok: true }>(
  step: string,
  call: Promise<R | Failure>,
): Promise<R> {
  const reply = await call
  if (reply.ok) return reply
  throw stepError(step, reply)
}

/** As `must`, but returns undefined if the file does not exist. */
export async function unlessGone<R extends { readonly ok: true }>(
  step: string,
  call: Promise<R | Failure>,
): Promise<R | undefined> {
  const reply = await call
  if (reply.ok) return reply
  if (isGone(reply)) return undefined
  throw stepError(step, reply)
}

export function stepError(step: string, { errno }: Failure): MigrationError {
  return new MigrationError('retry', `${step}: ${errnoText(errno)}`, errno)
}

/** As Promise.all, but no step is still in flight when a failure starts the rollback. */
export async function together<T extends readonly unknown[] | []>(
  steps: T,
): Promise<{ -readonly [K in keyof T]: Awaited<T[K]> }> {
  await Promise.allSettled(steps)
  return Promise.all(steps)
}

/** Makes everything on a subvolume durable. A GlusterFS brick syncs only the directory `loc`. */
export async function syncBricks(
  { volume, ctx }: Pick<Move, 'volume' | 'ctx'>,
  on: Subvolume,
  loc: Loc,
  xdata = new Dict(),
): Promise<void> {
  using fd = volume.self.openFd(loc.inode, { flags: OpenFlag.DIRECTORY, pid: ctx.pid })
  xdata.setInt(SYNC_WHOLE_BRICK, 1)
  await must('opendir', on.opendir(ctx, { loc, fd }))
  await must('fsyncdir', on.fsyncdir(ctx, { fd: fd.bind(), datasync: false, xdata }))
}

export function throwIfStopped({ signal }: Pick<Move, 'signal'>): void {
  if (signal.aborted) throw new MigrationError('retry', 'the job was stopped')
}

/** The file's previous migration, to this subvolume, has not ended on its source. */
export class ArrivingError extends MigrationError {
  readonly from: Subvolume

  constructor(from: Subvolume) {
    super('retry', `it is still arriving from ${from.name}`)
    this.from = from
  }
}

/** A name that stayed behind would lead to the stub. */
export class MissingLinksError extends MigrationError {
  constructor() {
    super('skipped', 'not all of its hard links were found')
  }
}
