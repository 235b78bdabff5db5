/** LibraryAccess: a program's calls through the client library, and as fops where the library has none. */

import { type Session, Volume } from '@ashlar/client'
import {
  type Clock,
  type Ctx,
  Dict,
  type Fd,
  type Graph,
  Iatt,
  inodeLoc,
  LockCommand,
  LockType,
  type Reply,
  SetAttr,
  type Timer,
} from '@ashlar/core'
import type { Allocation, CopiedRange } from '../kernel/files.ts'
import type { SeededRandom } from '../seeded-random.ts'
import { type Access, declinesCopy, type Handle, type LockedRange, type Locker } from './access.ts'

/** Longer than the programs make each other wait for a lock. */
const OLD_GRAPH_MS = 50_000

export class LibraryAccess implements Access {
  readonly clock: Clock
  readonly paths: Volume
  readonly #session: Session
  readonly #ctx: Ctx
  readonly #rng: SeededRandom

  constructor(session: Session, rng: SeededRandom) {
    this.clock = session.env.clock
    this.paths = libraryOf(session)
    this.#session = session
    this.#ctx = session.ctx
    this.#rng = rng
  }

  allocate(handle: Handle, { fop, ...range }: Allocation): Promise<void> {
    return this.#send(handle, ({ top }, fd) => top[fop](this.#ctx, { fd, ...range }))
  }

  copy(from: Handle, to: Handle, range: CopiedRange): Promise<void> {
    const ctx = this.#ctx
    return this.#send(from, (graph, source) =>
      this.#send(to, async ({ top }, target) => {
        if (top !== graph.top) return
        const reply = await top.copy_file_range(ctx, { source, target, ...range, flags: 0 })
        if (reply.ok || !declinesCopy(reply.errno)) return
        const read = await top.readv(ctx, {
          fd: source,
          offset: range.sourceOffset,
          size: range.length,
          flags: 0,
        })
        if (read.ok && read.data.length > 0)
          await top.writev(ctx, {
            fd: target,
            offset: range.targetOffset,
            data: read.data,
            flags: 0,
          })
      }),
    )
  }

  seek(handle: Handle, offset: number, what: number): Promise<void> {
    return this.#send(handle, ({ top }, fd) => top.seek(this.#ctx, { fd, offset, what }))
  }

  statFile(handle: Handle): Promise<void> {
    return this.#send(handle, ({ top }, fd) =>
      this.#rng.chance(0.7)
        ? top.fstat(this.#ctx, { fd })
        : top.stat(this.#ctx, { loc: inodeLoc(fd.inode) }),
    )
  }

  statDirectory(handle: Handle): Promise<void> {
    return this.#send(handle, ({ top }, fd) => top.fstat(this.#ctx, { fd }))
  }

  syncDirectory(handle: Handle): Promise<void> {
    return this.#send(handle, ({ top }, fd) => top.fsyncdir(this.#ctx, { fd, datasync: false }))
  }

  getxattr(handle: Handle, name: string): Promise<void> {
    return this.#send(handle, ({ top }, fd) => top.fgetxattr(this.#ctx, { fd, name }))
  }

  setxattr(handle: Handle, name: string, value: string): Promise<void> {
    const dict = new Dict().setBytes(name, Buffer.from(value))
    return this.#send(handle, ({ top }, fd) => top.fsetxattr(this.#ctx, { fd, dict, flags: 0 }))
  }

  removexattr(handle: Handle, name: string): Promise<void> {
    return this.#send(handle, ({ top }, fd) => top.fremovexattr(this.#ctx, { fd, name }))
  }

  chmodAsCreator(handle: Handle, mode: number): Promise<void> {
    const stat = Object.assign(new Iatt(), { mode })
    return this.#send(handle, ({ top }, creator) =>
      top.setattr(this.#ctx, { loc: inodeLoc(creator.inode), stat, valid: SetAttr.MODE, creator }),
    )
  }

  /** The fops all go to one graph, even if the client switches to the next. */
  withLocker(
    handle: Handle,
    { offset, size, owner: lkOwner }: LockedRange,
    use: (locker: Locker) => Promise<void>,
  ): Promise<void> {
    const ctx = { ...this.#ctx, lkOwner }
    return this.#send(handle, (graph, fd) => {
      const { top } = graph
      const send = (type: number, command: number): Promise<Reply<'lk'>> => {
        const flock = { type, whence: 0, start: BigInt(offset), len: BigInt(size), pid: 1, lkOwner }
        return this.#whileOn(graph, signal => top.lk({ ...ctx, signal }, { fd, command, flock }))
      }
      const request = async (type: number, waits: boolean): Promise<number> => {
        const reply = await send(type, waits ? LockCommand.SETLKW : LockCommand.SETLK)
        return reply.ok ? 0 : reply.errno
      }
      return use({
        request,
        isAlone: async () => {
          const reply = await send(LockType.WRLCK, LockCommand.GETLK)
          return reply.ok && reply.flock.type === LockType.UNLCK
        },
        stat: () => top.fstat(ctx, { fd }),
        read: () => top.readv(ctx, { fd, offset, size, flags: 0 }),
        write: data => top.writev(ctx, { fd, offset, data, flags: 0 }),
        datasync: () => top.fsync(ctx, { fd, datasync: true }),
        release: () => request(LockType.UNLCK, false),
      })
    })
  }

  /**
   * Aborts a call that still waits long after a graph switch. A blocked lock request outlasts the
   * bricks of a removed subvolume, and only a mount moves it to the new graph.
   */
  async #whileOn<T>(graph: Graph, call: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const controller = new AbortController()
    const watch = (hadSwitched: boolean): Timer =>
      this.clock.after(OLD_GRAPH_MS, () => {
        if (hadSwitched) controller.abort()
        else timer = watch(this.#session.graph !== graph)
      })
    let timer = watch(false)
    try {
      return await call(controller.signal)
    } finally {
      timer.cancel()
    }
  }

  async #send(handle: Handle, call: (graph: Graph, fd: Fd) => Promise<unknown>): Promise<void> {
    await [...this.#session.files].find(({ serial }) => serial === handle.fd)?.use(call)
  }
}

export function libraryOf(session: Session): Volume {
  return new Volume({ session, disconnect: async () => {} })
}
