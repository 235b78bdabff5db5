/** The temporary name under which self-heal keeps a renamed object on a brick until its new directory is healed. */

import { type Gfid, gfidText, parseGfid } from '@ashlar/core'

const PREFIX = '.heal-'

export function parkedName(gfid: Gfid): string {
  return PREFIX + gfidText(gfid)
}

/** A user's entry can have such a name too. */
export function mayBeParked(name: string): boolean {
  return name.startsWith(PREFIX) && parseGfid(name.slice(PREFIX.length)) !== undefined
}
