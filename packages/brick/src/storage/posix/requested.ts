/**
 * Answers the queries in a request's xdata: xattrs by name or pattern, and a few special keys.
 * Facts: posix-helpers.c.
 */

import {
  Dict,
  globRegExp,
  type Gfid,
  type Iatt,
  type Inode,
  INTERNAL_FOP,
  KEEP_MARKS,
  KERNEL_XATTR_KEYS,
  KernelXattrs,
  LISTED_CONTENT,
  xattrRules,
} from '@ashlar/core'
import { LOOKUP_CONTENT, NEWER_THAN_LOSS } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import type { Brick } from './brick.ts'
import { isReadError, type Place } from './xattr-space.ts'

/** Keys that are meant for other translators, or for the fop itself. */
const IGNORED = new Set([
  'gfid-req',
  INTERNAL_FOP,
  KEEP_MARKS,
  'glusterfs.entrylk-count',
  'glusterfs.inodelk-count',
  'glusterfs.posixlk-count',
  'glusterfs.parent-entrylk',
  'glusterfs.inodelk-dom-count',
  'glusterfs.multi-dom-lk-cnt-req',
  'gfidless-lookup',
  'unlinked-lookup',
  'list-xattr',
  'link-count',
  'umask',
  'mode',
  'gf_request_link_count',
  LOOKUP_CONTENT,
  LISTED_CONTENT,
])

/** By the mode, GlusterFS's distribute sees that the xattrop of a sharded file has met a migration. */
const MODE_REQUEST = 'dht-get-mode-in-xattr'

/** Distribute's xattrs of directories: a file has none. */
const OF_DIRECTORIES = new Set(['trusted.glusterfs.dht', 'trusted.glusterfs.dht.mds'])

function isAbsent(key: string, { isDirectory }: Iatt): boolean {
  return !isDirectory && OF_DIRECTORIES.has(key)
}

export interface Asked {
  readonly inode: Inode | undefined
  readonly gfid: Gfid
  /** For xattr calls. */
  readonly subject: string | Place
  readonly stat: Iatt
}

/**
 * Builds the reply's xdata; undefined if there is nothing to return. Returns −errno if the disk cannot
 * read a requested xattr: a changelog that appeared absent would make a stale replica good.
 */
export function answer(
  brick: Brick,
  xdata: Dict | undefined,
  asked: Asked,
  listed?: ReadonlySet<string> | number,
): Dict | undefined | number {
  if (xdata === undefined || xdata.size === 0) return undefined
  const reply = new Dict()
  let names = listed
  let patterns = 0
  for (const key of xdata.keys()) {
    if (IGNORED.has(key) || key.startsWith('glusterfs.inodelk-dom-prefix:')) continue
    if (isAbsent(key, asked.stat)) continue
    if (key === 'glusterfs.open-fd-count' || key === 'glusterfs.open-active-fd-count') {
      reply.setUint(key, openFds(brick, asked.inode))
    } else if (key === MODE_REQUEST) {
      if (asked.stat.isRegular) reply.setInt(key, asked.stat.mode)
    } else if (key === NEWER_THAN_LOSS) {
      if (isNewerThanLoss(brick, asked.gfid)) reply.setUint(key, 1)
    } else if (key === 'get-size') {
      reply.setUint(key, asked.stat.size)
    } else {
      names ??= xattrNames(brick, asked.subject)
      if (typeof names === 'number') return names
      if (GLOB.test(key) && ++patterns > PATTERNS_MAX) continue
      const result = addXattrs(brick, reply, asked.subject, matching(names, key))
      if (result < 0) return result
    }
  }
  if (xdata.has('list-xattr')) {
    names ??= xattrNames(brick, asked.subject)
    if (typeof names === 'number') return names
    const shown = [...names].filter(name => !xattrRules(name).hidden)
    const result = addXattrs(brick, reply, asked.subject, shown)
    if (result < 0) return result
  }
  return reply.size === 0 ? undefined : reply
}

/**
 * As `answer`, and marks in the attributes whether the object has an ACL or a file capability. A mount's
 * kernel requests these xattrs for most objects, and the mark spares the mount a round trip for each.
 */
export function answerAndMark(
  brick: Brick,
  xdata: Dict | undefined,
  asked: Asked,
): Dict | undefined | number {
  const names = xattrNames(brick, asked.subject)
  if (typeof names !== 'number' && names !== UNLISTED) {
    const isPresent = KERNEL_XATTR_KEYS.some(key => names.has(key))
    asked.stat.flags |= isPresent ? KernelXattrs.PRESENT : KernelXattrs.ABSENT
  }
  return answer(brick, xdata, asked, names)
}

/** For a fop that has already changed the object, and so must not fail. */
export function answerAfterChange(
  brick: Brick,
  xdata: Dict | undefined,
  asked: Asked,
): Dict | undefined {
  const reply = answer(brick, xdata, asked)
  return typeof reply === 'number' ? undefined : reply
}

function isNewerThanLoss({ handles, custody }: Brick, gfid: Gfid): boolean {
  const stat = new sys.Stat()
  const result = sys.statat(sys.AT_FDCWD, handles.currentPath(gfid), stat)
  return result === 0 && custody.isNewerThanLoss(stat.btime)
}

function openFds(brick: Brick, inode: Inode | undefined): number {
  return inode === undefined ? 0 : (brick.inodes.get(inode)?.openFds ?? 0)
}

/**
 * Linux cannot list more than 64 KiB of names, which a file's owner can exceed. Changelogs, sizes and
 * ACLs must not appear absent then, so xattrs are still read by their exact names.
 */
const UNLISTED: ReadonlySet<string> = new Set()

function xattrNames(brick: Brick, subject: string | Place): ReadonlySet<string> | number {
  const names = brick.xattrs.list(subject)
  if (typeof names !== 'number') return new Set(names)
  return isReadError(names) ? names : UNLISTED
}

const GLOB = /[*?[]/
/** Most patterns that one request may use. Clients send a few; thousands would take too long. */
const PATTERNS_MAX = 64
/** Caches the last pattern: self-heal sends the same one for every file. */
let last = { key: '', pattern: globRegExp('') }

/** The xattr names that a key selects, exactly or as a pattern. */
function matching(names: ReadonlySet<string>, key: string): readonly string[] {
  if (!GLOB.test(key)) return names === UNLISTED || names.has(key) ? [key] : []
  if (last.key !== key) last = { key, pattern: globRegExp(key) }
  const { pattern } = last
  return [...names].filter(name => pattern.test(name) && !xattrRules(name).hidden)
}

/** Takes the names literally, even if they look like patterns. Returns 0 or −errno. */
function addXattrs(
  brick: Brick,
  reply: Dict,
  subject: string | Place,
  names: readonly string[],
): number {
  for (const name of names) {
    if (reply.has(name)) continue
    const value = brick.xattrs.get(subject, name)
    if (typeof value !== 'number') reply.setBytes(name, value)
    else if (isReadError(value)) return value
  }
  return 0
}
