/**
 * Housekeeping: a brick's periodic tasks. Checks free space and the disk's health, and empties the
 * landfill directory. Facts: posix-helpers.c.
 */

import { constants } from 'node:fs'
import { open, readdir, rm } from 'node:fs/promises'
import { Errno, errnoText, type Gfid, NULL_GFID, type Statfs, type Timer } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { Brick } from './brick.ts'
import { eraseName } from './names-record.ts'

const SPACE_MS = 5000
const LANDFILL_MS = 10_000
/** From a failed health check to the one that confirms it. */
const RECHECK_MS = 2000
/** A full disk and an exhausted process are no failures of the disk. */
const SHORTAGES: ReadonlySet<number> = new Set([
  Errno.ENOSPC,
  Errno.EDQUOT,
  Errno.EMFILE,
  Errno.ENFILE,
  Errno.ENOMEM,
])

export class Housekeeping {
  readonly #brick: Brick
  readonly #timers = new Set<Timer>()
  #stopped = false
  /** The last health check failed. */
  #failed = false
  /** Monotonic. */
  #checkedAt = 0

  constructor(brick: Brick) {
    this.#brick = brick
  }

  start(): void {
    this.#checkSpace()
    this.#every(SPACE_MS, () => this.#checkSpace())
    this.#every(LANDFILL_MS, () => this.#clearLandfill())
    this.#checkedAt = this.#brick.self.env.clock.monotonic()
    this.#every(RECHECK_MS, () => this.#checkHealth())
  }

  stop(): void {
    this.#stopped = true
    for (const timer of this.#timers) timer.cancel()
    this.#timers.clear()
  }

  #every(ms: number, action: () => void | Promise<void>): void {
    const timer = this.#brick.self.env.clock.after(ms, () => {
      this.#timers.delete(timer)
      if (this.#stopped) return
      Promise.resolve(action()).then(
        () => this.#every(ms, action),
        () => this.#every(ms, action),
      )
    })
    this.#timers.add(timer)
  }

  #checkSpace(): void {
    const statfs = sys.statvfs(this.#brick.root)
    if (typeof statfs !== 'number')
      this.#brick.reserveReached =
        statfs.bavail * statfs.frsize < reservedBytes(this.#brick, statfs)
  }

  async #clearLandfill(): Promise<void> {
    const path = `${this.#brick.root}/.glusterfs/landfill`
    for (const name of await readdir(path)) {
      await this.#dropHandles(`${path}/${name}`)
      await rm(`${path}/${name}`, { recursive: true, force: true })
    }
  }

  /** Removes the gfid handles of a deleted tree, except for files with another hard link. */
  async #dropHandles(directory: string): Promise<void> {
    const { handles } = this.#brick
    const parent = this.#brick.storedGfid(directory)
    for (const entry of await readdir(directory, { withFileTypes: true })) {
      const path = `${directory}/${entry.name}`
      const gfid = this.#brick.storedGfid(path)
      if (entry.isDirectory()) {
        await this.#dropHandles(path)
        const handle = handles.readDirectoryHandle(gfid)
        if (typeof handle === 'number' || handle.parent !== parent || handle.name !== entry.name)
          continue
        // The directory may have been recreated elsewhere, and the handle then leads there.
        if (handles.directory(gfid) >= 0) continue
        handles.unlink(gfid)
      } else if (gfid !== NULL_GFID) {
        const stat = new sys.Stat()
        const found = sys.statat(sys.AT_FDCWD, handles.path(gfid), stat)
        // Two links are this entry and the handle, so there is no other.
        if (found === 0 && stat.nlink === 2) handles.unlink(gfid)
        else if (found === 0) this.#forgetName(gfid, parent, entry.name)
        sys.unlinkat(sys.AT_FDCWD, path)
      }
    }
  }

  /**
   * Removes this link's gfid2path xattr from a file with other links, unless the link has been
   * recreated.
   */
  #forgetName(gfid: Gfid, parent: Gfid, name: string): void {
    const { handles } = this.#brick
    const directory = handles.directory(parent)
    if (directory >= 0 && sys.statat(directory, name, new sys.Stat()) === 0) return
    eraseName(this.#brick, handles.path(gfid), { parent, name })
  }

  /** Takes the brick down while its disk fails a small write, so that clients use other replicas. */
  async #checkHealth(): Promise<void> {
    const { self, root } = this.#brick
    const { clock, log } = self.env
    const intervalMs = self.options['health-check-interval'] * 1000
    const due = intervalMs > 0 && clock.monotonic() - this.#checkedAt >= intervalMs
    if (!due && !this.#failed) return
    this.#checkedAt = clock.monotonic()
    const errno = await this.#writeTime()
    if (this.#stopped) return
    if (errno === undefined) {
      if (!this.#failed) return
      this.#failed = false
      log.warning('the brick passes its health check again', { brick: root })
      self.notify({ kind: 'child-up' })
    } else if (!this.#failed) {
      this.#failed = true
      log.critical('the brick failed its health check', { brick: root, error: errnoText(errno) })
      self.notify({ kind: 'child-down' })
    } else if (errno !== Errno.ENOENT) {
      // glusterd itself notices a directory that was deleted or unmounted.
      self.notify({ kind: 'disk-failed', error: errnoText(errno) })
    }
  }

  /**
   * Returns an errno if the disk fails. Syncing an overwrite reaches the device without a journal
   * commit. After a failure the file gets a new block, so that one bad sector stops no brick.
   */
  async #writeTime(): Promise<number | undefined> {
    const { self, root } = this.#brick
    const flags = constants.O_WRONLY | constants.O_CREAT | (this.#failed ? constants.O_TRUNC : 0)
    try {
      const file = await open(`${root}/.glusterfs/health_check`, flags)
      try {
        await file.write(`${self.env.clock.wall().sec}`)
        await file.datasync()
      } finally {
        await file.close()
      }
      return undefined
    } catch (error) {
      const errno = Math.abs((error as NodeJS.ErrnoException).errno ?? Errno.EIO)
      return SHORTAGES.has(errno) ? undefined : errno
    }
  }
}

/** The bytes that the option `reserve` withholds from users. */
export function reservedBytes(brick: Brick, statfs: Statfs): number {
  const reserve = brick.self.options.reserve
  if ('percent' in reserve)
    return Math.floor((statfs.blocks * statfs.frsize * reserve.percent) / 100)
  // Below 100 a plain number means percent, too.
  return reserve.bytes < 100
    ? Math.floor((statfs.blocks * statfs.frsize * reserve.bytes) / 100)
    : reserve.bytes
}
