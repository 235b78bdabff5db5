/**
 * Distribute hides a listed linkto file by its mode. A migration turns such a file into the data file
 * without changing its directory, so a brick that has missed the migration can still serve the listing.
 */

import {
  entryLoc,
  type Fops,
  forEachConcurrently,
  hasLinktoMode,
  isGone,
  type Layer,
  S_IFREG,
} from '@ashlar/core'
import { internalCtx } from './child-set.ts'

const PARALLEL_LOOKUPS = 16

/** Looks up each apparent linkto file whose attributes the set has withheld, and lists its current mode. */
export const confirmingLinktos: Layer = inner => {
  const { lookup, readdirp } = inner as Fops
  return {
    async readdirp(ctx, args) {
      const reply = await readdirp(ctx, args)
      if (!reply.ok) return reply
      const doubted = reply.entries.filter(({ mode = 0 }) => hasLinktoMode({ mode }))
      if (doubted.length === 0) return reply
      const { inode: directory } = args.fd
      const modes = new Map<string, number>()
      await forEachConcurrently(doubted, PARALLEL_LOOKUPS, async ({ name }) => {
        const loc = entryLoc(directory, name, directory.table.create())
        const found = await lookup(internalCtx(ctx, ctx.lkOwner), { loc })
        if (found.ok && found.stat.isRegular) modes.set(name, found.stat.mode)
        // This may be the data file. A name that is listed twice does less harm than a missing one.
        else if (!found.ok && !isGone(found)) modes.set(name, S_IFREG)
      })
      const entries = reply.entries.map(each => ({
        ...each,
        mode: modes.get(each.name) ?? each.mode,
      }))
      return { ...reply, entries }
    },
  }
}
