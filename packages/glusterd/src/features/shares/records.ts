/** The pool's record of its shares. */

import { createHash } from 'node:crypto'
import { ManagementError, SHARES_MAX, type ShareProtocol, shareView } from '@ashlar/contract'
import * as z from 'zod'
import type { Definition } from '../../model/definition/definition.ts'
import { Section } from '../../model/definition/section.ts'

/** The range of Ganesha's Export_Id that shares use. The others are left to the operator. */
const FIRST_EXPORT_ID = 32_768
const EXPORT_IDS = 32_000

export const shareRecord = shareView
  .omit({ server: true, online: true, reason: true, notices: true })
  .extend({
    volumeId: z.string(),
    serverId: z.string(),
    /** A part of each NFS handle. */
    exportId: z.number(),
    /** The changes that have withdrawn access. Each ends the mount, in case the gateway keeps its old rules. */
    withdrawals: z.number().optional(),
  })
export type Share = z.infer<typeof shareRecord>
export type ShareSettings = Omit<Share, 'exportId' | 'lastingHandles'>

/** 0.3.0 stored no switches, and its SMB shares have the name search. */
const storedShare = shareRecord.transform(
  (share): Share => (share.protocol === 'smb' ? { nameSearch: true, ...share } : share),
)

export const SHARES = new Section<Share[]>('shares', z.array(storedShare), [])

export function sharesOf(definition: Definition, volume: { readonly id: string }): Share[] {
  return SHARES.read(definition).filter(({ volumeId }) => volumeId === volume.id)
}

/** Unique in the pool. SMB ignores letter case. */
export function shareKey({ protocol, name }: { protocol: ShareProtocol; name: string }): string {
  return `${protocol}-${name.toLowerCase()}`
}

export function withoutShare(shares: readonly Share[], key: string): Share[] {
  return shares.filter(each => shareKey(each) !== key)
}

/** Adds or replaces a share. Throws ManagementError. */
export function withShare(shares: readonly Share[], settings: ShareSettings): Share[] {
  const { protocol, name, volumeId, serverId, directory } = settings
  const others = withoutShare(shares, shareKey(settings))
  const previous = shares.find(each => !others.includes(each))
  if (previous !== undefined && previous.volumeId !== volumeId)
    throw new ManagementError('SHARE_REFUSED', `Another volume has a share named ${name}`)
  if (others.length >= SHARES_MAX)
    throw new ManagementError('LIMIT_EXCEEDED', `A pool has at most ${SHARES_MAX} shares`)
  // Another directory gets another id, so that the handles of the old one become stale.
  const same = previous?.directory === directory ? previous : undefined
  const exportId = same?.exportId ?? freeExportId(others, volumeId + directory)
  // Only one export of a Ganesha can have them (ganesha.ts), and a change makes all its handles stale.
  const lastingHandles =
    same?.serverId === serverId
      ? same.lastingHandles
      : protocol === 'nfs' &&
        !others.some(each => each.serverId === serverId && each.lastingHandles)
  if (same?.lastingHandles === true && !lastingHandles) {
    throw new ManagementError(
      'SHARE_REFUSED',
      `That server has an NFS share, so the clients of ${name} would lose their file handles. To move it anyway, switch it off first`,
    )
  }
  const withdraws = previous !== undefined && withdrawsAccess(previous, settings)
  const withdrawals = (previous?.withdrawals ?? 0) + (withdraws ? 1 : 0)
  return [...others, { ...settings, exportId, lastingHandles, withdrawals }]
}

function withdrawsAccess(before: Share, after: ShareSettings): boolean {
  // An empty list admits everyone.
  const shrinks = (list: 'hosts' | 'users'): boolean =>
    after[list].length > 0 &&
    (before[list].length === 0 || before[list].some(each => !after[list].includes(each)))
  const restrictions = ['readOnly', 'rootSquash', 'privilegedPorts', 'encrypt'] as const
  const restricts = restrictions.some(rule => after[rule] === true && before[rule] !== true)
  return restricts || shrinks('hosts') || shrinks('users')
}

/** Follows from `seed`, so that a share that is switched off and on keeps its handles. */
function freeExportId(shares: readonly Share[], seed: string): number {
  const taken = new Set(shares.flatMap(each => (each.protocol === 'nfs' ? each.exportId : [])))
  for (let n = createHash('sha256').update(seed).digest().readUInt32BE(); ; n++) {
    const id = FIRST_EXPORT_ID + (n % EXPORT_IDS)
    if (!taken.has(id)) return id
  }
}

export function eventValues({ protocol, name }: Share, volume: string): Record<string, string> {
  return { volume, protocol: protocol.toUpperCase(), share: name }
}
