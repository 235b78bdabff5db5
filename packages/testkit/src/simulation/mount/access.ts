/** MountAccess: a program's calls as system calls on a mount. The program also forks, duplicates descriptors and gets signals. */

import { type Clock, delay, Errno, LockCommand, LockType } from '@ashlar/core'
import type { Allocation, CopiedRange } from '../../kernel/files.ts'
import type { Kernel } from '../../kernel/kernel.ts'
import { errnoOf } from '../../kernel/process.ts'
import { type Monitor, Task } from '../../kernel/task.ts'
import type { SeededRandom } from '../../seeded-random.ts'
import {
  type Access,
  declinesCopy,
  type Handle,
  type LockedRange,
  type Locker,
  type Paths,
} from '../access.ts'
import type { MountHabits } from './habits.ts'

/** The share of operations after which the kernel is short of memory. */
const SHRINK_SHARE = 0.02

export class MountAccess implements Access {
  readonly clock: Clock
  readonly paths: Paths = {
    open: async (path, flags) => this.#handleOf(await this.#task.open(path, flags)),
    mkdir: path => this.#task.mkdir(path),
    rmdir: path => this.#task.rmdir(path),
    readdir: path => this.#task.readdir(path),
    rename: (from, to) => this.#task.rename(from, to),
    link: (from, to) => this.#task.link(from, to),
    unlink: path => this.#task.unlink(path),
    symlink: (target, path) => this.#task.symlink(target, path),
    readlink: path => this.#task.readlink(path),
    truncate: (path, size) => this.#task.truncate(path, size),
    chmod: (path, mode) => this.#task.chmod(path, mode),
    chown: (path, uid, gid) => this.#task.chown(path, uid, gid),
    stat: path => this.#task.stat(path),
    lstat: path => this.#task.stat(path),
    statfs: path => this.#task.statfs(path),
    access: path => this.#task.access(path),
    xattrs: {
      get: (path, name) => this.#task.getxattr(path, name),
      set: (path, name, value) => this.#task.setxattr(path, name, value),
      remove: (path, name) => this.#task.removexattr(path, name),
      list: path => this.#task.listxattr(path),
    },
  }
  readonly #kernel: Kernel
  readonly #recorder: Monitor
  readonly #habits: MountHabits
  readonly #rng: SeededRandom
  #task: Task

  constructor(kernel: Kernel, recorder: Monitor, habits: MountHabits, rng: SeededRandom) {
    this.clock = kernel.cache.clock
    this.#kernel = kernel
    this.#recorder = recorder
    this.#habits = habits
    this.#rng = rng
    this.#task = new Task(kernel, this.#monitor)
  }

  allocate({ fd }: Handle, allocation: Allocation): Promise<void> {
    return this.#task.fallocate(fd, allocation)
  }

  async copy(source: Handle, target: Handle, range: CopiedRange): Promise<void> {
    const errno = await this.#task.copyFileRange(source.fd, target.fd, range).then(() => 0, errnoOf)
    if (!declinesCopy(errno)) return
    const data = await this.#task.read(source.fd, range.length, range.sourceOffset)
    if (data.length > 0) await this.#task.write(target.fd, data, range.targetOffset)
  }

  seek({ fd }: Handle, offset: number, what: number): Promise<unknown> {
    return this.#task.lseek(fd, offset, what)
  }

  statFile({ fd }: Handle): Promise<unknown> {
    return this.#task.stat(fd)
  }

  statDirectory({ fd }: Handle): Promise<unknown> {
    return this.#task.stat(fd)
  }

  syncDirectory({ fd }: Handle): Promise<void> {
    return this.#task.fsync(fd)
  }

  getxattr({ fd }: Handle, name: string): Promise<unknown> {
    return this.#task.getxattr(fd, name)
  }

  setxattr({ fd }: Handle, name: string, value: string): Promise<void> {
    return this.#task.setxattr(fd, name, value)
  }

  removexattr({ fd }: Handle, name: string): Promise<void> {
    return this.#task.removexattr(fd, name)
  }

