/**
 * Housekeeping: a brick's periodic tasks. Checks free space and the disk's health, and empties the
 * landfill directory. Facts: posix-helpers.c.
 */

import { rm, readdir, writeFile } from 'node:fs/promises'
import { type Gfid, NULL_GFID, type Statfs, type Timer } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { Brick } from './brick.ts'
import { eraseName } from './names-record.ts'

const SPACE_MS = 5000
const LANDFILL_MS = 10_000

export class Housekeeping {
  readonly #brick: Brick
  readonly #timers = new Set<Timer>()
  #stopped = false
  /** The last health check failed. */
  #failed = false

  constructor(brick: Brick) {
    this.#brick = brick
  }

  start(): void {
    this.#checkSpace()
    this.#every(SPACE_MS, () => this.#checkSpace())
    this.#every(LANDFILL_MS, () => this.#clearLandfill())
    const seconds = this.#brick.self.options['health-check-interval']
    if (seconds > 0) this.#every(seconds * 1000, () => this.#checkHealth())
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

  /**
   * Takes the brick down while its disk fails a small write, so that clients use other replicas. A
   * full disk is not a failure.
   */
  async #checkHealth(): Promise<void> {
    const { self, root } = this.#brick
    const error = await this.#writeTime()
    if (this.#stopped || (error !== undefined) === this.#failed) return
    this.#failed = error !== undefined
    const details = error === undefined ? { brick: root } : { brick: root, error: String(error) }
    if (this.#failed) self.env.log.critical('the brick failed its health check', details)
    else self.env.log.warning('the brick passes its health check again', details)
    self.notify({ kind: this.#failed ? 'child-down' : 'child-up' })
  }

  async #writeTime(): Promise<Error | undefined> {
    const { self, root } = this.#brick
    try {
      await writeFile(`${root}/.glusterfs/health_check`, `${self.env.clock.wall().sec}`)
      return undefined
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      return code === 'ENOSPC' || code === 'EDQUOT' ? undefined : (error as Error)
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
