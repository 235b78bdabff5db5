/**
 * The registry of stored xattrs: which are healed, migrated and hidden, and who may write them.
 * Facts: afr-self-heal-common.c, dht-selfheal.c and posix-helpers.c.
 */

import type { Dict } from '../base/dict.ts'

export interface XattrRules {
  /** Self-heal makes it equal on the bricks of a replica or disperse set. */
  readonly healed: boolean
  /** Each brick also sets it by its own clock. A heal copies it, but a difference is no fault. */
  readonly mayDiffer: boolean
  /** Distribute heals it on a directory, from the MDS subvolume to the others. */
  readonly healedFromMds: boolean
  /** Rebalance copies it with a file: it describes the file, and not the file's place. */
  readonly migrated: boolean
  /** A translator takes the file's size from it, so a stale value cuts the file. */
  readonly describesData: boolean
  /** A brick omits it from listings and from the matches of a pattern. */
  readonly hidden: boolean
  /** Treated as a user's, but a translator or brick may act on it. Geo-replication omits it. */
  readonly interpreted?: true
  /**
   * `permitted`: the callers that its namespace and the file's permissions allow. `any-client`: also
   * a squashed root, since every client maintains it. `brick`: setxattr and removexattr fail with EPERM.
   */
  readonly writer: 'permitted' | 'any-client' | 'brick'
}

const ORDINARY: XattrRules = {
  healed: true,
  mayDiffer: false,
  healedFromMds: false,
  migrated: true,
  describesData: false,
  hidden: false,
  writer: 'permitted',
}
const FROM_MDS: XattrRules = { ...ORDINARY, healedFromMds: true }
const PER_SUBVOLUME: XattrRules = { ...ORDINARY, migrated: false }
const PER_BRICK: XattrRules = { ...PER_SUBVOLUME, healed: false }
const LAYOUT: XattrRules = { ...PER_SUBVOLUME, writer: 'any-client' }
const IDENTITY: XattrRules = { ...PER_BRICK, hidden: true, writer: 'brick' }
/** A key outside the kernel's namespaces, such as one of xdata. */
const UNKNOWN: XattrRules = { ...ORDINARY, healed: false }

export const ACL_ACCESS_KEY = 'system.posix_acl_access'
export const ACL_DEFAULT_KEY = 'system.posix_acl_default'
export const CAPABILITY_KEY = 'security.capability'
/** The xattrs that a mount's kernel requests by itself. See `KernelXattrs`. */
export const KERNEL_XATTR_KEYS: readonly string[] = [
  ACL_ACCESS_KEY,
  ACL_DEFAULT_KEY,
  CAPABILITY_KEY,
]
/** On the root of a secondary: the progress of geo-replication. */
export const GEO_STATE_KEY = 'trusted.ashlar.geo-replication'
/** On a file of a WORM secondary: geo-replication may still change it. Its removal seals the file. */
export const UNSEALED_KEY = 'trusted.ashlar.unsealed'
/** On a dispersed file: what a recovery without all bricks has undone. */
export const UNDONE_KEY = 'trusted.ashlar.undone'
/** A brick sets it for a moment, to find out whether an inode has room left for internal xattrs. */
export const SPARE_KEY = 'trusted.ashlar.spare'

const BY_NAME: ReadonlyMap<string, XattrRules> = new Map([
  [GEO_STATE_KEY, { ...PER_SUBVOLUME, healedFromMds: true }],
  [UNSEALED_KEY, { ...ORDINARY, interpreted: true }],
  [UNDONE_KEY, { ...PER_SUBVOLUME, writer: 'any-client' }],
  [SPARE_KEY, IDENTITY],
  ['trusted.gfid', IDENTITY],
  ['trusted.glusterfs.volume-id', IDENTITY],
  [
    'trusted.glusterfs.mdata',
    { ...PER_BRICK, healedFromMds: true, hidden: true, writer: 'any-client' },
  ],
  ['trusted.glusterfs.dht', LAYOUT],
  ['trusted.glusterfs.dht.mds', LAYOUT],
  ['trusted.glusterfs.dht.commithash', LAYOUT],
  ['trusted.glusterfs.shard.file-size', { ...ORDINARY, describesData: true, writer: 'any-client' }],
  ['trusted.glusterfs.quota.limit-set', { ...PER_BRICK, healedFromMds: true }],
  ['trusted.glusterfs.quota.limit-objects', { ...PER_BRICK, healedFromMds: true }],
  // A request to distribute. Release 0.1.0 stored it, and a copy of the file must not repeat it.
  ['trusted.distribute.migrate-data', { ...PER_BRICK, hidden: true }],
  ['trusted.ec.synced', IDENTITY],
  ['trusted.bit-rot.version', IDENTITY],
  ['trusted.bit-rot.signature', IDENTITY],
  ['trusted.bit-rot.bad-file', IDENTITY],
  ['trusted.start_time', { ...ORDINARY, mayDiffer: true }],
  ['trusted.reten_state', { ...ORDINARY, mayDiffer: true }],
  ['security.selinux', { ...FROM_MDS, healed: false }],
  [ACL_ACCESS_KEY, FROM_MDS],
  [ACL_DEFAULT_KEY, FROM_MDS],
])

/** For all other names, the first matching prefix or pattern applies. */
const BY_PREFIX: readonly (readonly [string | RegExp, XattrRules])[] = [
  // The form of `trusted.*` on a brick without root.
  ['user.trusted.', { ...FROM_MDS, interpreted: true }],
  ['user.', FROM_MDS],
  ['security.', ORDINARY],
  ['system.', ORDINARY],
  ['trusted.afr.', PER_BRICK],
  ['trusted.gfid2path.', { ...PER_BRICK, hidden: true }],
  ['trusted.pgfid.', { ...PER_BRICK, hidden: true }],
  ['trusted.ec.', PER_SUBVOLUME],
  ['trusted.ashlar.', PER_SUBVOLUME],
  ['trusted.bit-rot.', PER_SUBVOLUME],
  ['trusted.glusterfs.quota.', { ...PER_BRICK, hidden: true }],
  // The times that geo-replication stores on each brick.
  [/^trusted\.glusterfs\..*\.(xtime|stime|entry_stime)$/, PER_BRICK],
  ['trusted.glusterfs.shard.', { ...ORDINARY, writer: 'any-client' }],
  ['trusted.glusterfs.', PER_SUBVOLUME],
  [/^trusted\..*\.stripe-/, PER_SUBVOLUME],
  [
    /^trusted\.(gfid|distribute\.|io-stats-dump|(add|replace)-brick|SGI_|glusterfs)/,
    { ...ORDINARY, interpreted: true },
  ],
  ['trusted.', ORDINARY],
]

export function xattrRules(name: string): XattrRules {
  const exact = BY_NAME.get(name)
  if (exact !== undefined) return exact
  for (const [start, rules] of BY_PREFIX)
    if (typeof start === 'string' ? name.startsWith(start) : start.test(name)) return rules
  return UNKNOWN
}

/** True for an xattr that must be equal on the bricks of a replica or disperse set. */
export function isComparedXattr(name: string): boolean {
  const { healed, mayDiffer } = xattrRules(name)
  return healed && !mayDiffer
}

const DATA_XATTRS = [...BY_NAME.keys()].filter(name => xattrRules(name).describesData)

/** True if the xattrs, or those that an xdata requests, include one that describes the data. */
export function hasDataXattr(dict: Pick<Dict, 'has'> | undefined): boolean {
  return dict !== undefined && DATA_XATTRS.some(name => dict.has(name))
}
