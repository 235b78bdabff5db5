/** SnapshotReader: serves the brick's snapshots to the servers that heal theirs. */

import {
  decodeName,
  Dict,
  Errno,
  failure,
  type FopArgs,
  type Gfid,
  gfidText,
  haltOnAssertion,
  isBrickEntry,
  NULL_GFID,
  type Range,
  type Reply,
} from '@ashlar/core'
import { AFR_PREFIX, SNAPSHOT_DATA_KEY, type SnapshotRead, snapshotReadCall } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { closing } from '../../closing.ts'
import { readSigning, type Signing } from '../bitrot/format.ts'
import {
  checksumOf,
  directoryFd,
  fdPath,
  gfidFrom,
  isSymlink,
  locate,
  type Located,
  must,
  openFile,
  pagesOf,
  statOf,
  withAccess,
} from '../disk.ts'
import { readAttributes } from '../mirror/attributes.ts'
import type { Attributes, EntryObject } from '../mirror/commands.ts'
import { CHUNK_BYTES } from '../mirror/object-copy.ts'
import { type Brick, isRegular } from '../posix/brick.ts'
import { GFID_KEY } from '../posix/handles.ts'
import { openTree } from '../posix/setup.ts'
import type { Tree } from '../posix/tree.ts'
import { requireSnapshot } from '../snapshot/layout.ts'
import { reservationsOf } from '../snapshot/reservations.ts'
import { UNDO_LOG_DIRECTORY, UNDO_LOG_NAME } from '../undo-log/medium.ts'
import { fragmentStateOf } from './freshness.ts'
import { type InFlight, type LoggedFiles, readInFlight, readLogPage } from './in-flight.ts'

const PAGE_ENTRIES = 128
const TARGET_BYTES_MAX = 4096
/** Listings that are cached between their pages: one for each brick of the set that is rebuilt. */
const LISTINGS_MAX = 4

export interface Description extends Attributes, Pick<Signing, 'signed'> {
  readonly size: number
  readonly hasUndoLog: boolean
  /** Of a dirty fragment in a tree with an undo log. */
  readonly inFlight?: InFlight
  /** `Custody.timesLostAt` of the brick that has the snapshot. */
  readonly timesLostAt?: number
  /** The ranges that `fallocate` has reserved. */
  readonly reserved?: readonly Range[]
}

export interface ListedEntry {
  readonly name: string
  readonly object: EntryObject
}

export interface ReadResults {
  /** Null if the snapshot lacks the object on this brick. */
  describe: Description | null
  list: { readonly entries: readonly ListedEntry[]; readonly next: number | null }
  /** `holeEnd` is past the offset if the chunk has no data. Otherwise the reply has it, unless the caller does. */
  read: { readonly holeEnd: number }
  /** The reply has the page. */
  log: true
  absolve: true
}

export class SnapshotReader {
  readonly #brick: Brick
  readonly #listings = new Map<string, string[]>()
  readonly #logged: LoggedFiles = new Map()

  constructor(brick: Brick) {
    this.#brick = brick
  }

