/**
 * Keeps self-heal from undoing a commit. A brick commits an idle file on its own, without a
 * changelog entry, so the source of a heal may lack the sink's commit.
 */

import {
  type Change,
  type Ctx,
  Dict,
  type FopArgs,
  type PlainFop,
  type Reply,
  SetAttr,
} from '@ashlar/core'
import type { Files } from './files.ts'
import { STATE_KEY, WORM_KEYS } from './format.ts'
import { isRetained } from './rules.ts'

/** A heal copies the atime right after the xattrs. The file cannot expire in between. */
const ATIME_WAIT_SECONDS = 60

export type Run = (ctx: Ctx, args: FopArgs[PlainFop]) => Promise<Reply<PlainFop>>

export function healChange(
  files: Files,
  ctx: Ctx,
  args: FopArgs[PlainFop],
  change: Change,
  run: Run,
): Promise<Reply<PlainFop>> {
  if (change.kind === 'xattrs' && change.dict.has(STATE_KEY)) {
    const activity = files.activity(change.inode)
    return activity.mutex.run(() => {
      activity.creator = undefined
      activity.awaitsAtimeUntil = files.timeOf(ctx) + ATIME_WAIT_SECONDS
      return run(ctx, args)
    })
  }
  if (change.kind === 'attributes' && (change.valid & SetAttr.ATIME) !== 0) {
    const activity = files.activity(change.inode)
    const request = args as FopArgs['setattr']
    return activity.mutex.run(async () => {
      const file = await files.read(change.inode)
      if (file?.ok === false) return file
      // The source's atime is an end of retention only if the source has sent its state.
      const followsState = files.timeOf(ctx) < activity.awaitsAtimeUntil
      const keeps = file !== undefined && isRetained(file) && !followsState
      const stat = request.stat.clone()
      if (keeps) stat.atime = Math.max(stat.atime, file.stat.atime)
      const reply = await run(ctx, { ...request, stat })
      if (reply.ok) activity.awaitsAtimeUntil = 0
      return reply
    })
  }
  if (change.kind === 'removed-xattrs' && change.names.some(name => WORM_KEYS.includes(name))) {
    return files.activity(change.inode).mutex.run(async () => {
      const file = await files.read(change.inode)
      if (file?.ok === false) return file
      if (file?.state === undefined) return run(ctx, args)
      const xdata = new Dict()
      for (const name of change.names)
        if (!WORM_KEYS.includes(name)) xdata.setBytes(name, Buffer.alloc(0))
      if (xdata.size === 0) return { ok: true }
      return run(ctx, { ...(args as FopArgs['removexattr']), name: '', xdata })
    })
  }
  return run(ctx, args)
}
