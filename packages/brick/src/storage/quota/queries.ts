/** The fops that read limits and usage: statfs, and the xattrs that GlusterFS's quotad requests. */

import {
  DEEM_STATFS,
  Dict,
  type Gfid,
  type Inode,
  type LookupReply,
  type StatfsReply,
} from '@ashlar/core'
import type { BrickQuota } from './brick-quota.ts'
import { ANCESTRY_PATH, encodeLimit, encodeUsage, LIMIT_KEYS, SIZE_KEY } from './format.ts'
import { LIMIT_KINDS } from './protocol.ts'

/** The reply with the nearest byte limit as the size. The inode figures stay the disk's. */
export function deemedStatfs(quota: BrickQuota, inode: Inode, reply: StatfsReply): StatfsReply {
  const parents = quota.ledger.file(inode)?.parents ?? [inode.gfid]
  for (const account of quota.accounts.containing(parents)) {
    const hard = account.limits.get('bytes')?.limit?.hard
    if (hard === undefined) continue
    const unit = reply.statfs.frsize
    const blocks = Math.ceil(hard / unit)
    const free = Math.max(0, blocks - Math.ceil(quota.enforcer.estimate(account).bytes / unit))
    const statfs = { ...reply.statfs, blocks, bfree: free, bavail: free }
    return { ok: true, statfs, xdata: new Dict().setInt(DEEM_STATFS, 1) }
  }
  return reply
}

/** This brick's value of a quota xattr; undefined unless the directory has a limit. */
export function quotaXattr({ accounts }: BrickQuota, gfid: Gfid, key: string): Buffer | undefined {
  const account = accounts.get(gfid)
  if (account === undefined || account.limits.size === 0) return undefined
  if (key === SIZE_KEY) return encodeUsage(account.usage)
  const kind = LIMIT_KINDS.find(each => LIMIT_KEYS[each] === key)
  const limit = kind && account.limits.get(kind)?.limit
  return limit ? encodeLimit(limit) : undefined
}

export function withQuotaXattrs(quota: BrickQuota, request: Dict, reply: LookupReply): LookupReply {
  const { gfid } = reply.stat
  const xdata = reply.xdata ?? new Dict()
  for (const key of [SIZE_KEY, LIMIT_KEYS.bytes, LIMIT_KEYS.objects]) {
    const value = request.has(key) ? quotaXattr(quota, gfid, key) : undefined
    if (value !== undefined) xdata.setBytes(key, value)
  }
  const path = request.has(ANCESTRY_PATH) ? quota.brick.handles.pathOf(gfid) : undefined
  if (path !== undefined) xdata.setString(ANCESTRY_PATH, path)
  return { ...reply, xdata }
}
