/**
 * Contents: the page cache of files, listings and symbolic links. Writes go through it to the bridge. Facts: Linux
 * mm/filemap.c, and fs/fuse/file.c and readdir.c.
 */

import { Iatt, OpenFlag } from '@ashlar/core'
import { Fopen, Opcode, READ_IN, READDIR_IN, WRITE_IN, WRITE_OUT } from '@ashlar/fuse'
import type { InodeCache } from './cache.ts'
import {
  Attributes,
  type KernelFile,
  type KernelInode,
  type ListedEntry,
  type Page,
} from './inode.ts'
import { encode, listingOf } from './messages.ts'
import { errnoOf, type SystemCall } from './process.ts'

/** The bridge needs room for one entry with its attributes. */
const LISTING_BYTES_MIN = 512

export class Contents {
  readonly #cache: InodeCache
  readonly #pageBytes: number

  constructor(cache: InodeCache, pageBytes: number) {
    this.#cache = cache
    this.#pageBytes = pageBytes
  }

  /** After an error, it returns the bytes before it, if there are any. */
  async read(call: SystemCall, file: KernelFile, offset: number, size: number): Promise<Buffer> {
    const { inode } = file
    const args = { offset, size }
    const reply = await call.step({ fop: 'readv', on: file, args }, async () => {
      await this.#cache.attributes(call, inode, Attributes.SIZE, file)
      const parts: Buffer[] = []
      const end = (): number => Math.min(offset + size, inode.stat.size)
      let at = offset
      try {
        while (at < end()) {
          const { data } = await this.#uptodatePage(call, file, Math.floor(at / this.#pageBytes))
          const part = data.subarray(at % this.#pageBytes).subarray(0, Math.max(0, end() - at))
          parts.push(Buffer.from(part))
          at += part.length
        }
      } catch (error) {
        if (errnoOf(error) !== 0 && at === offset) throw error
        args.size = at - offset
      }
      // The file has shrunk during the read, so its length is no size that the file has had.
      if (at > end() && at > offset) args.size = at - offset
      return { data: Buffer.concat(parts), eof: false }
    })
    return reply.data
  }

  /** Returns the number of bytes written. Each request is a step, because it can fail alone. */
  async write(call: SystemCall, file: KernelFile, data: Buffer, position: number): Promise<number> {
    const { inode } = file
    using _ = await call.lock(inode)
    const offset = (file.flags & OpenFlag.APPEND) === 0 ? position : inode.stat.size
    let done = 0
    inode.isResizing = offset + data.length > inode.stat.size
    try {
      for (let isShort = false; done < data.length && !isShort;) {
        const reply = await this.#writePages(call, file, data.subarray(done), offset + done)
        done += reply.written
        isShort = reply.isShort
      }
    } catch (error) {
      if (errnoOf(error) !== 0 && done === 0) throw error
    } finally {
      if (done > 0) inode.stat.size = Math.max(inode.stat.size, offset + done)
      inode.isResizing = false
      this.#cache.changed(inode, Attributes.SIZE)
    }
    return done
  }

  /** getdents: the entries after `offset`, and none at the end. */
  async list(call: SystemCall, file: KernelFile, offset: bigint): Promise<readonly ListedEntry[]> {
    const { inode } = file
    using _ = await call.lock(inode, 'shared')
    if (inode.isDead) return []
    const reply = await call.step({ fop: 'readdirp', on: file, args: { offset } }, async () => {
      const isCached = (file.openFlags & Fopen.CACHE_DIR) !== 0
      const listed = await (isCached
        ? this.#listCached(call, file, offset)
        : this.#listOnBridge(call, file, offset))
      return { entries: listed.map(entry => ({ ...entry, stat: new Iatt() })), eof: false }
    })
    return reply.entries
  }

  async readlink(call: SystemCall, inode: KernelInode): Promise<string> {
    const reply = await call.step({ fop: 'readlink', on: inode }, async () => {
      if (inode.target !== undefined) return { target: inode.target }
      inode.target = String(
        await this.#cache.connection.request(call, Opcode.READLINK, inode.nodeid),
      )
      inode.invalid |= Attributes.ATIME
      return { target: inode.target }
    })
    return reply.target
  }

  async #listCached(call: SystemCall, file: KernelFile, offset: bigint): Promise<ListedEntry[]> {
    const { inode } = file
    if (offset === 0n) {
      await this.#cache.attributes(call, inode, Attributes.SIZE)
      if (inode.listing?.isComplete === true && inode.listing.version !== inode.contentVersion)
        inode.listing = undefined
      inode.listing ??= { entries: [], isComplete: false, version: inode.contentVersion }
    }
    const { listing } = inode
    const next = (listing?.entries.findIndex(each => each.offset === offset) ?? -1) + 1
    if (listing?.isComplete === true && (next > 0 || offset === 0n))
      return listing.entries.slice(next)
    const entries = await this.#listOnBridge(call, file, offset)
    if (listing?.isComplete === false && (listing.entries.at(-1)?.offset ?? 0n) === offset) {
      // An invalidation finds no page of a listing whose first reply is on its way.
      if (offset === 0n) inode.listing ??= listing
      listing.entries.push(...entries)
      listing.isComplete = entries.length === 0
    }
    return entries
  }

  async #listOnBridge(
    call: SystemCall,
    { inode: directory, fh }: KernelFile,
    offset: bigint,
  ): Promise<ListedEntry[]> {
    const { connection, version } = this.#cache
    const head = encode(READDIR_IN, {
      fh,
      offset,
      size: Math.max(LISTING_BYTES_MIN, this.#pageBytes),
    })
    const entries = listingOf(
      await connection.request(call, Opcode.READDIRPLUS, directory.nodeid, head),
    )
    for (const entry of entries)
      if (entry.nodeid !== 0)
        await this.#cache.link(call, { directory, name: entry.name }, entry, version)
    directory.invalid |= Attributes.ATIME
    return entries
  }

  /** Reads ahead in the background. If that fails, it reads the one page again, and reports that error. */
  async #uptodatePage(call: SystemCall, file: KernelFile, index: number): Promise<Page> {
    const { inode } = file
    const { connection } = this.#cache
    if (!inode.pages.has(index)) await this.#readAhead(call, file, index)
    for (;;) {
      const page = this.#pageAt(inode, index)
      if (page.isUptodate) return page
      if (page.locked === undefined)
        await this.#fill(file, index, [page], head =>
          connection.request(call, Opcode.READ, inode.nodeid, head),
        )
      else await call.waitKillably('page', page.locked)
      if (page.isUptodate) return page
    }
  }

  async #readAhead(call: SystemCall, file: KernelFile, first: number): Promise<void> {
    const { inode } = file
    const { connection } = this.#cache
    const pages: Page[] = []
    for (
      let index = first;
      index * this.#pageBytes < inode.stat.size && !inode.pages.has(index);
      index++
    )
      pages.push(this.#pageAt(inode, index))
    const slot = connection.awaitSlot(call)
    const filled = this.#fill(file, first, pages, async head => {
      await slot
      const outcome = await connection.background(call.process.pid, Opcode.READ, inode.nodeid, head)
      return typeof outcome === 'number' ? undefined : outcome
    })
    file.reading = Promise.all([file.reading, filled.catch(errnoOf)])
    await slot
  }

  /** The pages are locked until the reply. A short one shows the file's end. */
  #fill(
    { inode, fh, flags }: KernelFile,
    first: number,
    pages: readonly Page[],
    send: (head: Buffer) => Promise<Buffer | undefined>,
  ): Promise<void> {
    const [offset, size] = [first * this.#pageBytes, pages.length * this.#pageBytes]
    const { version } = this.#cache
    return whileLocked(pages, async () => {
      const data = await send(encode(READ_IN, { fh, offset, size, flags }))
      inode.invalid |= Attributes.ATIME
      if (data === undefined) return
      for (const [n, page] of pages.entries()) {
        data.subarray(n * this.#pageBytes).copy(page.data.fill(0))
        page.isUptodate = true
      }
      const end = offset + data.length
      if (
        data.length === size ||
        end >= inode.stat.size ||
        inode.version > version ||
        inode.isResizing
      )
        return
      inode.stat.size = end
      this.#cache.changed(inode, 0)
    })
  }

  /** One request. It ends with the first page that it fills only in part, and that the cache lacks. */
  async #writePages(
    call: SystemCall,
    file: KernelFile,
    rest: Buffer,
    offset: number,
  ): Promise<{ written: number; isShort: boolean }> {
    const { inode, fh, flags } = file
    const indexAt = (at: number): number => Math.floor((offset + at) / this.#pageBytes)
    const lockOf = (): Promise<unknown> | undefined =>
      [...inode.pages].find(
        ([index, { locked }]) =>
          locked !== undefined && index >= indexAt(0) && index <= indexAt(rest.length - 1),
      )?.[1].locked
    for (let locked = lockOf(); locked !== undefined; locked = lockOf())
      await call.wait('page', locked)
    const pages: Page[] = []
    let size = 0
    while (size < rest.length && pages.at(-1)?.isUptodate !== false) {
      const page = this.#pageAt(inode, indexAt(size))
      const copied = rest.copy(page.data, (offset + size) % this.#pageBytes, size)
      page.isUptodate ||= copied === this.#pageBytes
      pages.push(page)
      size += copied
    }
    const data = rest.subarray(0, size)
    const send = async (): Promise<{ written: number; isShort: boolean }> => {
      let written = 0
      try {
        const head = encode(WRITE_IN, { fh, offset, size, flags })
        written = WRITE_OUT.decode(
          await this.#cache.connection.request(call, Opcode.WRITE, inode.nodeid, head, data),
          0,
        ).size
        return { written, isShort: written < size }
      } finally {
        if (written < size) for (const page of pages) page.isUptodate = false
      }
    }
    return whileLocked(
      pages.filter(page => !page.isUptodate),
      () => call.step({ fop: 'writev', on: file, args: { data, offset } }, send),
    )
  }

  #pageAt({ pages }: KernelInode, index: number): Page {
    const page = pages.get(index) ?? {
      data: Buffer.alloc(this.#pageBytes),
      isUptodate: false,
      locked: undefined,
    }
    pages.set(index, page)
    return page
  }
}

function whileLocked<T>(pages: readonly Page[], work: () => Promise<T>): Promise<T> {
  const result = work().finally(() => pages.forEach(page => (page.locked = undefined)))
  const locked = Promise.allSettled([result])
  for (const page of pages) page.locked = locked
  return result
}
