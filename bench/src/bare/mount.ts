/**
 * A bare mount, `node mount.js MOUNTPOINT PORT...`: it keeps all names in memory, passes each change on to all bricks,
 * and answers the kernel when they have made it. For one program that makes one call after the other, writes each file
 * once, and renames within a directory.
 */

import { once } from 'node:events'
import { connect } from 'node:net'
import { Errno, Iatt, S_IFDIR, S_IFREG, silentLog, systemClock } from '@ashlar/core'
import { layouts, Linger, mountFuse, protocol, Request } from '@ashlar/fuse'
import * as sys from '@ashlar/sys'
import { Change, type Order, ORDER_BYTES_MAX, writeOrder } from './order.ts'

const { Init, Opcode, OUT_HEADER_BYTES } = protocol
/** `struct fuse_dirent` before its name (linux/fuse.h). */
const DIRENT_BYTES = 24
/** Seconds for which the kernel believes names and attributes, as with the other mounts. */
const VALID = { entryValid: 1, attrValid: 1, entryValidNsec: 0, attrValidNsec: 0 }

interface Node {
  readonly id: number
  readonly stat: Iatt
  readonly entries: Map<string, Node>
  /** Of a directory that is read: its names when it was opened. */
  listed: readonly string[]
  /** Of a file: what waits for its close, as behind write-behind. */
  written: Buffer | undefined
}

const [mountpoint, ...ports] = process.argv.slice(2) as [string, ...string[]]
const nodes = new Map<number, Node>()
const message = Buffer.alloc(ORDER_BYTES_MAX)
let unanswered = 0
let whenAnswered = (): void => {}

function newNode(mode: number): Node {
  const id = nodes.size + 1
  const stat = Object.assign(new Iatt(), { ino: BigInt(id), mode, nlink: 1 })
  const node = { id, stat, entries: new Map(), listed: [], written: undefined }
  nodes.set(id, node)
  return node
}

/** Gives the descriptor of the connection. */
async function reach(port: string): Promise<number> {
  const callback = (): boolean => {
    unanswered -= 1
    if (unanswered === 0) whenAnswered()
    return true
  }
  const onread = { buffer: Buffer.alloc(1), callback }
  const socket = connect({ host: '127.0.0.1', port: Number(port), noDelay: true, onread })
  socket.on('end', () => process.exit(1))
  await once(socket, 'connect')
  return (socket as unknown as { _handle: { fd: number } })._handle.fd
}

newNode(S_IFDIR | 0o755)
const bricks = await Promise.all(ports.map(reach))
const device = await mountFuse({ source: 'bare', mountpoint, log: silentLog })
const { scratch } = device
const linger = new Linger(systemClock, () => device.poll())

/** Has all bricks do it; the reply, of `length` bytes, is written by then. */
function change(request: Request, order: Order, reply: () => number = () => 0): void {
  const length = writeOrder(order, message)
  unanswered = bricks.length
  whenAnswered = () => {
    device.reply(request.unique, reply())
    queueMicrotask(wait)
  }
  for (const fd of bricks) sys.write(fd, message, length)
}

function wait(): void {
  if (unanswered === 0) linger.wait()
}

function writeEntry({ id, stat }: Node): number {
  const entry = { nodeid: id, generation: 0, attr: stat, ...VALID }
  layouts.ENTRY_OUT.encode(scratch, OUT_HEADER_BYTES, entry)
  return layouts.ENTRY_OUT.size
}

/** An open file or directory needs no number. Gives the length of the reply, of which `before` bytes are there. */
function writeOpened(before = 0): number {
  const opened = { fh: 0, openFlags: 0, backingId: 0 }
  layouts.OPEN_OUT.encode(scratch, OUT_HEADER_BYTES + before, opened)
  return before + layouts.OPEN_OUT.size
}

function make(request: Request, directory: Node, kind: number): void {
  const name = request.name()
  const node = newNode(kind === Change.MKDIR ? S_IFDIR | 0o755 : S_IFREG | 0o644)
  directory.entries.set(name, node)
  change(request, { change: kind, object: node.id, parent: directory.id, name }, () =>
    kind === Change.MKDIR ? writeEntry(node) : writeOpened(writeEntry(node)),
  )
}

