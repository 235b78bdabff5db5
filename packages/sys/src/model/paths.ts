/** Resolves paths and descriptors as the kernel does for root, to whom modes do not apply. */

import { assert, Errno, nameByteLength } from '@ashlar/core'
import type { Slot } from './file-system.ts'
import type { ModelInode } from './inode.ts'
import { type Access, type Descriptor, Machine } from './machine.ts'

const NAME_BYTES_MAX = 255
const PATH_BYTES_MAX = 4096
const SYMLINKS_MAX = 40
const OWN_DESCRIPTOR = /^\/proc\/self\/fd\/(\d+)(\/.*)?$/s

/** The last name of a path, which need not exist. */
export interface Place extends Slot {
  readonly machine: Machine
  readonly inode: ModelInode | undefined
}

export interface Found {
  readonly machine: Machine
  readonly inode: ModelInode
}

/** Starts a call on a path. With `follow`, a final symbolic link is followed. */
export function withPlace<T>(
  dirfd: number,
  path: string,
  access: Access | undefined,
  call: (place: Place) => T,
  follow = false,
): T | number {
  assert(!path.includes('\0'), 'a name for a system call has no NUL')
  if (path === '') return -Errno.ENOENT
  if (path.length >= PATH_BYTES_MAX) return -Errno.ENAMETOOLONG
  const start = startOf(dirfd, path)
  if (typeof start === 'number') return start
  const refused = access === undefined ? 0 : start.machine.admit(access)
  if (refused < 0) return refused
  const place = walk(start, start.rest, follow)
  return typeof place === 'number' ? place : call(place)
}

/** As `withPlace`, for an object that must exist. */
export function withObject<T>(
  dirfd: number,
  path: string,
  access: Access,
  call: (found: Found) => T,
  follow = false,
): T | number {
  const existing = ({ machine, inode }: Place): T | number =>
    inode === undefined ? -Errno.ENOENT : call({ machine, inode })
  return withPlace(dirfd, path, access, existing, follow)
}

/** Starts a call on a descriptor. */
export function withOpen<T>(fd: number, access: Access, call: (open: Descriptor) => T): T | number {
  const open = Machine.descriptor(fd)
  if (open === undefined) return -Errno.EBADF
  const refused = open.machine.admit(access)
  return refused < 0 ? refused : call(open)
}

/** The machine that a call on a thread belongs to. */
export function machineOf(target: number | string): Machine {
  const start = typeof target === 'number' ? Machine.descriptor(target) : startOf(-1, target)
  return typeof start === 'object' ? start.machine : Machine.running
}

function startOf(dirfd: number, path: string): (Found & { readonly rest: string }) | number {
  if (!path.startsWith('/')) {
    const open = Machine.descriptor(dirfd)
    return open ? { machine: open.machine, inode: open.inode, rest: path } : -Errno.EBADF
  }
  const own = path.startsWith('/proc/') ? OWN_DESCRIPTOR.exec(path) : null
  if (own !== null) {
    const open = Machine.descriptor(Number(own[1]))
    return open ? { machine: open.machine, inode: open.inode, rest: own[2] ?? '' } : -Errno.ENOENT
  }
  const slash = path.indexOf('/', 1)
  const end = slash < 0 ? path.length : slash
  const machine = Machine.named(path.slice(1, end))
  return machine ? { machine, inode: machine.files.root, rest: path.slice(end) } : -Errno.ENOENT
}

function walk({ machine, inode: start }: Found, path: string, follow: boolean): Place | number {
  let parent = start
  let name = '.'
  let inode: ModelInode | undefined = start
  let symlinks = 0
  // Undefined after the last name.
  for (let rest: string | undefined = path; rest !== undefined;) {
    const slash: number = rest.indexOf('/')
    const next = slash < 0 ? rest : rest.slice(0, slash)
    rest = slash < 0 ? undefined : rest.slice(slash + 1)
    if (next === '') continue
    if (inode === undefined) return -Errno.ENOENT
    if (!inode.isDirectory) return -Errno.ENOTDIR
    if (next.length * 3 > NAME_BYTES_MAX && nameByteLength(next) > NAME_BYTES_MAX)
      return -Errno.ENAMETOOLONG
    parent = inode
    name = next
    inode = name === '.' ? parent : name === '..' ? parent.parent : parent.child(name)
    if (inode?.isSymlink !== true || (rest === undefined && !follow)) continue
    if (++symlinks > SYMLINKS_MAX) return -Errno.ELOOP
    const target = inode.target.startsWith('/') ? startOf(-1, inode.target) : undefined
    if (typeof target === 'number') return target
    rest = `${target?.rest ?? inode.target}${rest === undefined ? '' : `/${rest}`}`
    inode = target?.inode ?? parent
  }
  return { machine, parent, name, inode }
}
