/**
 * The table of a brick's state: each entry of `.glusterfs` and each internal xattr, with its fate when
 * the brick is copied or replaced. docs/brick-format.md has their contents. The table decides what
 * an operation deletes. A mirror needs code for each entry that is `copied`.
 */

/**
 * `mirrored`: follows the files, and is updated in place. `copied`: is replaced by the source's.
 * `kept`: the directory keeps its own. `doubted`: likewise, but a new custody makes its owner check
 * it against the files. `new`: is written for the copy. `dropped`: is absent; a reset sets it aside.
 */
export type Fate = 'mirrored' | 'copied' | 'kept' | 'doubted' | 'new' | 'dropped'
/** `reset`: a directory with old files joins a set. */
export type Operation = 'snapshot' | 'restore' | 'clone' | 'move' | 'reset'
export type Fates = Readonly<Record<Operation, Fate>>

function inCopies(fate: Fate): Fates {
  return { snapshot: fate, restore: fate, clone: fate, move: fate, reset: 'dropped' }
}

const MIRRORED = inCopies('mirrored')
const COPIED = inCopies('copied')
/** Describes one process, or the cache of one disk. */
const DROPPED = inCopies('dropped')
/** Other copies of users' data, which do not depend on the brick's files. */
const OTHER_DATA: Fates = { ...DROPPED, restore: 'kept', reset: 'kept' }

/** In a name, `?` is a hexadecimal digit and `*` any text. The first matching row applies. */
export const STATE_ENTRIES: Readonly<Record<string, Fates>> = {
  '??': MIRRORED,
  sidecar: MIRRORED,
  indices: COPIED,
  quarantine: COPIED,
  // Of its entries only the undo log.
  unlink: COPIED,
  // Only btrfs copies it, and the handles of its files with it. A mirror has neither.
  landfill: { ...DROPPED, snapshot: 'copied', clone: 'copied' },
  incoming: { ...MIRRORED, snapshot: 'dropped' },
  snapshots: OTHER_DATA,
  'old-files': OTHER_DATA,
  'set-aside': { ...OTHER_DATA, reset: 'dropped' },
  'place.json': { ...DROPPED, restore: 'kept', clone: 'new', move: 'new', reset: 'new' },
  'access-rules.json': { ...DROPPED, restore: 'kept' },
  'quota.json': { ...DROPPED, restore: 'doubted' },
  bitrot: { ...DROPPED, restore: 'doubted' },
  'snapshot.json': { ...DROPPED, snapshot: 'new' },
  reserved: { ...DROPPED, snapshot: 'mirrored' },
  // These two markers last until their operation is complete.
  restoring: { ...DROPPED, restore: 'kept', clone: 'kept' },
  'incoming.json': { ...DROPPED, move: 'kept' },
  'refill.json': DROPPED,
  journal: DROPPED,
  history: DROPPED,
  changed: DROPPED,
  running: DROPPED,
  behind: DROPPED,
  solo: DROPPED,
  'last-loss': DROPPED,
  origin: DROPPED,
  'times-lost': { ...DROPPED, snapshot: 'new', restore: 'kept', clone: 'new', move: 'new' },
  unchecked: DROPPED,
  'changing-name': DROPPED,
  'unstored-times': DROPPED,
  health_check: DROPPED,
  changelogs: DROPPED,
  'throughput-*': DROPPED,
  '*.tmp': DROPPED,
}

/** `reset` is about the root's xattrs. `xattrRules` has the rules for heals, migration and clients. */
export const STATE_XATTRS: Readonly<Record<string, Fates>> = {
  'trusted.gfid': { ...MIRRORED, reset: 'kept' },
  'trusted.glusterfs.volume-id': {
    ...MIRRORED,
    snapshot: 'new',
    restore: 'kept',
    clone: 'new',
    reset: 'kept',
  },
  'trusted.gfid2path.*': MIRRORED,
  'trusted.pgfid.*': MIRRORED,
  'trusted.afr.*': MIRRORED,
  'trusted.ec.*': MIRRORED,
  'trusted.*.stripe-*': MIRRORED,
  'trusted.bit-rot.*': MIRRORED,
  'trusted.worm_file': MIRRORED,
  'trusted.start_time': MIRRORED,
  'trusted.reten_state': MIRRORED,
  'trusted.ashlar.creator': MIRRORED,
  // Only on `changing-name`.
  'trusted.ashlar.entry': DROPPED,
  'trusted.ashlar.migration.*': MIRRORED,
  'trusted.ashlar.geo-replication': MIRRORED,
  'trusted.ashlar.unsealed': MIRRORED,
  'trusted.ashlar.undone': MIRRORED,
  'trusted.ashlar.storage-id': MIRRORED,
  // Only a crash leaves it behind.
  'trusted.ashlar.spare': MIRRORED,
  'trusted.glusterfs.mdata': MIRRORED,
  'trusted.glusterfs.dht': MIRRORED,
  'trusted.glusterfs.dht.*': MIRRORED,
  'trusted.glusterfs.protect.writes': MIRRORED,
  'trusted.glusterfs.shard.*': MIRRORED,
  // The brick writes them again from `quota.json`.
  'trusted.glusterfs.quota.limit-*': { ...MIRRORED, restore: 'kept' },
  'trusted.glusterfs.quota.*': MIRRORED,
  // GlusterFS's geo-replication.
  'trusted.glusterfs.*time': MIRRORED,
}

function finderOf(table: Readonly<Record<string, Fates>>): (name: string) => Fates | undefined {
  const rows = Object.entries(table).map(([name, fates]) => {
    const source = name.replaceAll('.', '\\.').replaceAll('*', '.*').replaceAll('?', '[0-9a-f]')
    return { pattern: new RegExp(`^${source}$`), fates }
  })
  return name => rows.find(({ pattern }) => pattern.test(name))?.fates
}

/** Undefined for an entry of another program, which every operation drops. */
export const entryFates = finderOf(STATE_ENTRIES)
/** Undefined for an xattr of a user or of another program, which follows its file. */
export const xattrFates = finderOf(STATE_XATTRS)
