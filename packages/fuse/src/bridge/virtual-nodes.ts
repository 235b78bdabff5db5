/**
 * The read-only directories `/.meta` and `/.gfid`, which the mount serves without the bricks. Their
 * node ids lie above those of real files, so that a request for a real file costs one comparison.
 * They are hidden from listings, and a real entry of the same name takes precedence.
 */

import {
  direntType,
  Errno,
  failure,
  Iatt,
  inodeLoc,
  OpenFlag,
  parseGfid,
  S_IFDIR,
  S_IFREG,
} from '@ashlar/core'
import { Fopen, Opcode, OUT_HEADER_BYTES } from '../protocol/constants.ts'
import {
  ATTR_OUT,
  ENTRY_OUT,
  OPEN_IN,
  OPEN_OUT,
  READ_IN,
  READDIR_IN,
  RELEASE_IN,
} from '../protocol/table.ts'
import type { SavedVirtualNodes } from './succession/saved-mount.ts'
import { DIRENT_BYTES, padded } from './dirent-layout.ts'
import { metaEntry, type MetaEntry } from './meta-tree.ts'
import type { Request } from './request.ts'
import type { BridgeState } from './state.ts'

export const FIRST_VIRTUAL_NODEID = 2 ** 52

const META = '.meta'
const GFIDS = '.gfid'
/** The operations that need no node, or that the kernel sends for every kind of node. */
const ORDINARY: ReadonlySet<number> = new Set([
  Opcode.FORGET,
  Opcode.ACCESS,
  Opcode.STATFS,
  Opcode.POLL,
  Opcode.IOCTL,
  Opcode.STATX,
])
const NO_TIMEOUT = { attrValid: 0, attrValidNsec: 0 }

export class VirtualNodes {
  readonly #state: BridgeState
  /** By node id, from the first. The graph's translators bound their number. */
  #paths: string[] = []
  /** The content of each open file as it was when it was opened. */
  readonly #contents = new Map<number, Buffer>()
  #nextHandle = 1

  constructor(state: BridgeState) {
    this.#state = state
  }

  save(): SavedVirtualNodes {
    const contents = [...this.#contents].map(([fh, text]) => [fh, text.toString()] as const)
    return { paths: this.#paths, contents, nextHandle: this.#nextHandle }
  }

  restore({ paths, contents, nextHandle }: SavedVirtualNodes): void {
    this.#paths = [...paths]
    for (const [fh, text] of contents) this.#contents.set(fh, Buffer.from(text))
    this.#nextHandle = nextHandle
  }

  #record(): void {
    this.#state.nodes.ledger?.putVirtual(this.#paths.length, this.#nextHandle)
  }

  /** Replies to the lookup of a name that the volume's root lacks. False if it is not virtual. */
  lookupInRoot(request: Request, name: string): boolean {
    if (name !== META && !(name === GFIDS && this.#state.options.auxGfidMount)) return false
    this.#entryReply(request, name)
    return true
  }

  serves(request: Request): boolean {
    return !ORDINARY.has(request.opcode)
  }

  async handle(request: Request): Promise<void> {
    const state = this.#state
    const path = this.#paths[request.nodeid - FIRST_VIRTUAL_NODEID] ?? ''
    const entry = this.#find(path)
    const fail = (errno: Errno): void => state.fail(request, failure(errno))
    switch (request.opcode) {
      case Opcode.RELEASE:
        this.#contents.delete(request.take(RELEASE_IN).fh)
        return state.ok(request)
      case Opcode.RELEASEDIR:
      case Opcode.FLUSH:
        return state.ok(request)
      case Opcode.READ:
        return this.#read(request)
      case Opcode.GETXATTR:
        return fail(Errno.ENODATA)
      case Opcode.LISTXATTR:
        return fail(Errno.EOPNOTSUPP)
    }
    if (entry === undefined) return fail(Errno.ESTALE)
    if (request.opcode === Opcode.GETATTR) {
      const attr = this.#attributes(request.nodeid, entry)
      ATTR_OUT.encode(state.device.scratch, OUT_HEADER_BYTES, { ...NO_TIMEOUT, attr })
      return void state.device.reply(request.unique, ATTR_OUT.size)
    }
    // A gfid bypasses the directories above its file.
    if (request.uid !== 0 && request.uid !== process.getuid?.()) return fail(Errno.EACCES)
    switch (request.opcode) {
      case Opcode.LOOKUP:
        if (path === GFIDS) return await this.#lookupGfid(request, request.name())
        return this.#entryReply(request, `${path}/${request.name()}`)
      case Opcode.OPEN:
      case Opcode.OPENDIR:
        return path === GFIDS ? fail(Errno.EOPNOTSUPP) : this.#open(request, entry)
      case Opcode.READDIR:
      case Opcode.READDIRPLUS:
        return this.#list(request, path, Array.isArray(entry) ? entry : [])
      default:
        return fail(Errno.EPERM)
    }
  }

  #find(path: string): MetaEntry | undefined {
    const [first, ...below] = path.split('/')
    if (first === GFIDS) return []
    return first === META ? metaEntry(this.#state.graph, below) : undefined
  }

  #idOf(path: string): number {
    const index = this.#paths.indexOf(path)
    return FIRST_VIRTUAL_NODEID + (index < 0 ? this.#paths.push(path) - 1 : index)
  }

  #attributes(nodeid: number, entry: MetaEntry): Iatt {
    const stat = new Iatt()
    stat.ino = BigInt(nodeid)
    stat.mode = modeOf(entry)
    stat.nlink = 1
    stat.uid = process.getuid?.() ?? 0
    stat.gid = process.getgid?.() ?? 0
    stat.atime = stat.mtime = stat.ctime = this.#state.env.clock.wall().sec
    return this.#state.shown(stat)
  }

  #entryReply(request: Request, path: string): void {
    const { device } = this.#state
    const entry = this.#find(path)
    if (entry === undefined) return device.replyError(request.unique, Errno.ENOENT)
    const nodeid = this.#idOf(path)
    this.#record()
    const attr = this.#attributes(nodeid, entry)
    const out = { ...NO_TIMEOUT, nodeid, generation: 0, entryValid: 0, entryValidNsec: 0, attr }
    ENTRY_OUT.encode(device.scratch, OUT_HEADER_BYTES, out)
    device.reply(request.unique, ENTRY_OUT.size)
  }

  async #lookupGfid(request: Request, name: string): Promise<void> {
    const state = this.#state
    const gfid = parseGfid(name)
    if (gfid === undefined || /^[0-]+$/.test(name))
      return state.fail(request, failure(Errno.ENOENT))
    const { inodes, top } = state.graph
    const loc = { ...inodeLoc(inodes.find(gfid) ?? inodes.create()), gfid }
    const reply = await top.lookup(state.callers.ctx(request), { loc })
    if (!reply.ok) {
      return state.fail(request, reply.errno === Errno.ESTALE ? failure(Errno.ENOENT) : reply)
    }
    if (!reply.stat.isDirectory) return state.entryReply(request, loc, reply.stat, false)
    const inode = state.linkInode(loc, reply.stat)
    const node = state.nodes.addAliasLookup(inode, reply.stat)
    inode.table.unref(inode)
    state.writeEntry(state.device.scratch, OUT_HEADER_BYTES, request, {
      name: '',
      node,
      stat: reply.stat,
    })
    if (!state.device.reply(request.unique, ENTRY_OUT.size)) state.nodes.forget(node.id, 1)
  }

