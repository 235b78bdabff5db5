/** The files of a brick's history of changes, in `.glusterfs/history`. Numbers are 0 or −errno. */

import { Errno } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { entriesOf, syncPaths } from './link-directory.ts'

const APPENDING = sys.O.WRONLY | sys.O.CREAT | sys.O.APPEND | sys.O.NOFOLLOW | sys.O.CLOEXEC

export class HistoryDirectory {
  readonly #path: string
  #open: { readonly name: string; readonly fd: number } | undefined

  constructor(root: string) {
    this.#path = `${root}/.glusterfs/history`
  }

  names(): string[] {
    return [...entriesOf(this.#path)].map(({ name }) => name)
  }

  read(name: string): Buffer | number {
    try {
      return sys.readFileSync(`${this.#path}/${name}`)
    } catch (error) {
      return (error as NodeJS.ErrnoException).errno ?? -Errno.EIO
    }
  }

  append(name: string, bytes: Buffer): number {
    if (this.#open?.name !== name) {
      this.close()
      sys.mkdirat(sys.AT_FDCWD, this.#path, 0o700)
      const fd = sys.openat(sys.AT_FDCWD, `${this.#path}/${name}`, APPENDING, 0o600)
      if (fd < 0) return fd
      this.#open = { name, fd }
    }
    // With O_APPEND, Linux ignores the offset.
    const written = bytes.length === 0 ? 0 : sys.pwrite(this.#open.fd, bytes, 0)
    if (written < 0) return written
    return written === bytes.length ? 0 : -Errno.ENOSPC
  }

  remove(name: string): void {
    if (this.#open?.name === name) this.close()
    sys.unlinkat(sys.AT_FDCWD, `${this.#path}/${name}`)
  }

  sync(names: readonly string[]): Promise<number> {
    return syncPaths([...names.map(name => `${this.#path}/${name}`), this.#path])
  }

  close(): void {
    if (this.#open !== undefined) sys.close(this.#open.fd)
    this.#open = undefined
  }
}
