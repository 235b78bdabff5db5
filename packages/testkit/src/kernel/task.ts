/** Task: the system calls of one process of the kernel's model. They throw FsError. */

import { assert, Errno, type Flock, type Iatt, OpenFlag } from '@ashlar/core'
import type { Allocation, CopiedRange } from './files.ts'
import type { KernelFile } from './inode.ts'
import type { Kernel } from './kernel.ts'
import type { ListedEntry } from './inode.ts'
import type { Metadata, Target } from './metadata.ts'
import { errnoOf, fail, type Process, SystemCall, type Tracer } from './process.ts'

/** A path or a descriptor. */
type Place = string | number

/** Sees each system call. It passes a tracer to `start`, which returns the running call and its result. */
export type Monitor = <T>(
  text: string,
  start: (tracer?: Tracer) => [SystemCall, Promise<T>],
) => Promise<T>

export class Task {
  readonly process: Process
  readonly #kernel: Kernel
  readonly #monitor: Monitor
  #lastDescriptor = 2

  constructor(kernel: Kernel, monitor: Monitor = (_, start) => start()[1]) {
    this.process = kernel.spawn()
    this.#kernel = kernel
    this.#monitor = monitor
  }

  /** The child shares the open files, and owns none of their locks. */
  fork(): Task {
    const child = new Task(this.#kernel, this.#monitor)
    for (const [fd, file] of this.process.descriptors) child.process.install(file, fd)
    child.#lastDescriptor = this.#lastDescriptor
    return child
  }

  /** Closes every descriptor, and discards the errors. A process that was killed has to call it too. */
  async exit(): Promise<void> {
    this.process.isExiting = true
    for (const fd of this.process.descriptors.keys()) await this.close(fd).catch(errnoOf)
    this.#kernel.processes.delete(this.process.pid)
  }

  dup(fd: number): number {
    return this.process.install(this.#file(fd), ++this.#lastDescriptor)
  }

  async open(path: string, flags: number): Promise<number> {
    const file = await this.#run('open', path, call => this.#kernel.files.open(call, path, flags))
    return this.process.install(file, ++this.#lastDescriptor)
  }

  close(fd: number): Promise<void> {
    return this.#onFile('close', fd, (call, file) => {
      this.process.descriptors.delete(fd)
      return this.#kernel.files.close(call, file)
    })
  }

  read(fd: number, size: number, offset: number): Promise<Buffer> {
    return this.#onFile('read', fd, (call, file) =>
      this.#kernel.contents.read(call, file, offset, size),
    )
  }

