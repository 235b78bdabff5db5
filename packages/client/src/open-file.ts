/**
 * OpenFile: an open file with positional reads and writes. It survives a graph switch: it is
 * reopened on the new graph, immediately or when its brick returns.
 */

import {
  Dict,
  Errno,
  type Failure,
  failure,
  type Fd,
  type Gfid,
  type Graph,
  inodeLoc,
  lookUpOpenFile,
  mayReopenLater,
  needsNextGraph,
  OpenFlag,
  reopenXdata,
  type Reply,
  syncLateWrite,
} from '@ashlar/core'
import { isWritable } from './flags.ts'
import { linkInode } from './path-walk.ts'
import type { Session } from './session.ts'

/** Bytes of one request. */
export const PIECE_BYTES = 1024 * 1024
/** Maximum number of concurrent requests for one large read or write. */
const PIECES_MAX = 4
/** Flags that would change a file that is opened again. */
const ONCE_ONLY = OpenFlag.CREAT | OpenFlag.EXCL | OpenFlag.TRUNC

export class OpenFile {
  readonly session: Session
  readonly path: string
  readonly flags: number
  /** The offset at which the last append ended; undefined unless the file is open for appending. */
  appendedTo: number | undefined
  #fd: Fd
  /** That of the fd. It is an old one if the brick was down at a switch, or the open overlapped it. */
  #graph: Graph
  /** The reopen in flight, shared by concurrent callers. */
  #reopening: Promise<Failure | undefined> | undefined
  #lost = false
  #closed = false
  #written = false

  constructor(session: Session, graph: Graph, fd: Fd, path: string) {
    this.session = session
    this.path = path
    this.flags = fd.flags
    this.#fd = fd
    this.#graph = graph
    session.files.add(this)
  }

  get closed(): boolean {
    return this.#closed
  }

  get serial(): number {
    return this.#fd.serial
  }

  /** The file's gfid, if it has yet to be opened on the current graph. */
  get unopenedGfid(): Gfid | undefined {
    return this.#lost || this.#graph === this.session.graph ? undefined : this.#fd.inode.gfid
  }

