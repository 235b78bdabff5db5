/**
 * Ledger: what the kernel knows of a mount with `recover`, in memory that the holder keeps.
 *
 * Invariant: whatever a reply tells the kernel is in the ledger first. Only the pages in use take memory.
 * The installed version restarts a mount, so every later release must read this layout.
 */

import type { Gfid } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { directoryKeyOf, isWritable, type OpenFile, pendingError } from '../files.ts'
import { Request } from '../request.ts'
import type { Session } from '../session.ts'
import { MountError } from '../../mount.ts'
import { ROOT_NODEID } from '../../protocol/constants.ts'
import { NameLog } from './name-log.ts'
import { NodeMark, type SavedFile, type SavedMount, type SavedNode } from './saved-mount.ts'
import { Slots } from './slots.ts'

const FORMAT = 1
const NODES_MAX = 4_000_000
const FILES_MAX = 1_000_000
const REQUESTS_MAX = 100_000
const NAMES_BYTES = 32 * 1024 * 1024
/** Resent requests are counted in this many cells, by their ids. */
const RESENT_CELLS = 251

/** Indices of the header's doubles. */
const Header = {
  FORMAT: 0,
  MINOR: 1,
  FLAGS: 2,
  FLAGS2: 3,
  VIRTUAL_NODES: 4,
  VIRTUAL_HANDLE: 5,
  RESENT: 8,
} as const
const NodeAt = { LOOKUPS: 8, MODE: 16, UID: 20, GID: 24, MARKS: 28, GFID: 32, END: 48 } as const
const FileAt = {
  NODEID: 8,
  FLAGS: 16,
  PID: 20,
  UID: 24,
  GID: 28,
  MARKS: 32,
  DIRECTORY: 36,
  END: 40,
} as const
/** A request that changes nothing fits, with a name of 255 bytes. */
const RequestAt = { MESSAGE: 8, END: 320 } as const
const FileMark = { UNFLUSHED: 1, HOLDS_LOCKS: 2, DAMAGED: 4, LOST: 8, OLD_OFFSET: 16 } as const

const NODES_START = 4096
const FILES_START = NODES_START + Slots.bytesFor(NODES_MAX, NodeAt.END)
const REQUESTS_START = FILES_START + Slots.bytesFor(FILES_MAX, FileAt.END)
const NAMES_START = REQUESTS_START + Slots.bytesFor(REQUESTS_MAX, RequestAt.END)
const BYTES = NAMES_START + NAMES_BYTES

export class Ledger {
  readonly fd: number
  readonly names: NameLog
  readonly #header: Float64Array
  readonly #nodes: Slots
  readonly #files: Slots
  readonly #requests: Slots

  /** Throws MountError. */
  static create(): Ledger {
    const fd = sys.memfdCreate('ashlar-ledger')
    const result = fd < 0 ? fd : sys.ftruncate(fd, BYTES)
    if (result < 0) throw new MountError('cannot create the memory for recover', -result)
    return new Ledger(fd)
  }