  #open(request: Request, entry: MetaEntry): void {
    const { device } = this.#state
    const { flags } = request.take(OPEN_IN)
    if ((flags & OpenFlag.ACCMODE) !== OpenFlag.RDONLY) {
      return device.replyError(request.unique, Errno.EPERM)
    }
    const fh = this.#nextHandle++
    this.#record()
    const isFile = typeof entry === 'function'
    if (isFile) this.#contents.set(fh, Buffer.from(entry()))
    // The size is reported as 0, so reads must bypass the page cache.
    const out = { fh, openFlags: isFile ? Fopen.DIRECT_IO : 0, backingId: 0 }
    OPEN_OUT.encode(device.scratch, OUT_HEADER_BYTES, out)
    if (!device.reply(request.unique, OPEN_OUT.size)) this.#contents.delete(fh)
  }

  #read(request: Request): void {
    const { device } = this.#state
    const { fh, offset, size } = request.take(READ_IN)
    const content = this.#contents.get(fh)
    if (content === undefined) device.replyError(request.unique, Errno.EBADF)
    else device.replyBytes(request.unique, content.subarray(offset, offset + size))
  }

  /** The cookie is the position in `names`. READDIRPLUS entries carry no attributes. */
  #list(request: Request, path: string, names: readonly string[]): void {
    const { offset, size } = request.take(READDIR_IN)
    const start = request.opcode === Opcode.READDIRPLUS ? ENTRY_OUT.size : 0
    const records: Buffer[] = []
    let room = size
    for (let n = Number(offset); n >= 0 && n < names.length; n++) {
      const name = Buffer.from(names[n] as string)
      const child = `${path}/${names[n]}`
      const record = Buffer.alloc(start + padded(DIRENT_BYTES + name.length))
      room -= record.length
      if (room < 0) break
      record.writeBigUInt64LE(this.#state.shownInode(BigInt(this.#idOf(child))), start)
      record.writeBigUInt64LE(BigInt(n + 1), start + 8)
      record.writeUInt32LE(name.length, start + 16)
      record.writeUInt32LE(direntType(modeOf(this.#find(child))), start + 20)
      name.copy(record, start + DIRENT_BYTES)
      records.push(record)
    }
    this.#state.device.replyBytes(request.unique, Buffer.concat(records))
  }
}

function modeOf(entry: MetaEntry | undefined): number {
  return typeof entry === 'function' ? S_IFREG | 0o400 : S_IFDIR | 0o500
}
