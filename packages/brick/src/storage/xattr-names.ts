/** Lists the xattrs of an object, also of one with more than the 64 KiB of names that Linux can list. */

import { Errno } from '@ashlar/core'
import { must } from './disk.ts'
import { readPlace } from './posix/place.ts'
import type { Tree } from './posix/tree.ts'
import { STATE_XATTRS } from './state-table.ts'

export const UNLISTABLE = 'its xattrs cannot be listed, so only ACLs and internal xattrs are copied'

/** A replica that was added later has a higher number than the brick, by this much at most. */
const LATER_BRICKS_MAX = 256

const withEndings = (start: string, endings: string): string[] =>
  endings.split(' ').map(ending => start + ending)

/** Without these, a copy would have another size, other permissions or no retention. */
const KNOWN_NAMES = [
  ...Object.keys(STATE_XATTRS).filter(name => !name.includes('*')),
  'trusted.afr.dirty',
  ...withEndings('trusted.ec.', 'version dirty size config synced'),
  ...withEndings('trusted.bit-rot.', 'version signature bad-file'),
  ...withEndings('trusted.ashlar.migration.', 'mode verified'),
  ...withEndings('trusted.glusterfs.dht.', 'linkto mds commithash contested'),
  ...withEndings('trusted.glusterfs.shard.', 'block-size file-size'),
  ...withEndings('trusted.glusterfs.quota.', 'limit-set limit-objects'),
  ...withEndings('system.posix_acl_', 'access default'),
  ...withEndings('security.', 'capability selinux NTACL'),
]

/** `partial`: only the names that could be probed for. Throws. */
export function xattrNamesOf(tree: Tree, path: string): { names: string[]; partial: boolean } {
  const listed = tree.xattrs.list(path)
  if (listed !== -Errno.E2BIG)
    return { names: must(listed, `list the xattrs of ${path}`), partial: false }
  const names = [...KNOWN_NAMES, ...namesOfTranslators(tree)].filter(name => {
    const value = tree.xattrs.get(path, name)
    return value !== -Errno.ENODATA && value !== -Errno.EOPNOTSUPP
  })
  return { names, partial: true }
}

/** Changelogs and stripe labels contain the names of translators, which follow from the brick's id. */
function namesOfTranslators({ root }: Tree): string[] {
  const place = readPlace(root.replace(/\/\.glusterfs\/snapshots\/[^/]+$/, ''))
  const [, prefix, own] =
    /^(.+)-client-(\d+)$/.exec(typeof place === 'object' ? place.brick : '') ?? []
  if (prefix === undefined) return []
  const upTo = (last: number): number[] => Array.from({ length: last + 1 }, (_, n) => n)
  return [
    ...upTo(Number(own) + LATER_BRICKS_MAX).map(n => `trusted.afr.${prefix}-client-${n}`),
    ...upTo(Number(own)).flatMap(n =>
      withEndings(`trusted.${prefix}-stripe-${n}.stripe-`, 'size count index coalesce'),
    ),
  ]
}
