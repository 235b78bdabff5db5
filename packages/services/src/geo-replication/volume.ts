/** GfidVolume: a volume as geo-replication reads it, by gfid, through a client graph without caches. */

import {
  type Ctx,
  Dict,
  type DirentPlus,
  EMPTY_IATT,
  entryLoc,
  Errno,
  errnoText,
  type Failure,
  type Fd,
  GEO_STATE_KEY,
  type Gfid,
  type Graph,
  type Iatt,
  type Inode,
  inodeLoc,
  isGone,
  listDirectory,
  type Loc,
  OpenFlag,
  ROOT_CTX,
  SpecialPid,
  type Subvolume,
  valueBytes,
  WHOLE_LISTING,
} from '@ashlar/core'
import { untouched } from '@ashlar/xlators'
import type { Attributes } from './protocol.ts'
import { isReplicatedName, isReplicatedXattr, isReservedGfid } from './rules.ts'

/** The pid passes `features/read-only`. The fops leave all times as they are. */
export const GEO_CTX: Ctx = { ...ROOT_CTX, pid: SpecialPid.GSYNCD, time: untouched() }

const READ_BYTES_MAX = 1024 * 1024

/** A failed fop, here or on the other side. */
export class FopError extends Error {
  override name = 'FopError'
  readonly errno: Errno

  constructor(errno: Errno, message: string) {
    super(message)
    this.errno = errno
  }
}

/** Returns the reply, or throws FopError. */
export function succeeded<R extends { ok: true }>(reply: R | Failure, activity: string): R {
  if (reply.ok) return reply
  throw new FopError(reply.errno, `cannot ${activity}: ${errnoText(reply.errno)}`)
}

/** True if WORM has rejected the change. */
export function isRetention(error: unknown): boolean {
  return error instanceof FopError && error.errno === Errno.EROFS
}

/** The xdata that requests xattrs. */
export function requesting(keys: readonly string[]): Dict | undefined {
  return keys.length === 0 ? undefined : keys.reduce((dict, key) => dict.setInt(key, 0), new Dict())
}

export interface Child {
  readonly name: string
  readonly stat: Iatt
  readonly dict: Dict | undefined
}

/** The result of a lookup. Its inode stays in the table until it is disposed. */
export class Found implements Disposable {
  readonly inode: Inode
  readonly stat: Iatt
  readonly xdata: Dict | undefined

  constructor(inode: Inode, stat: Iatt, xdata: Dict | undefined) {
    this.inode = inode.table.ref(inode)
    this.stat = stat
    this.xdata = xdata
  }

  get gfid(): Gfid {
    return this.stat.gfid
  }

  get loc(): Loc {
    return inodeLoc(this.inode)
  }

  /** The loc of an entry of this directory. Without `object`, of one that is to be created. */
  entry(name: string, object?: Found): Loc {
    return entryLoc(this.inode, name, object?.inode ?? this.inode.table.create())
  }

  [Symbol.dispose](): void {
    this.inode.table.unref(this.inode)
  }
}

/** Every method throws FopError. */
export class GfidVolume {
  readonly graph: Graph
  readonly top: Subvolume

  /** `top` can be a lower translator, for a view without the layers above it. */
  constructor(graph: Graph, top = graph.top) {
    this.graph = graph
    this.top = top
  }

  async find(gfid: Gfid, xdata?: Dict): Promise<Found | undefined> {
    const { inodes } = this.graph
    using inode = inodes.ref(inodes.link(inodes.create(), { gfid, type: 0 }))
    return await this.#lookup(inodeLoc(inode), xdata)
  }

  async exists(gfid: Gfid): Promise<boolean> {
    using found = await this.find(gfid)
    return found !== undefined
  }

  async child(directory: Found, name: string, xdata?: Dict): Promise<Found | undefined> {
    const found = await this.#lookup(directory.entry(name), xdata)
    if (found === undefined) this.graph.inodes.unlink(directory.inode, name)
    return found
  }

  /** Adds the object of a reply to the inode table. */
  remember(loc: Loc, { stat, xdata }: { stat: Iatt; xdata?: Dict | undefined }): Found {
    const { inodes } = this.graph
    const inode = inodes.link(loc.inode, stat, loc.parent, loc.name)
    if (inode.nlookup === 0) inodes.lookup(inode)
    return new Found(inode, stat, xdata)
  }