  /** Runs `work` with a reference on the current graph's fd. */
  use<T>(work: (graph: Graph, fd: Fd) => Promise<T | Failure>): Promise<T | Failure> {
    return this.session.run(async graph => {
      if (this.#closed) return failure(Errno.EBADF)
      if (this.#lost) return failure(Errno.EBADFD)
      if (this.#graph !== graph) {
        const problem = await this.#reopenOnce(graph)
        if (problem !== undefined) return problem
      }
      const fd = this.#fd.ref()
      try {
        return await work(graph, fd)
      } finally {
        fd.unref()
      }
    })
  }

  /** Fills `target` from `offset`; the count is short at the end of the file. */
  async read(target: Uint8Array, offset: number): Promise<number | Failure> {
    const { ctx } = this.session
    if ((this.flags & OpenFlag.ACCMODE) === OpenFlag.WRONLY) return failure(Errno.EBADF)
    if (this.#fd.inode.isDirectory) return failure(Errno.EISDIR)
    return this.use((graph, fd) =>
      inPieces(target.length, 'read', async (start, size) => {
        let done = 0
        while (done < size) {
          const args = { fd, size: size - done, offset: offset + start + done, flags: 0 }
          const reply = await graph.top.readv(ctx, args)
          if (!reply.ok) return reply
          if (reply.data.length === 0) break
          target.set(reply.data.subarray(0, size - done), start + done)
          done += reply.data.length
          if (reply.eof) break
        }
        return Math.min(done, size)
      }),
    )
  }

  /** Writes all of `data` at `offset`, or at the end of the file with O_APPEND. */
  async write(data: Uint8Array, offset: number): Promise<number | Failure> {
    const { ctx } = this.session
    if (!isWritable(this.flags)) return failure(Errno.EBADF)
    const append = (this.flags & OpenFlag.APPEND) !== 0
    const bytes = Buffer.from(data.buffer, data.byteOffset, data.length)
    this.#written = true
    return this.use(async (graph, fd) => {
      let base = offset
      if (append) {
        const now = await graph.top.fstat(ctx, { fd })
        if (!now.ok) return now
        base = now.stat.size
      }
      const piece = async (start: number, size: number): Promise<number | Failure> => {
        // Copy: write-behind keeps the buffer after replying, and the caller may reuse its own.
        const copy = Buffer.from(bytes.subarray(start, start + size))
        let done = 0
        while (done < size) {
          const args = { fd, data: copy.subarray(done), offset: base + start + done, flags: 0 }
          const reply = await graph.top.writev(ctx, args)
          if (!reply.ok) return reply
          if (reply.written === 0) return failure(Errno.EIO)
          done += reply.written
        }
        return done
      }
      const count = await inPieces(bytes.length, append ? 'append' : 'write', piece)
      if (this.session.isLeaving(graph)) await syncLateWrite(graph, ctx, fd)
      if (append && typeof count === 'number') this.appendedTo = base + count
      return count
    })
  }

  fstat(): Promise<Reply<'fstat'>> {
    return this.use((graph, fd) => graph.top.fstat(this.session.ctx, { fd }))
  }

  /** Makes written data durable. Returns the failure, including an earlier write error. */
  async sync(datasync: boolean): Promise<Failure | undefined> {
    const { ctx } = this.session
    return this.use(async (graph, fd) => {
      const reply = await graph.top.fsync(ctx, { fd, datasync })
      return graph.info.lostWrites.reportFailure(fd, reply) ?? (reply.ok ? undefined : reply)
    })
  }

  /** Closes the file, flushing first if it was written. Returns the failure of the flush. */
  async close(): Promise<Failure | undefined> {
    if (this.#closed) return failure(Errno.EBADF)
    let problem: Failure | undefined
    if (this.#written && !this.#lost) {
      const reply = await this.use((graph, fd) => graph.top.flush(this.session.ctx, { fd }))
      problem = this.#fd.writeError ?? (reply.ok ? undefined : reply)
    }
    if (this.#closed) return problem
    this.#closed = true
    this.session.files.delete(this)
    this.#fd.unref()
    return problem
  }

  /** Reopens the file on `next`. If it no longer exists, everything but close fails afterwards. */
  async moveTo(next: Graph): Promise<void> {
    if (this.#lost) return
    if (this.#graph === this.session.graph) await this.#syncForMove()
    await this.#openOn(next)
  }

  /** Waits for each absent brick that `moveTo` would need, while other calls go on. */
  async prepareMove(old: Graph): Promise<void> {
    if (this.#lost || this.#closed || this.#graph !== old) return
    const fd = this.#fd.ref()
    await this.#syncForMove()
    // No cache serves a request with xdata.
    await old.top.fstat(this.session.ctx, { fd, xdata: new Dict() })
    fd.unref()
  }

  async #syncForMove(): Promise<void> {
    if (!isWritable(this.flags)) return
    const xdata = new Dict().setInt('last-fsync', 1)
    // A close does not wait for the switch unless the file was written.
    const args = { fd: this.#fd.ref(), datasync: false, xdata }
    const { top, info } = this.#graph
    const failed = await info.lostWrites.syncInternally(args.fd, () =>
      top.fsync(this.session.ctx, args),
    )
    // A migration has synced the data that this graph cannot reach.
    if (failed !== undefined && !needsNextGraph(failed) && this.#written)
      info.lostWrites.recordFailure(args.fd, failed)
    args.fd.unref()
  }

  #reopenOnce(graph: Graph): Promise<Failure | undefined> {
    this.#reopening ??= this.#openOn(graph).finally(() => {
      this.#reopening = undefined
    })
    return this.#reopening
  }

  /** Reopens the file on `graph`. A lasting failure loses it. */
  async #openOn(graph: Graph): Promise<Failure | undefined> {
    const old = this.#fd
    const fd = await this.#reopened(graph)
    if (this.#closed) {
      if (!('ok' in fd)) fd.unref()
      return failure(Errno.EBADF)
    }
    if (!('ok' in fd)) {
      this.#graph = graph
      this.#fd = fd.inheritErrors(old)
      old.unref()
      return undefined
    }
    this.#lost = !mayReopenLater(fd)
    return this.#lost ? failure(Errno.EBADFD) : fd
  }

  async #reopened(graph: Graph): Promise<Fd | Failure> {
    const { ctx } = this.session
    const { gfid } = this.#fd.inode
    const loc = { ...inodeLoc(graph.inodes.find(gfid) ?? graph.inodes.create()), gfid }
    const found = await lookUpOpenFile(graph.top, ctx, { loc })
    if (!found.ok) return found
    const inode = linkInode(graph, loc, found.stat)
    const flags = this.flags & ~ONCE_ONLY
    const fd = graph.openFd(inode, { flags, pid: ctx.pid })
    const reply = await graph.top.open(ctx, {
      loc: inodeLoc(inode),
      fd,
      flags,
      xdata: reopenXdata(),
    })
    if (reply.ok) fd.bind()
    else fd.unref()
    graph.inodes.unref(inode)
    return reply.ok ? fd : reply
  }
}

/**
 * Transfers `length` bytes in chunks, several in parallel. Returns the byte count up to the first
 * short or failed chunk, or the failure if no byte was transferred. A read always returns the failure, because
 * its short count means the end of the file. So does a write that can be repeated on the next graph.
 */
async function inPieces(
  length: number,
  kind: 'read' | 'write' | 'append',
  piece: (start: number, size: number) => Promise<number | Failure>,
): Promise<number | Failure> {
  if (length <= PIECE_BYTES) return length === 0 ? 0 : piece(0, length)
  const concurrency = kind === 'append' ? 1 : PIECES_MAX
  let total = 0
  for (let start = 0; start < length;) {
    const batch: { size: number; result: Promise<number | Failure> }[] = []
    for (; batch.length < concurrency && start < length; start += PIECE_BYTES) {
      const size = Math.min(PIECE_BYTES, length - start)
      batch.push({ size, result: piece(start, size) })
    }
    const results = await Promise.all(batch.map(each => each.result))
    for (const [i, result] of results.entries()) {
      if (typeof result !== 'number') {
        const fails = total === 0 || kind === 'read' || (kind === 'write' && needsNextGraph(result))
        return fails ? result : total
      }
      total += result
      if (result < (batch[i] as { size: number }).size) return total
    }
  }
  return total
}
