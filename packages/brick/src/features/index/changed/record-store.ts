/**
 * RecordStore: the files in `.glusterfs/changed/ID`. They are written without a sync, so they count only while
 * the *seal* shows that the brick has kept its cache, and that no other program has served it.
 */

import { dirname } from 'node:path'
import {
  type Env,
  Errno,
  errnoText,
  exceeds,
  type Failure,
  failure,
  gfidText,
  isAtLimit,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { LocalStorage } from '../../../services.ts'

/**
 * Release 0.4.0 keeps the brick's custody id, but records no ranges. At its start it deletes this file of
 * `indices/torn`, which it takes for an unused base file.
 */
export const SEAL_NAME = 'torn-seal'
const REMOVED_PER_TICK = 64
const OPENING = sys.O.RDWR | sys.O.NOFOLLOW | sys.O.CLOEXEC

type Custody = Pick<LocalStorage['brick']['custody'], 'claim' | 'lastLoss'>

export class RecordStore {
  readonly #env: Env
  readonly #custody: Custody
  readonly #home: string
  readonly #seal: string
  /** Undefined until the first record. */
  #id: string | undefined
  #names = new Set<string>()
  readonly #open = new Map<string, number>()
  /** The paths of invalid files that the disk has failed to remove. */
  readonly #revoked = new Set<string>()
  #isClosed = false

  constructor(env: Env, root: string, custody: Custody) {
    this.#env = env
    this.#custody = custody
    this.#home = `${root}/.glusterfs/changed`
    this.#seal = `${root}/.glusterfs/indices/torn/${SEAL_NAME}`
    if (sys.statat(sys.AT_FDCWD, this.#seal, new sys.Stat()) === -Errno.ENOENT) return
    this.#attempt(() => {
      const seal = sys.readFileSync(this.#seal, 'utf8')
      const [id = ''] = seal.split(' ')
      if (seal !== this.#sealOf(id)) return
      this.#names = new Set(sys.readdirSync(`${this.#home}/${id}`))
      this.#id = id
    })
    if (this.#id === undefined) this.#revoke(this.#seal)
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  get isEmpty(): boolean {
    return this.#names.size === 0
  }

  has(name: string): boolean {
    return this.#names.has(name)
  }

  /** A change must fail while an invalid file exists, because the next process would trust that file. */
  refusal(): Failure | undefined {
    if (this.#revoked.size === 0) return undefined
    for (const path of this.#revoked) {
      const result = sys.unlinkat(sys.AT_FDCWD, path)
      if (result < 0 && result !== -Errno.ENOENT) return failure(-result)
      this.#revoked.delete(path)
    }
    return undefined
  }

  read(name: string): Buffer | undefined {
    return this.has(name) ? this.#attempt(() => sys.readFileSync(this.#path(name))) : undefined
  }

  /** Creates the file if it is missing. After false, the caller must remove it. */
  write(name: string, bytes: Buffer, offset: number): boolean {
    const isNew = !this.has(name)
    if (this.#isClosed || (isNew && !this.#admit(name))) return false
    const fd = this.#descriptor(name, isNew ? OPENING | sys.O.CREAT | sys.O.TRUNC : OPENING)
    const written = fd < 0 ? fd : sys.pwrite(fd, bytes, offset)
    return this.#succeeded(written >= 0 && written < bytes.length ? -Errno.ENOSPC : written)
  }

  /** False if a writeback has failed. The kernel may then have replaced an update by older content. */
  async isIntact(name: string): Promise<boolean> {
    const fd = sys.openat(sys.AT_FDCWD, this.#path(name), OPENING)
    if (!this.#succeeded(fd)) return false
    const result = await sys.fdatasyncAsync(fd)
    sys.close(fd)
    return this.#succeeded(result)
  }

  remove(name: string): void {
    this.release(name)
    if (this.#names.delete(name)) this.#revoke(this.#path(name))
  }

  /** Closes the file's descriptor. */
  release(name: string): void {
    const fd = this.#open.get(name)
    if (fd !== undefined) sys.close(fd)
    this.#open.delete(name)
  }

  /** Deletes the records of earlier seals. */
  async removeInvalid(): Promise<void> {
    const list = (path: string): string[] => this.#attempt(() => sys.readdirSync(path)) ?? []
    if (!sys.existsSync(this.#home)) return
    for (const id of list(this.#home).filter(each => each !== this.#id)) {
      for (const [count, name] of list(`${this.#home}/${id}`).entries()) {
        if (count % REMOVED_PER_TICK === 0) await sys.nextTurn()
        if (this.#isClosed) return
        if (!this.#succeeded(sys.unlinkat(sys.AT_FDCWD, `${this.#home}/${id}/${name}`))) return
      }
      this.#succeeded(sys.unlinkat(sys.AT_FDCWD, `${this.#home}/${id}`, sys.AT_REMOVEDIR))
    }
  }

  close(): void {
    this.#isClosed = true
    for (const name of this.#open.keys()) this.release(name)
  }

  #admit(name: string): boolean {
    if (this.refusal() !== undefined || isAtLimit(this.#env, 'rangeRecords', this.#names.size))
      return false
    this.#id ??= this.#attempt(() => {
      const id = gfidText(this.#env.random.uuid())
      sys.mkdirSync(dirname(this.#seal), { recursive: true, mode: 0o700 })
      sys.writeFileSync(this.#seal, this.#sealOf(id), { mode: 0o600 })
      sys.mkdirSync(`${this.#home}/${id}`, { recursive: true, mode: 0o700 })
      return id
    })
    if (this.#id !== undefined) this.#names.add(name)
    return this.#id !== undefined
  }

  /** Throws unless the next start will notice a power failure. */
  #sealOf(id: string): string {
    return `${id} ${this.#custody.claim()} ${this.#custody.lastLoss}\n`
  }

  #descriptor(name: string, flags: number): number {
    const fd = this.#open.get(name) ?? sys.openat(sys.AT_FDCWD, this.#path(name), flags, 0o600)
    if (fd >= 0 && exceeds(this.#env, 'openRecords', this.#open.set(name, fd).size))
      this.release(this.#open.keys().next().value as string)
    return fd
  }

  #revoke(path: string): void {
    this.#revoked.add(path)
    this.#succeeded(-(this.refusal()?.errno ?? 0))
  }

  #path(name: string): string {
    return `${this.#home}/${this.#id}/${name}`
  }

  #attempt<T>(action: () => T): T | undefined {
    try {
      return action()
    } catch (error) {
      const { syscall, errno = -Errno.EIO } = error as NodeJS.ErrnoException
      if (syscall === undefined) throw error
      this.#succeeded(errno)
      return undefined
    }
  }

  #succeeded(result: number): boolean {
    if (result < 0)
      this.#env.log.warning('a record of changes has failed, so a heal may compare whole files', {
        error: errnoText(-result),
      })
    return result >= 0
  }
}