  /**
   * Yields the replicated entries with their attributes and the xattrs `keys`. An entry can appear
   * more than once. One whose lookup fails goes to `failed`, and the listing continues.
   */
  async *list(
    directory: Found,
    failed: (name: string, error: FopError) => void,
    keys: readonly string[] = [],
  ): AsyncGenerator<Child[], void> {
    const pages = listDirectory({
      self: this.graph,
      child: this.top,
      ctx: GEO_CTX,
      loc: directory.loc,
      plus: true,
      xdata: (requesting(keys) ?? new Dict()).setInt(WHOLE_LISTING, 1),
    })
    const complete = async ({
      name,
      stat = EMPTY_IATT,
      dict,
    }: Partial<DirentPlus> & { name: string }): Promise<Child> => {
      try {
        using found = stat.isEmpty ? await this.child(directory, name, requesting(keys)) : undefined
        return { name, stat: found?.stat ?? stat, dict: found?.xdata ?? dict }
      } catch (error) {
        if (!(error instanceof FopError) || error.errno === Errno.ENOTCONN) throw error
        failed(name, error)
        return { name, stat, dict }
      }
    }
    for await (const page of pages) {
      if ('ok' in page) return void succeeded(page, 'list the directory')
      const named = page.filter(({ name }) => isReplicatedName(directory.gfid, name))
      const entries = await Promise.all(named.map(complete))
      yield entries.filter(({ stat }) => !stat.isEmpty && !isReservedGfid(stat.gfid))
    }
  }

  /** The replicated ones, sorted by name. */
  async xattrs({ loc }: Found): Promise<Attributes['xattrs']> {
    const reply = await this.top.getxattr(GEO_CTX, { loc, name: '' })
    if (!reply.ok && reply.errno === Errno.ENODATA) return []
    return [...succeeded(reply, 'read the xattrs').dict]
      .filter(([name]) => isReplicatedXattr(name))
      .map(([name, value]) => ({ name, value: valueBytes(value) ?? Buffer.alloc(0) }))
      .sort((one, other) => (one.name < other.name ? -1 : 1))
  }

  /** The state that a worker has committed to this volume. Empty if there is none. */
  async storedState({ loc }: Found): Promise<Buffer> {
    const reply = await this.top.getxattr(GEO_CTX, { loc, name: GEO_STATE_KEY })
    if (!reply.ok && reply.errno === Errno.ENODATA) return Buffer.alloc(0)
    return succeeded(reply, 'read the progress').dict.getBytes(GEO_STATE_KEY) ?? Buffer.alloc(0)
  }

  /** Does nothing if the directory no longer exists. */
  async syncDirectory(gfid: Gfid): Promise<void> {
    const { graph, top } = this
    using directory = await this.find(gfid)
    if (directory === undefined) return
    using fd = graph.openFd(directory.inode, { flags: OpenFlag.DIRECTORY, pid: GEO_CTX.pid })
    succeeded(await top.opendir(GEO_CTX, { loc: directory.loc, fd }), 'open a directory')
    succeeded(await top.fsyncdir(GEO_CTX, { fd: fd.bind(), datasync: false }), 'sync a directory')
  }

  async withFd<T>({ inode }: Found, flags: number, work: (fd: Fd) => Promise<T>): Promise<T> {
    using fd = this.graph.anonymousFd(inode, flags)
    return await work(fd)
  }

  /** Returns less than `length` only at the end of the file. */
  read(file: Found, offset: number, length: number): Promise<Buffer> {
    return this.withFd(file, OpenFlag.RDONLY, async fd => {
      const parts: Buffer[] = []
      for (let done = 0; done < length;) {
        const size = Math.min(length - done, READ_BYTES_MAX)
        const reply = await this.top.readv(GEO_CTX, { fd, size, offset: offset + done, flags: 0 })
        const { data, eof } = succeeded(reply, 'read the file')
        parts.push(data)
        done += data.length
        if (eof || data.length === 0) break
      }
      return parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts)
    })
  }

  async #lookup(loc: Loc, xdata?: Dict): Promise<Found | undefined> {
    const reply = await this.top.lookup(GEO_CTX, { loc, xdata })
    return !reply.ok && isGone(reply) ? undefined : this.remember(loc, succeeded(reply, 'look up'))
  }
}
