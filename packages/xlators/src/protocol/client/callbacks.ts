/**
 * Converts the brick's callbacks (upcalls) to graph events.
 */

import type { GraphEvent } from '@ashlar/core'
import { decodeName, NAMES_LEASE, NULL_GFID, parseGfid, WATCH_KEY } from '@ashlar/core'
import { ANNOUNCED_GROWTH, NEEDS_PARTNER, SYNC_BEGUN, SYNC_DONE } from '@ashlar/formats'
import { callbackProgram, type Reader } from '@ashlar/wire'

const C = callbackProgram.procedures

const ANNOUNCED = [ANNOUNCED_GROWTH, NEEDS_PARTNER, SYNC_BEGUN, SYNC_DONE] as const

/** A number that concerns the whole brick. It ends in protocol/client. */
export interface Announcement {
  readonly kind: (typeof ANNOUNCED)[number]
  readonly value: number
}

/** Undefined for a callback that has no event. Throws WireError. */
export function eventOf(procedure: number, reader: Reader): GraphEvent | Announcement | undefined {
  switch (procedure) {
    case C.CACHE_INVALIDATION.num: {
      const upcall = C.CACHE_INVALIDATION.request.decode(reader)
      const gfid = parseGfid(upcall.gfid) ?? NULL_GFID
      const kind = ANNOUNCED.find(key => upcall.xdata?.has(key))
      if (kind !== undefined) return { kind, value: upcall.xdata?.getNumber(kind) ?? 0 }
      const lease = upcall.xdata?.getString(NAMES_LEASE)
      if (lease !== undefined) return { kind: 'names-recall', gfid, lease }
      const entry = upcall.xdata?.getBytes(WATCH_KEY)
      if (entry !== undefined && gfid === NULL_GFID) return { kind: 'watches-lost' }
      const watched = entry === undefined ? undefined : { name: decodeName(entry, 1, entry.length) }
      const { flags, expireTime, stat, parentStat, oldParentStat, xdata } = upcall
      return {
        kind: 'cache-invalidation',
        change: { gfid, flags, expireTime, stat, parentStat, oldParentStat, xdata, watched },
      }
    }
    case C.CHILD_UP.num:
      return { kind: 'child-up' }
    case C.CHILD_DOWN.num:
      return { kind: 'child-down' }
    case C.INODELK_CONTENTION.num: {
      const { gfid, domain, flock } = C.INODELK_CONTENTION.request.decode(reader)
      return { kind: 'inodelk-contention', gfid, domain, flock }
    }
    case C.ENTRYLK_CONTENTION.num: {
      const { gfid, domain, name, type } = C.ENTRYLK_CONTENTION.request.decode(reader)
      return { kind: 'entrylk-contention', gfid, domain, name, type }
    }
    default:
      return undefined
  }
}