  /** No other process may write to it any more. Throws MountError. */
  constructor(fd: number) {
    const memory = sys.mapShared(fd, BYTES)
    if (typeof memory === 'number')
      throw new MountError('cannot map the memory for recover', -memory)
    this.fd = fd
    this.#header = new Float64Array(memory.buffer, 0, NODES_START / 8)
    if (this.#get(Header.FORMAT) > FORMAT)
      throw new MountError('a later version has made the mount')
    this.#nodes = new Slots(memory.subarray(NODES_START, FILES_START), NodeAt.END)
    this.#files = new Slots(memory.subarray(FILES_START, REQUESTS_START), FileAt.END)
    this.#requests = new Slots(memory.subarray(REQUESTS_START, NAMES_START), RequestAt.END)
    this.names = new NameLog(memory.subarray(NAMES_START), () => process.hrtime()[0])
  }

  putSession({ minor, flags, flags2 }: Session): void {
    this.#header.set([FORMAT, minor, flags, flags2], Header.FORMAT)
  }

  /** Virtual nodes are stale after a crash, but their ids and handles must not be reused. */
  putVirtual(nodes: number, nextHandle: number): void {
    this.#header[Header.VIRTUAL_NODES] = nodes
    this.#header[Header.VIRTUAL_HANDLE] = nextHandle
  }

  putNode(node: SavedNode): void {
    this.#nodes.put(node.id, node, writeNode)
  }

  dropNode(id: number): void {
    this.#nodes.drop(id)
  }

  putFile(file: OpenFile): void {
    this.#files.put(file.handle, file, writeFile)
  }

  dropFile(handle: number): void {
    this.#files.drop(handle)
  }

  /** Requests are recorded only if the kernel cannot resend them. */
  putRequest(request: Request): void {
    this.#requests.put(request.unique, request, writeRequest)
  }

  dropRequest(unique: number): void {
    this.#requests.drop(unique)
  }

  /** The highest id of a recorded request. */
  get lastRequest(): number {
    return this.#requests.lastId
  }

  /** The unfinished requests. Long ones are cut off. */
  requests(): Request[] {
    return this.#requests.map((view, at) => {
      const message = Buffer.from(messageAt(view, at))
      return new Request(message, message.length, 0, true)
    })
  }

  /** Returns how often the request has been resent, or less if another one has taken its cell. */
  countResend(unique: number): number {
    const at = Header.RESENT + 2 * (Math.abs(unique) % RESENT_CELLS)
    const count = this.#get(at) === unique ? this.#get(at + 1) + 1 : 1
    this.#header.set([unique, count], at)
    return count
  }

  /**
   * The mount after a crash, which has lost all unflushed writes and all locks. A program may write through
   * one descriptor and sync or lock through another, so every writer of such a file is damaged.
   * Throws MountError.
   */
  afterCrash(): SavedMount {
    if (!this.#nodes.complete || !this.#files.complete)
      throw new MountError(`the mount had more than ${NODES_MAX} inodes or ${FILES_MAX} open files`)
    if (!this.#requests.complete)
      throw new MountError(`more than ${REQUESTS_MAX} calls were running`)
    const records = this.#files.map(readFile)
    const nodesWith = (mark: number): Set<number> =>
      new Set(records.filter(({ marks }) => (marks & mark) !== 0).map(({ nodeid }) => nodeid))
    const unflushed = nodesWith(FileMark.UNFLUSHED)
    const losses = FileMark.UNFLUSHED | FileMark.HOLDS_LOCKS
    const affected = nodesWith(losses)
    // The successor records the files in this order, and may die too: the evidence is overwritten last.
    records.sort((a, b) => (a.marks & losses) - (b.marks & losses))
    return {
      session: {
        minor: this.#get(Header.MINOR),
        flags: this.#get(Header.FLAGS),
        flags2: this.#get(Header.FLAGS2),
      },
      nodes: this.#nodes
        .map(readNode)
        .map(node =>
          unflushed.has(node.id) ? { ...node, marks: node.marks | NodeMark.LOST_WRITES } : node,
        ),
      nextNodeid: Math.max(this.#nodes.lastId, ROOT_NODEID) + 1,
      files: records.map(({ marks, ...file }) => ({
        ...file,
        reopenState: (marks & (FileMark.HOLDS_LOCKS | FileMark.LOST)) === 0 ? 'open' : 'lost',
        damaged:
          (marks & (losses | FileMark.DAMAGED)) !== 0 ||
          (isWritable(file) && affected.has(file.nodeid)),
        locks: [],
        listedOn: (marks & FileMark.OLD_OFFSET) === 0 ? undefined : [],
      })),
      nextHandle: this.#files.lastId + 1,
      names: this.names.read(),
      removedDirectories: [],
      virtual: {
        paths: Array.from({ length: this.#get(Header.VIRTUAL_NODES) }, () => ''),
        contents: [],
        nextHandle: this.#get(Header.VIRTUAL_HANDLE) + 1,
      },
      requests: [],
    }
  }

  #get(index: number): number {
    return this.#header[index] as number
  }
}

function messageAt(view: DataView, at: number): Uint8Array {
  return new Uint8Array(
    view.buffer,
    view.byteOffset + at + RequestAt.MESSAGE,
    RequestAt.END - RequestAt.MESSAGE,
  )
}

function writeRequest(view: DataView, at: number, { buffer, end }: Request): void {
  buffer.copy(messageAt(view, at), 0, 0, end)
}

function writeNode(view: DataView, at: number, node: SavedNode): void {
  view.setFloat64(at + NodeAt.LOOKUPS, node.lookups, true)
  view.setUint32(at + NodeAt.MODE, node.mode, true)
  view.setUint32(at + NodeAt.UID, node.uid, true)
  view.setUint32(at + NodeAt.GID, node.gid, true)
  view.setUint32(at + NodeAt.MARKS, node.marks, true)
  for (let i = 0; i < node.gfid.length; i++)
    view.setUint8(at + NodeAt.GFID + i, node.gfid.charCodeAt(i))
}

function readNode(view: DataView, at: number, id: number): SavedNode {
  const record = Buffer.from(view.buffer, view.byteOffset + at, NodeAt.END)
  return {
    id,
    gfid: record.toString('latin1', NodeAt.GFID) as Gfid,
    lookups: record.readDoubleLE(NodeAt.LOOKUPS),
    mode: record.readUInt32LE(NodeAt.MODE),
    uid: record.readUInt32LE(NodeAt.UID),
    gid: record.readUInt32LE(NodeAt.GID),
    marks: record.readUInt32LE(NodeAt.MARKS),
  }
}

function writeFile(view: DataView, at: number, file: OpenFile): void {
  const lost = file.reopenState === 'lost'
  const marks =
    (file.acknowledged > file.flushed || pendingError(file) !== undefined
      ? FileMark.UNFLUSHED
      : 0) |
    (file.locks.size > 0 && !lost ? FileMark.HOLDS_LOCKS : 0) |
    (file.damaged ? FileMark.DAMAGED : 0) |
    (file.listedOn === undefined ? 0 : FileMark.OLD_OFFSET) |
    (lost ? FileMark.LOST : 0)
  view.setFloat64(at + FileAt.NODEID, file.node.id, true)
  view.setUint32(at + FileAt.FLAGS, file.fd.flags, true)
  view.setInt32(at + FileAt.PID, file.opener.pid, true)
  view.setUint32(at + FileAt.UID, file.opener.uid, true)
  view.setUint32(at + FileAt.GID, file.opener.gid, true)
  view.setUint32(at + FileAt.DIRECTORY, directoryKeyOf(file), true)
  view.setUint32(at + FileAt.MARKS, marks, true)
}

type FileRecord = Pick<SavedFile, 'handle' | 'nodeid' | 'flags' | 'opener' | 'directoryKey'> & {
  readonly marks: number
}

function readFile(view: DataView, at: number, handle: number): FileRecord {
  return {
    handle,
    nodeid: view.getFloat64(at + FileAt.NODEID, true),
    flags: view.getUint32(at + FileAt.FLAGS, true),
    opener: {
      pid: view.getInt32(at + FileAt.PID, true),
      uid: view.getUint32(at + FileAt.UID, true),
      gid: view.getUint32(at + FileAt.GID, true),
      groups: [],
    },
    directoryKey: view.getUint32(at + FileAt.DIRECTORY, true),
    marks: view.getUint32(at + FileAt.MARKS, true),
  }
}
