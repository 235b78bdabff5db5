/**
 * A bare brick, `node brick.js DIRECTORY PORT`: for each order the system calls that leave a file or directory as
 * GlusterFS's format has it (xattrs of the right names and lengths, a handle, an entry in the index while a file is
 * written), but for the times of its parent. It looks at nothing before or after, and ends when a call fails or its
 * mount has gone.
 */

import { mkdirSync, writeFileSync } from 'node:fs'
import { createServer, Socket, type SocketConstructorOpts } from 'node:net'
import * as sys from '@ashlar/sys'
import { Change, type Order, ORDER_BYTES_MAX, readOrder } from './order.ts'

/** As with our own bricks: handles that are made one after the other share a directory, space is freed on a thread. */
const HANDLES_TOGETHER = 1024
const FREED_TOGETHER = 64
const DONE = Buffer.of(0)

const [root, port] = process.argv.slice(2) as [string, string]
/** Values of xattrs; each has its object's number, as ext4 would let equal ones share a block. */
const values = Buffer.alloc(57)
const GFID = values.subarray(0, 16)
const LAYOUT = GFID
const NAME_RECORD = values.subarray(0, 42)
const TIMES = values

const directories = new Map<number, number>([[1, openDirectory(root)]])
const unopened = new Map<number, Pick<Order, 'parent' | 'name'>>()
const homes: number[] = []
const files = new Map<number, number>()
const dirty = openDirectory(`${root}/.glusterfs/indices/dirty`)
writeFileSync(`${root}/.glusterfs/indices/dirty/base`, '')
let removed: number[] = []

function must(result: number): number {
  if (result < 0) throw new Error(`a system call has failed with errno ${-result}`)
  return result
}

function openDirectory(path: string): number {
  mkdirSync(path, { recursive: true })
  return must(sys.openat(sys.AT_FDCWD, path, sys.O.PATH))
}

function directoryOf(object: number): number {
  const open = directories.get(object)
  if (open !== undefined) return open
  const { parent, name } = unopened.get(object) as Order
  const fd = must(sys.openat(directoryOf(parent), name, sys.O.PATH))
  directories.set(object, fd)
  return fd
}

/** The directory of an object's handle. */
function homeOf(object: number): number {
  const index = Math.floor(object / HANDLES_TOGETHER)
  homes[index] ??= openDirectory(`${root}/.glusterfs/00/${index}`)
  return homes[index]
}

function handleOf(object: number): string {
  return String(object).padStart(36, '0')
}

function recordKey(name: string): string {
  return `trusted.gfid2path.${name.padStart(16, '0')}`
}

function remove({ object, parent, name }: Order, flags: number): void {
  const directory = directoryOf(parent)
  removed.push(must(sys.openat(directory, name, sys.O.PATH)))
  must(sys.unlinkat(directory, name, flags))
  must(sys.unlinkat(homeOf(object), handleOf(object)))
  if (removed.length < FREED_TOGETHER) return
  sys.closeRemoved(removed)
  removed = []
}

const CHANGES: Readonly<Record<number, (order: Required<Order>) => void>> = {
  [Change.CREATE]({ object, parent, name }) {
    const directory = directoryOf(parent)
    const fd = must(sys.openat(directory, name, sys.O.CREAT | sys.O.EXCL | sys.O.WRONLY, 0o644))
    files.set(object, fd)
    must(sys.fsetxattr(fd, recordKey(name), NAME_RECORD))
    must(sys.fsetxattr(fd, 'trusted.gfid', GFID))
    must(sys.linkat(directory, name, homeOf(object), handleOf(object)))
  },
  [Change.WRITE]({ object, data }) {
    const fd = files.get(object) as number
    files.delete(object)
    must(sys.linkat(dirty, 'base', dirty, handleOf(object)))
    must(sys.pwrite(fd, data, 0))
    must(sys.fsetxattr(fd, 'trusted.glusterfs.mdata', TIMES))
    must(sys.close(fd))
    must(sys.unlinkat(dirty, handleOf(object)))
  },
  [Change.RENAME]({ parent, name, newName }) {
    const directory = directoryOf(parent)
    must(sys.renameat2(directory, name, directory, newName))
    must(sys.removexattrat(directory, newName, recordKey(name)))
    must(sys.setxattrat(directory, newName, recordKey(newName), NAME_RECORD))
  },
  [Change.MKDIR]({ object, parent, name }) {
    const directory = directoryOf(parent)
    must(sys.mkdirat(directory, name, 0o755))
    must(sys.setxattrat(directory, name, 'trusted.gfid', GFID))
    must(sys.setxattrat(directory, name, 'trusted.glusterfs.dht', LAYOUT))
    must(sys.setxattrat(directory, name, 'trusted.glusterfs.mdata', TIMES))
    must(sys.symlinkat(`../../00/00/${handleOf(parent)}/${name}`, homeOf(object), handleOf(object)))
    unopened.set(object, { parent, name })
  },
  [Change.UNLINK]: order => remove(order, 0),
  [Change.RMDIR]: order => remove(order, sys.AT_REMOVEDIR),
}

/** Reads into memory of its own and answers past Node's streams, as our transport does. */
function serve(incoming: Socket): void {
  const { _handle: handle } = incoming as unknown as { _handle: { fd: number } }
  const { fd } = handle
  const buffer = Buffer.alloc(ORDER_BYTES_MAX)
  const callback = (length: number): void => {
    const order = readOrder(buffer, length)
    values.writeUInt32LE(order.object)
    CHANGES[order.change]?.(order)
    must(sys.write(fd, DONE))
  }
  new Socket({ handle, onread: { buffer, callback } } as unknown as SocketConstructorOpts)
    .on('end', () => process.exit(0))
    .resume()
}

createServer({ pauseOnConnect: true, noDelay: true }, serve).listen(Number(port), '127.0.0.1', () =>
  process.stdout.write('ready\n'),
)
