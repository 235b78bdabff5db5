/** The model of ../io.ts: reads, writes and syncs. */

import { Errno } from '@ashlar/core'
import {
  AT_FDCWD,
  FALLOC_FL_KEEP_SIZE,
  FALLOC_FL_PUNCH_HOLE,
  FALLOC_FL_ZERO_RANGE,
  O,
  SEEK_DATA,
} from '../constants.ts'
import type { CopyRange } from '../io.ts'
import { CAPACITY_BYTES } from './attributes.ts'
import { type Descriptor, Machine } from './machine.ts'
import { type Found, machineOf, withObject, withOpen } from './paths.ts'

export function pread(fd: number, buffer: Buffer, offset: number): number {
  return withOpen(fd, 'read', ({ inode, flags }) => {
    if ((flags & O.ACCMODE) === O.WRONLY || (flags & O.PATH) !== 0) return -Errno.EBADF
    if (inode.isDirectory) return -Errno.EISDIR
    const { content } = inode
    return ((flags & O.DIRECT) === 0 ? content.cached : content.uncached()).readInto(buffer, offset)
  })
}

/** With RWF_NOWAIT. */
export function preadv2(fd: number, buffer: Buffer, offset: number): number {
  return machineOf(fd).isCached() ? pread(fd, buffer, offset) : -Errno.EAGAIN
}

export function preadAsync(fd: number, buffer: Buffer, offset: number): Promise<number> {
  return onThread(fd, held => pread(held, buffer, offset))
}

export function pwrite(fd: number, buffer: Buffer, offset: number): number {
  return withWritable(fd, ({ machine, inode, flags }) => {
    const pages = inode.content.cached
    const start = (flags & O.APPEND) === 0 ? offset : pages.size
    if (buffer.length === 0) return 0
    if (machine.troubles.full && !pages.covers(start, buffer.length)) return -Errno.ENOSPC
    machine.files.edit(inode, { kind: 'write', offset: start, data: Buffer.from(buffer) })
    if ((flags & O.DSYNC) === 0) return buffer.length
    return sync(fd, (flags & O.SYNC) !== O.SYNC, machine.files.serial) || buffer.length
  })
}

export function pwriteAsync(fd: number, buffer: Buffer, offset: number): Promise<number> {
  return onThread(fd, held => pwrite(held, buffer, offset))
}

export function truncate(path: string, size: number): number {
  return withObject(AT_FDCWD, path, 'write', found => resize(found, size), true)
}

export function ftruncate(fd: number, size: number): number {
  return withOpen(fd, 'write', open => (isWritable(open) ? resize(open, size) : -Errno.EINVAL))
}

export function fallocate(fd: number, mode: number, offset: number, length: number): number {
  return withWritable(fd, ({ machine, inode }) => {
    const { files } = machine
    const reserves = (mode & FALLOC_FL_PUNCH_HOLE) === 0
    if (offset < 0 || length <= 0) return -Errno.EINVAL
    if (reserves && (machine.troubles.full || length > CAPACITY_BYTES)) return -Errno.ENOSPC
    if ((mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)) !== 0)
      files.edit(inode, { kind: 'punch', offset, length })
    if (reserves) files.edit(inode, { kind: 'reserve', offset, length })
    if ((mode & FALLOC_FL_KEEP_SIZE) === 0 && offset + length > inode.content.cached.size)
      files.edit(inode, { kind: 'resize', size: offset + length })
    return 0
  })
}

export function fallocateAsync(
  fd: number,
  mode: number,
  offset: number,
  length: number,
): Promise<number> {
  return onThread(fd, held => fallocate(held, mode, offset, length))
}

/** With SEEK_DATA or SEEK_HOLE. */
export function lseek(fd: number, offset: number, whence: number): number {
  return withOpen(fd, 'inspect', ({ inode }) => {
    const pages = inode.content.cached
    if (offset < 0 || offset >= pages.size) return -Errno.ENXIO
    return whence === SEEK_DATA ? (pages.nextData(offset) ?? -Errno.ENXIO) : pages.nextHole(offset)
  })
}

export function lseekAsync(fd: number, offset: number, whence: number): Promise<number> {
  return onThread(fd, held => lseek(held, offset, whence))
}

export function copyFileRangeAsync(range: CopyRange): Promise<number> {
  return onThread(range.target, target => {
    const size = Machine.descriptor(range.source)?.inode.content.cached.size ?? 0
    const data = Buffer.alloc(Math.max(0, Math.min(range.length, size - range.sourceOffset)))
    const count = pread(range.source, data, range.sourceOffset)
    return count < 0 ? count : pwrite(target, data, range.targetOffset)
  })
}

export function fsync(fd: number): number {
  return sync(fd, false, machineOf(fd).files.serial)
}

/** As all syncs on a thread, it covers the changes before its start, and only when it returns. */
export function fsyncAsync(fd: number): Promise<number> {
  const { serial } = machineOf(fd).files
  return onThread(fd, held => sync(held, false, serial))
}

export function fdatasyncAsync(fd: number): Promise<number> {
  const { serial } = machineOf(fd).files
  return onThread(fd, held => sync(held, true, serial))
}

export function syncfs(fd: number): number {
  return syncAll(fd, machineOf(fd).files.serial)
}

export function syncfsAsync(fd: number): Promise<number> {
  const { serial } = machineOf(fd).files
  return onThread(fd, held => syncAll(held, serial))
}

/** The kernel keeps the file of a running call open, even if the caller closes its descriptor. */
function onThread(fd: number, call: (held: number) => number): Promise<number> {
  const open = Machine.descriptor(fd)
  return machineOf(fd).onThread(() => {
    if (open === undefined) return -Errno.EBADF
    const held = open.machine.open(open)
    const result = call(held)
    open.machine.close(held)
    return result
  })
}

function sync(fd: number, dataOnly: boolean, serial: number): number {
  const open = Machine.descriptor(fd)
  if (open === undefined || (open.flags & O.PATH) !== 0) return -Errno.EBADF
  const result = open.machine.admit('sync')
  if (result === 0) open.machine.files.sync(open.inode, serial, dataOnly)
  else if (Machine.descriptor(fd) === open) open.inode.content.failWriteBack(serial)
  // Linux reports a failed writeback once to each descriptor that was open.
  const { failures } = open.inode.content
  const isUnseen = open.seenFailures !== failures
  open.seenFailures = failures
  return result || (isUnseen ? -Errno.EIO : 0)
}

function syncAll(fd: number, serial: number): number {
  return withOpen(fd, 'sync', ({ machine }) => {
    machine.files.syncAll(serial)
    return 0
  })
}

function resize({ machine, inode }: Found, size: number): number {
  if (inode.isDirectory) return -Errno.EISDIR
  if (!inode.isRegular || size < 0) return -Errno.EINVAL
  machine.files.edit(inode, { kind: 'resize', size })
  return 0
}

function isWritable({ flags }: Descriptor): boolean {
  return (flags & O.ACCMODE) !== O.RDONLY
}

function withWritable(fd: number, call: (open: Descriptor) => number): number {
  return withOpen(fd, 'write', open => (isWritable(open) ? call(open) : -Errno.EBADF))
}
