/**
 * Distribute hides a listed linkto file by its mode. A migration turns such a file into the data file
 * without changing its directory, so a brick that has missed the migration can still serve the listing.
 */

import {
  Dict,
  type DirentPlus,
  direntType,
  entryLoc,
  type Fops,
  forEachConcurrently,
  hasLinktoMode,
  isGone,
  type Layer,
  LINKTO_KEY,
  S_IFREG,
} from '@ashlar/core'
import { internalCtx } from './child-set.ts'

const PARALLEL_LOOKUPS = 16

/**
 * Looks up each apparent linkto file whose attributes the set has withheld, and each file that the listing brick could
 * not read. Lists their current modes.
 */
export const confirmingLinktos: Layer = inner => {
  const { lookup, readdirp } = inner as Fops
  return {
    async readdirp(ctx, args) {
      const reply = await readdirp(ctx, args)
      if (!reply.ok) return reply
      const size = args.xdata?.getNumber(LINKTO_KEY)
      const doubted = reply.entries.filter(
        each => hasLinktoMode({ mode: each.mode ?? 0 }) || (size !== undefined && isUnread(each)),
      )
      if (doubted.length === 0) return reply
      const { inode: directory } = args.fd
      const confirmed = new Map<string, DirentPlus>()
      await forEachConcurrently(doubted, PARALLEL_LOOKUPS, async entry => {
        const { name } = entry
        const loc = entryLoc(directory, name, directory.table.create())
        const xdata = size === undefined ? undefined : new Dict().setUint(LINKTO_KEY, size)
        const found = await lookup(internalCtx(ctx, ctx.lkOwner), { loc, xdata })
        if (found.ok && found.stat.isRegular) {
          const target = found.xdata?.get(LINKTO_KEY)
          const dict = entry.dict ?? (target && new Dict().set(LINKTO_KEY, target))
          confirmed.set(name, { ...entry, mode: found.stat.mode, dict })
        }
        // This may be the data file. A name that is listed twice does less harm than a missing one.
        else if (!found.ok && !isGone(found)) confirmed.set(name, { ...entry, mode: S_IFREG })
      })
      return { ...reply, entries: reply.entries.map(each => confirmed.get(each.name) ?? each) }
    },
  }
}

function isUnread({ type, stat, mode }: DirentPlus): boolean {
  return type === direntType(S_IFREG) && stat.isEmpty && mode === undefined
}