  write(fd: number, data: Buffer, offset: number): Promise<number> {
    return this.#onFile('write', fd, async (call, file) => {
      const written = await this.#kernel.contents.write(call, file, data, offset)
      if ((file.flags & OpenFlag.DSYNC) !== 0) await this.#kernel.files.sync(call, file, true)
      return written
    })
  }

  fsync(fd: number, datasync = false): Promise<void> {
    return this.#onFile('fsync', fd, (call, file) => this.#kernel.files.sync(call, file, datasync))
  }

  fallocate(fd: number, allocation: Allocation): Promise<void> {
    return this.#onFile('fallocate', fd, (call, file) =>
      this.#kernel.files.allocate(call, file, allocation),
    )
  }

  copyFileRange(from: number, to: number, range: CopiedRange): Promise<number> {
    return this.#onFile('copy_file_range', to, (call, file) =>
      this.#kernel.files.copy(call, this.#file(from), file, range),
    )
  }

  lseek(fd: number, offset: number, what: number): Promise<number> {
    return this.#onFile('lseek', fd, (call, file) =>
      this.#kernel.files.seek(call, file, offset, what),
    )
  }

  fcntl(
    fd: number,
    command: number,
    range: Pick<Flock, 'type' | 'start' | 'len'>,
  ): Promise<number> {
    return this.#onFile('fcntl', fd, (call, file) =>
      this.#kernel.files.lock(call, file, command, range),
    )
  }

  getdents(fd: number, offset: bigint): Promise<readonly ListedEntry[]> {
    return this.#onFile('getdents', fd, (call, file) =>
      this.#kernel.contents.list(call, file, offset),
    )
  }

  /** Opens, lists and closes a directory. */
  async readdir(path: string): Promise<string[]> {
    const fd = await this.open(path, OpenFlag.RDONLY | OpenFlag.DIRECTORY)
    const names: string[] = []
    try {
      for (let next: bigint | undefined = 0n; next !== undefined;) {
        const entries: readonly ListedEntry[] = await this.getdents(fd, next)
        names.push(...entries.map(({ name }) => name))
        next = entries.at(-1)?.offset
      }
    } finally {
      await this.close(fd)
    }
    return names.filter(name => name !== '.' && name !== '..')
  }

  mkdir(path: string): Promise<void> {
    return this.#run('mkdir', path, call => this.#kernel.names.mkdir(call, path, 0o777))
  }

  symlink(target: string, path: string): Promise<void> {
    return this.#run('symlink', path, call => this.#kernel.names.symlink(call, target, path))
  }

  link(from: string, to: string): Promise<void> {
    return this.#run('link', `${from} ${to}`, call => this.#kernel.names.link(call, from, to))
  }

  rename(from: string, to: string): Promise<void> {
    return this.#run('rename', `${from} ${to}`, call => this.#kernel.names.rename(call, from, to))
  }

  unlink(path: string): Promise<void> {
    return this.#run('unlink', path, call => this.#kernel.names.remove(call, 'unlink', path))
  }

  rmdir(path: string): Promise<void> {
    return this.#run('rmdir', path, call => this.#kernel.names.remove(call, 'rmdir', path))
  }

  readlink(path: string): Promise<string> {
    const { contents, names } = this.#kernel
    return this.#run('readlink', path, async call =>
      contents.readlink(call, await names.resolve(call, path)),
    )
  }

  stat(place: Place): Promise<Iatt> {
    return this.#at('stat', place, (call, on) => this.#metadata.stat(call, on))
  }

  access(place: Place): Promise<void> {
    return this.#at('access', place, (call, on) => this.#metadata.access(call, on))
  }

  statfs(place: Place): Promise<void> {
    return this.#at('statfs', place, (call, on) => this.#metadata.statfs(call, on))
  }

  chmod(place: Place, mode: number): Promise<void> {
    return this.#at('chmod', place, (call, on) => this.#metadata.change(call, on, { mode }))
  }

  chown(place: Place, uid: number, gid: number): Promise<void> {
    return this.#at('chown', place, (call, on) => this.#metadata.change(call, on, { uid, gid }))
  }

  /** Sets the mtime, in seconds. */
  utimes(place: Place, mtime: number): Promise<void> {
    return this.#at('utimes', place, (call, on) => this.#metadata.change(call, on, { mtime }))
  }

  truncate(place: Place, size: number): Promise<void> {
    return this.#at('truncate', place, (call, on) => this.#metadata.truncate(call, on, size))
  }

  getxattr(place: Place, name: string): Promise<string> {
    return this.#at('getxattr', place, (call, on) => this.#metadata.getxattr(call, on, name))
  }

  listxattr(place: Place): Promise<string[]> {
    return this.#at('listxattr', place, (call, on) => this.#metadata.listxattr(call, on))
  }

  setxattr(place: Place, name: string, value: string): Promise<void> {
    return this.#at('setxattr', place, (call, on) => this.#metadata.setxattr(call, on, name, value))
  }

  removexattr(place: Place, name: string): Promise<void> {
    return this.#at('removexattr', place, (call, on) => this.#metadata.removexattr(call, on, name))
  }

  get #metadata(): Metadata {
    return this.#kernel.metadata
  }

  #file(fd: number): KernelFile {
    return this.process.descriptors.get(fd) ?? fail(Errno.EBADF)
  }

  #onFile<T>(
    name: string,
    fd: number,
    work: (call: SystemCall, file: KernelFile) => Promise<T>,
  ): Promise<T> {
    return this.#run(name, fd, call => work(call, this.#file(fd)))
  }

  #at<T>(
    name: string,
    place: Place,
    work: (call: SystemCall, on: Target) => Promise<T>,
  ): Promise<T> {
    if (typeof place === 'number') return this.#onFile(name, place, work)
    return this.#run(name, place, async call =>
      work(call, await this.#kernel.names.resolve(call, place)),
    )
  }

  async #run<T>(name: string, place: Place, work: (call: SystemCall) => Promise<T>): Promise<T> {
    const { process } = this
    assert(process.call === undefined, 'a process has one thread')
    if (process.isKilled && !process.isExiting) fail(Errno.EINTR)
    return this.#monitor(`${name} ${place}`, tracer => {
      const call = new SystemCall(process, this.#kernel.cache.clock, tracer)
      return [call, this.#enter(call, typeof place === 'string', work)]
    })
  }

  /** After ESTALE, a call resolves its paths once more. */
  async #enter<T>(
    call: SystemCall,
    hasPath: boolean,
    work: (call: SystemCall) => Promise<T>,
  ): Promise<T> {
    this.process.call = call
    call.mayRepeat = hasPath
    try {
      // The monitor gets the call before its first step.
      await Promise.resolve()
      return await work(call)
    } catch (error) {
      if (errnoOf(error) !== Errno.ESTALE || !hasPath) throw error
      call.revalidates = true
      call.mayRepeat = false
      return await work(call)
    } finally {
      this.process.call = undefined
      for (const inode of call.pinned) this.#kernel.cache.release(inode)
    }
  }
}