  chmodAsCreator({ fd }: Handle, mode: number): Promise<void> {
    return this.#task.chmod(fd, mode)
  }

  /** The owner is a child process. It unlocks, closes a duplicate of the descriptor, or just exits. */
  async withLocker(
    { fd }: Handle,
    { offset, size }: LockedRange,
    use: (locker: Locker) => Promise<void>,
  ): Promise<void> {
    const child = this.#task.fork()
    const range = { start: BigInt(offset), len: BigInt(size) }
    const request = async (type: number, waits: boolean): Promise<number> => {
      const hasAlarm = waits && this.#rng.chance(this.#habits.alarmShare)
      const alarm = hasAlarm
        ? this.clock.after(this.#someMs(), () => child.process.signal('handled'))
        : undefined
      const errno = await child
        .fcntl(fd, waits ? LockCommand.SETLKW : LockCommand.SETLK, { type, ...range })
        .then(() => 0, errnoOf)
      alarm?.cancel()
      return errno === Errno.EINTR && hasAlarm && this.#rng.chance(0.7)
        ? request(type, waits)
        : errno
    }
    await use({
      request,
      isAlone: async () =>
        (await child
          .fcntl(fd, LockCommand.GETLK, { type: LockType.WRLCK, ...range })
          .catch(error => -errnoOf(error))) === LockType.UNLCK,
      stat: () => child.stat(fd).catch(errnoOf),
      read: () => child.read(fd, size, offset).catch(errnoOf),
      write: data => child.write(fd, data, offset).catch(errnoOf),
      datasync: () => child.fsync(fd, true).catch(errnoOf),
      release: async () => {
        const by = this.#rng.weighted({ unlock: 3, close: 1, exit: 1 })
        if (by === 'unlock') await request(LockType.UNLCK, false)
        if (by === 'close') await child.close(child.dup(fd)).catch(errnoOf)
      },
    })
    // An immediate exit would cover up what the child has left on the bricks.
    void this.#exitSoon(child)
  }

  async survives(): Promise<boolean> {
    if (this.#rng.chance(SHRINK_SHARE)) this.#kernel.cache.shrink()
    this.#mayFork()
    if (!this.#task.process.isKilled) return true
    await this.#task.exit()
    this.#task = new Task(this.#kernel, this.#monitor)
    return false
  }

  /** The operator kills a process whose call takes too long. */
  readonly #monitor: Monitor = (text, start) =>
    this.#recorder(text, tracer => {
      const [call, result] = start(tracer)
      const { killAfterMs } = this.#habits
      if (killAfterMs === undefined) return [call, result]
      const timer = this.clock.after(this.#rng.between(1, 3) * killAfterMs, () =>
        call.process.signal('kill'),
      )
      return [call, result.finally(() => timer.cancel())]
    })

  #handleOf(fd: number): Handle {
    const task = this.#task
    return {
      fd,
      read: (_, __, length, position) => task.read(fd, length, position),
      write: async (data, _, length, position = 0) => {
        await task.write(fd, data.subarray(0, length), position)
        this.#mayFork()
      },
      truncate: size => task.truncate(fd, size),
      chmod: mode => task.chmod(fd, mode),
      sync: () => task.fsync(fd),
      datasync: () => task.fsync(fd, true),
      close: () => task.close(fd),
      [Symbol.asyncDispose]: () => task.close(fd),
    }
  }

  /** As a shell runs a command, which closes its copies of all descriptors while the parent goes on. */
  #mayFork(): void {
    if (this.#rng.chance(this.#habits.forkShare)) void this.#exitSoon(this.#task.fork())
  }

  async #exitSoon(child: Task): Promise<void> {
    await delay(this.clock, this.#someMs())
    await child.exit()
  }

  /** About as long as a system call, a round trip, an operation, or a pause between two. */
  #someMs(): number {
    return this.#rng.between(0, this.#rng.pick([0.1, 2, 20, 1000]))
  }
}
