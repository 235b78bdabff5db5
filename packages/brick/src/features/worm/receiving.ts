/**
 * The changes of geo-replication's receiver that differ from a client's. The receiver may change a
 * file that it has created until it seals the file, and can never end or shorten a retention.
 */

import {
  type Change,
  type Ctx,
  Errno,
  failure,
  type FopArgs,
  type Inode,
  type PlainFop,
  type Reply,
  ROOT_GFID,
  SetAttr,
  STAGING_DIRECTORY,
  UNSEALED_KEY,
} from '@ashlar/core'
import type { Files } from './files.ts'
import { keepingTimes } from './guard.ts'
import type { Run } from './healing.ts'
import type { Self } from './options.ts'
import { allows, isRetained } from './rules.ts'

type Args = FopArgs[PlainFop]

export class Receiving {
  readonly #self: Self
  readonly #files: Files

  constructor(self: Self, files: Files) {
    this.#self = self
    this.#files = files
  }

  /** Undefined if the guard decides. */
  change(
    fop: PlainFop,
    ctx: Ctx,
    args: Args,
    change: Change,
    run: Run,
  ): Promise<Reply<PlainFop>> | undefined {
    if (change.kind === 'attributes')
      return this.#setattr(ctx, args as FopArgs['setattr'], change.inode, run)
    if (change.kind === 'removed-xattrs' && change.names.join() === UNSEALED_KEY)
      return this.#seal(ctx, args, change.inode, run)
    if (fop !== 'rmdir') return undefined
    const { loc, xflags } = args as FopArgs['rmdir']
    const isStaging = loc.pargfid === ROOT_GFID && loc.name === STAGING_DIRECTORY
    return isStaging && xflags === 0 ? run(ctx, args) : undefined
  }

  /** The atime is the primary's, and so the end of the retention there. */
  #seal(ctx: Ctx, args: Args, inode: Inode, run: Run): Promise<Reply<PlainFop>> {
    const files = this.#files
    return files.activity(inode).mutex.run(async () => {
      let file = await files.read(inode)
      const end = files.timeOf(ctx) + this.#self.options['default-retention-period']
      if (file?.ok && file.unsealed && file.startTime !== undefined)
        file = await files.commit(ctx, file, Math.max(end, file.stat.atime))
      return file?.ok === false ? file : run(keepingTimes(ctx, file), args)
    })
  }

  /** Every update repeats the primary's mode and atime: the mode commits nothing, and the atime only extends. */
  #setattr(ctx: Ctx, args: FopArgs['setattr'], inode: Inode, run: Run): Promise<Reply<PlainFop>> {
    const files = this.#files
    return files.activity(inode).mutex.run(async () => {
      const file = await files.evaluate(ctx, inode)
      if (file?.ok === false) return file
      if (file === undefined || file.unsealed) return run(ctx, args)
      const { stat } = args
      const valid = file.state === undefined ? args.valid : args.valid & ~SetAttr.ATIME
      if (!allows(this.#self.options, file, { kind: 'attributes', valid, stat }, false))
        return failure(Errno.EROFS)
      const end = isRetained(file) ? file.stat.atime : files.timeOf(ctx)
      if (valid !== args.valid && stat.atime > end) {
        const extended = await files.commit(ctx, file, stat.atime)
        if (!extended.ok) return extended
      }
      return run(keepingTimes(ctx, file), { ...args, valid })
    })
  }
}