function remove(request: Request, directory: Node, kind: number): void {
  const name = request.name()
  const { id, entries } = directory.entries.get(name) as Node
  if (entries.size > 0) return device.replyError(request.unique, Errno.ENOTEMPTY)
  directory.entries.delete(name)
  change(request, { change: kind, object: id, parent: directory.id, name })
}

function rename(request: Request, { id, entries }: Node): void {
  if (request.take(layouts.RENAME_IN).newdir !== id)
    return device.replyError(request.unique, Errno.EXDEV)
  const name = request.name()
  const newName = request.name()
  const node = entries.get(name) as Node
  entries.delete(name)
  entries.set(newName, node)
  change(request, { change: Change.RENAME, object: node.id, parent: id, name, newName })
}

/** One name for each request: nothing that is timed lists a directory. */
function list(request: Request, { listed }: Node): number {
  const { offset } = request.take(layouts.READ_IN)
  const name = listed[offset]
  if (name === undefined) return 0
  const dirent = scratch.subarray(OUT_HEADER_BYTES).fill(0)
  dirent.writeUInt32LE(1, 0)
  dirent.writeUInt32LE(offset + 1, 8)
  dirent.writeUInt32LE(name.length, 16)
  dirent.write(name, DIRENT_BYTES)
  return DIRENT_BYTES + Math.ceil(name.length / 8) * 8
}

function initialise(): number {
  const { INIT_OUT } = layouts
  INIT_OUT.encode(scratch, OUT_HEADER_BYTES, {
    ...INIT_OUT.decode(Buffer.alloc(INIT_OUT.size), 0),
    major: protocol.FUSE_MAJOR,
    minor: protocol.FUSE_MINOR,
    flags: Init.BIG_WRITES | Init.HANDLE_KILLPRIV_V2,
  })
  return INIT_OUT.size
}

/** Answers what no brick is needed for; `length` bytes of the reply are written. */
function answer({ unique }: Request, length = 0): void {
  device.reply(unique, length)
}

const HANDLERS: Readonly<Record<number, (request: Request, node: Node) => void>> = {
  [Opcode.INIT]: request => answer(request, initialise()),
  [Opcode.LOOKUP](request, { entries }) {
    const found = entries.get(request.name())
    if (found === undefined) device.replyError(request.unique, Errno.ENOENT)
    else answer(request, writeEntry(found))
  },
  [Opcode.GETATTR](request, { stat }) {
    layouts.ATTR_OUT.encode(scratch, OUT_HEADER_BYTES, { attr: stat, ...VALID })
    answer(request, layouts.ATTR_OUT.size)
  },
  [Opcode.CREATE](request, directory) {
    request.take(layouts.CREATE_IN)
    make(request, directory, Change.CREATE)
  },
  [Opcode.MKDIR](request, directory) {
    request.take(layouts.MKDIR_IN)
    make(request, directory, Change.MKDIR)
  },
  [Opcode.WRITE](request, file) {
    const { size } = request.take(layouts.WRITE_IN)
    file.written = request.bytes(size)
    layouts.WRITE_OUT.encode(scratch, OUT_HEADER_BYTES, { size })
    answer(request, layouts.WRITE_OUT.size)
  },
  [Opcode.FLUSH](request, file) {
    const data = file.written ?? Buffer.alloc(0)
    file.written = undefined
    change(request, { change: Change.WRITE, object: file.id, parent: 0, name: '', data })
  },
  [Opcode.RENAME]: rename,
  [Opcode.UNLINK]: (request, directory) => remove(request, directory, Change.UNLINK),
  [Opcode.RMDIR]: (request, directory) => remove(request, directory, Change.RMDIR),
  [Opcode.OPENDIR](request, directory) {
    directory.listed = [...directory.entries.keys()]
    answer(request, writeOpened())
  },
  [Opcode.READDIR]: (request, directory) => answer(request, list(request, directory)),
  [Opcode.RELEASE]: request => answer(request),
  [Opcode.RELEASEDIR]: request => answer(request),
  [Opcode.FORGET]: () => {},
  [Opcode.BATCH_FORGET]: () => {},
}

device.listen((buffer, length) => {
  const request = new Request(buffer, length)
  const handler = HANDLERS[request.opcode]
  if (handler === undefined) device.replyError(request.unique, Errno.ENOSYS)
  else handler(request, nodes.get(request.nodeid) as Node)
  queueMicrotask(wait)
})
process.stdout.write('ready\n')
await device.closed
process.exit(0)