  async ipc({ xdata }: FopArgs['ipc']): Promise<Reply<'ipc'>> {
    const request = snapshotReadCall.requestIn(xdata)
    if (request === undefined) return failure(Errno.EINVAL)
    try {
      await this.#brick.throttle.turn(request.action === 'read' ? CHUNK_BYTES : 0)
      using tree = openTree(requireSnapshot(this.#brick.root, request.snapshot))
      const reply = new Dict()
      return snapshotReadCall.reply({ value: await this.#run(tree, request, reply) }, reply)
    } catch (error) {
      haltOnAssertion(this.#brick.self.env, error)
      return snapshotReadCall.reply({ error: (error as Error).message })
    }
  }

  async #run(
    tree: Tree,
    request: SnapshotRead,
    reply: Dict,
  ): Promise<ReadResults[keyof ReadResults]> {
    const gfid = gfidFrom(request.gfid)
    const object = locate(tree, gfid)
    if (request.action === 'describe')
      return object === undefined ? null : this.#describe(tree, gfid, object)
    if (object === undefined) throw new Error('the snapshot lacks the object')
    if (request.action === 'list') return this.#list(tree, gfid, request.offset ?? 0)
    if (request.action === 'read') return read(tree, object, request, reply)
    if (request.action === 'log') {
      const page = await readLogPage(this.#brick.self.env, tree, gfid, request.offset ?? 0)
      reply.setBytes(SNAPSHOT_DATA_KEY, page)
      return true
    }
    const removed = tree.xattrs.remove(object.path, `${AFR_PREFIX}${request.brick}`)
    if (removed !== -Errno.ENODATA) must(removed, 'clear a changelog')
    return true
  }

  async #describe(tree: Tree, gfid: Gfid, object: Located): Promise<Description> {
    const description = {
      timesLostAt: this.#brick.custody.timesLostAt,
      ...describe(tree, object),
      reserved: await reservationsOf(tree, gfid, this.#brick.self.env.log),
    }
    if (!isRegular(object.stat.mode) || !mayBeInFlight(description)) return description
    return {
      ...description,
      inFlight: await readInFlight(this.#brick.self.env, tree, gfid, this.#logged),
    }
  }

  async #list(tree: Tree, gfid: Gfid, first: number): Promise<ReadResults['list']> {
    const fd = directoryFd(tree, gfid)
    if (fd === undefined) throw new Error('the object is not a directory')
    const key = tree.root + gfid
    let names = this.#listings.get(key)
    if (names === undefined) {
      names = []
      for (const page of pagesOf(tree, fdPath(fd))) {
        names.push(...page.filter(name => !isBrickEntry(gfid, name)))
        await sys.nextTurn()
      }
      names.sort()
    }
    const next = first + PAGE_ENTRIES
    this.#listings.delete(key)
    if (this.#listings.size === LISTINGS_MAX) this.#listings.clear()
    if (next < names.length) this.#listings.set(key, names)
    const page = names.slice(first, next)
    const entries = withAccess(tree, fdPath(fd), () =>
      page.flatMap(name => entryOf(tree, fd, name) ?? []),
    )
    return { entries, next: next < names.length ? next : null }
  }
}

export function mayBeInFlight(file: Description): boolean {
  return file.hasUndoLog && fragmentStateOf(file).dirty[0] !== 0
}

export function describe(tree: Tree, object: Located): Description {
  return {
    ...readAttributes(tree, object),
    size: object.stat.size,
    signed: readSigning(tree.xattrs, object.path).signed,
    hasUndoLog: sys.existsSync(`${tree.root}/${UNDO_LOG_DIRECTORY}/${UNDO_LOG_NAME}`),
  }
}

/** Undefined for a file without a gfid, which no client of the snapshot can open. */
export function entryOf(tree: Tree, fd: number, name: string): ListedEntry | undefined {
  const stat = statOf(fd, name)
  if (stat === undefined) throw new Error('the snapshot is being deleted')
  const gfid = tree.storedGfid({ directoryFd: fd, name })
  if (gfid === NULL_GFID) {
    const stored = tree.xattrs.get({ directoryFd: fd, name }, GFID_KEY)
    if (stored !== -Errno.ENODATA) must(stored, `read the gfid of ${name}`)
    return undefined
  }
  let target = ''
  if (isSymlink(stat.mode)) {
    const bytes = Buffer.alloc(TARGET_BYTES_MAX)
    target = decodeName(bytes, 0, must(sys.readlinkat(fd, name, bytes), `read the link ${name}`))
  }
  return { name, object: { gfid: gfidText(gfid), mode: stat.mode, rdev: stat.rdev, target } }
}

async function read(
  tree: Tree,
  { path, stat }: Located,
  { offset = 0, unless }: SnapshotRead,
  reply: Dict,
): Promise<ReadResults['read']> {
  if (!isRegular(stat.mode)) throw new Error('the object is not a regular file')
  const fd = openFile(tree, path, sys.O.RDONLY)
  using _fd = closing(fd)
  const next = sys.lseek(fd, offset, sys.SEEK_DATA)
  const holeEnd =
    next === -Errno.ENXIO ? stat.size : next - (must<number>(next, 'seek') % CHUNK_BYTES)
  if (holeEnd > offset) return { holeEnd }
  const buffer = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, stat.size))
  const data = buffer.subarray(0, must(await sys.preadFully(fd, buffer, offset), 'read the file'))
  if (unless === undefined || checksumOf(data) !== unless) reply.setBytes(SNAPSHOT_DATA_KEY, data)
  return { holeEnd: offset }
}
