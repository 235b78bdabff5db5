/** What each fop needs of the bricks, and whether it may run twice. A new fop does not compile without a row. */

import { isAppend } from './append.ts'
import type { FopArgs, PlainFop } from './fops.ts'

/**
 * - `read`, `open`, `change` and `sync` need current replicas of their inode.
 * - `creation` and `removal` change the entries of a directory. Only a creation can be rolled back.
 * - `lock` needs only a quorum. A flush is one, because it releases POSIX locks.
 * - `internal` concerns single bricks.
 */
export type FopKind =
  'read' | 'open' | 'change' | 'sync' | 'creation' | 'removal' | 'lock' | 'internal'

interface Traits {
  readonly kind: FopKind
  readonly isIdempotent: boolean
}

const idempotent = (kind: FopKind): Traits => ({ kind, isIdempotent: true })
const once = (kind: FopKind): Traits => ({ kind, isIdempotent: false })

const TRAITS: Readonly<Record<PlainFop, Traits>> = {
  lookup: idempotent('read'),
  stat: idempotent('read'),
  fstat: idempotent('read'),
  access: idempotent('read'),
  readlink: idempotent('read'),
  readv: idempotent('read'),
  seek: idempotent('read'),
  statfs: idempotent('read'),
  getxattr: idempotent('read'),
  fgetxattr: idempotent('read'),
  opendir: idempotent('read'),
  readdir: idempotent('read'),
  readdirp: idempotent('read'),
  open: idempotent('open'),
  writev: idempotent('change'),
  truncate: idempotent('change'),
  ftruncate: idempotent('change'),
  fallocate: idempotent('change'),
  discard: idempotent('change'),
  zerofill: idempotent('change'),
  setattr: idempotent('change'),
  fsetattr: idempotent('change'),
  setxattr: once('change'),
  fsetxattr: once('change'),
  removexattr: once('change'),
  fremovexattr: once('change'),
  xattrop: once('change'),
  fxattrop: once('change'),
  copy_file_range: once('change'),
  fsync: idempotent('sync'),
  fsyncdir: idempotent('sync'),
  create: once('creation'),
  mknod: once('creation'),
  mkdir: once('creation'),
  symlink: once('creation'),
  link: once('creation'),
  unlink: once('removal'),
  rmdir: once('removal'),
  rename: once('removal'),
  flush: idempotent('lock'),
  lk: once('lock'),
  inodelk: once('lock'),
  finodelk: once('lock'),
  entrylk: once('lock'),
  fentrylk: once('lock'),
  rchecksum: idempotent('internal'),
  getactivelk: idempotent('internal'),
  ipc: once('internal'),
  lease: once('internal'),
  setactivelk: once('internal'),
}

export function fopKind(fop: PlainFop): FopKind {
  return TRAITS[fop].kind
}

/** True if a second run leaves the same state and returns the same result. */
export function isIdempotent(fop: PlainFop, args: object): boolean {
  return TRAITS[fop].isIdempotent && !(fop === 'writev' && isAppend(args as FopArgs['writev']))
}
