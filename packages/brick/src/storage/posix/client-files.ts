/**
 * ClientFiles: stores `ClientRecords` as empty files, so that a record can be removed on a full disk. They are
 * in `.glusterfs/unlink`, which GlusterFS and releases before 0.4.0 empty: those grant locks without a record.
 */

import { Errno, errnoText, Mutex } from '@ashlar/core'
import { isClientToken } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import type { ClientStore, StoredClient } from '../../clients/client-records.ts'
import type { Brick } from './brick.ts'

const CLIENT = '.client-'
/** Exists beside the client's other file. */
const HOLDER = '.holder-'

function directoryOf(root: string): string {
  return `${root}/.glusterfs/unlink`
}

function namesOf(token: string, state: StoredClient | undefined): string[] {
  if (state === undefined) return []
  return state === 'idle' ? [CLIENT + token] : [CLIENT + token, HOLDER + token]
}

export function clientFileNames(root: string): string[] {
  return sys
    .readdirSync(directoryOf(root))
    .filter(name => name.startsWith(CLIENT) || name.startsWith(HOLDER))
}

/** For the next start of the brick. Throws. */
export function replaceClientFiles(
  root: string,
  clients: Iterable<readonly [string, StoredClient]>,
): void {
  for (const name of clientFileNames(root)) sys.rmSync(`${directoryOf(root)}/${name}`)
  for (const [token, state] of clients) {
    if (!isClientToken(token)) throw new Error("a client's token is malformed")
    for (const name of namesOf(token, state))
      sys.writeFileSync(`${directoryOf(root)}/${name}`, '', { mode: 0o600 })
  }
}

export class ClientFiles implements ClientStore {
  readonly found = new Map<string, StoredClient>()
  readonly #brick: Brick
  readonly #directory: string
  readonly #mutex = new Mutex()
  readonly #stored: Set<string>
  /** The changes that are not on the disk yet: by name, whether the file must exist. */
  readonly #pending = new Map<string, boolean>()
  /** Counts the changes that must be durable before a grant: all, and the removals. */
  readonly #due = { changes: 0, removals: 0 }
  #synced = { changes: 0, removals: 0 }
  #closed = false

  constructor(brick: Brick) {
    this.#brick = brick
    this.#directory = directoryOf(brick.root)
    this.#stored = new Set(clientFileNames(brick.root))
    for (const name of this.#stored) {
      const token = name.slice(CLIENT.length)
      if (isClientToken(token) && this.#stored.has(CLIENT + token))
        this.found.set(token, this.#stored.has(HOLDER + token) ? 'holder' : 'idle')
      else this.#pending.set(name, false)
    }
    // A crash may have followed a removal before its sync.
    this.#due.changes = this.#due.removals = 1
  }

  get hasLostPower(): boolean {
    return this.#brick.custody.lastStop === 'power-failure'
  }

  set(token: string, state: StoredClient | undefined): void {
    const wanted = namesOf(token, state)
    for (const name of namesOf(token, 'holder')) this.#pending.set(name, wanted.includes(name))
    if (state !== 'idle') this.#due.changes += 1
    if (state === undefined) this.#due.removals += 1
    void this.#mutex.run(() => this.#apply())
  }

  sync(): Promise<Errno> | undefined {
    const isDone = (): boolean => this.#synced.changes === this.#due.changes
    return isDone() ? undefined : this.#mutex.run(() => (isDone() ? 0 : this.#sync()))
  }

  close(): void {
    this.#closed = true
    this.#brick.nameless.keepAll()
  }

  async #sync(): Promise<Errno> {
    const due = { ...this.#due }
    const errno = (await this.#apply()) || (await this.#syncDirectory())
    if (errno !== 0) this.#logFailure(errno)
    if (errno !== 0 && due.removals !== this.#synced.removals) return errno
    this.#synced = due
    return 0
  }

  /** Returns the errno of a failed removal, which stays pending. */
  async #apply(): Promise<Errno> {
    await this.#brick.disk.writable()
    if (this.#closed) return Errno.ENOTCONN
    let failed: Errno = 0
    for (const [name, exists] of this.#pending) {
      if (exists !== this.#stored.has(name)) {
        const errno = exists ? this.#create(name) : this.#remove(name)
        if (errno !== 0) this.#logFailure(errno)
        if (errno !== 0 && !exists) {
          failed = errno
          continue
        }
      }
      this.#pending.delete(name)
    }
    return failed
  }

  #create(name: string): Errno {
    const flags = sys.O.WRONLY | sys.O.CREAT | sys.O.CLOEXEC
    const fd = sys.openat(sys.AT_FDCWD, `${this.#directory}/${name}`, flags, 0o600)
    if (fd < 0) return -fd
    sys.close(fd)
    this.#stored.add(name)
    return 0
  }

  #remove(name: string): Errno {
    const result = sys.unlinkat(sys.AT_FDCWD, `${this.#directory}/${name}`)
    if (result < 0 && result !== -Errno.ENOENT) return -result
    this.#stored.delete(name)
    return 0
  }

  async #syncDirectory(): Promise<Errno> {
    const fd = sys.openat(sys.AT_FDCWD, this.#directory, sys.O.RDONLY | sys.O.CLOEXEC)
    if (fd < 0) return -fd
    const result = await sys.fsyncAsync(fd)
    sys.close(fd)
    return result < 0 ? -result : 0
  }

  #logFailure(errno: Errno): void {
    this.#brick.self.env.log.warning("a client's record cannot be stored", {
      error: errnoText(errno),
    })
  }
}
