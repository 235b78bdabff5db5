/**
 * Files that were unlinked but open when the brick stopped, or that a move has carried to it. They wait for
 * their clients to open them again.
 */

import { type Gfid, type Inode, parseGfid } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { Brick } from './brick.ts'
import { releaseUnlinked } from './remove.ts'

/** Left by a move. */
export const CARRIED_MARKER = '.glusterfs/unlink/.carried'
/** From the start of the brick. */
export const CARRIED_MS = 300_000

export function hasCarriedFiles(root: string): boolean {
  return sys.existsSync(`${root}/${CARRIED_MARKER}`)
}

export function unlinkedGfids(root: string): Gfid[] {
  return sys.readdirSync(`${root}/.glusterfs/unlink`).flatMap(name => parseGfid(name) ?? [])
}

export class CarriedFiles {
  readonly #brick: Brick
  readonly #waiting = new Set<Gfid>()
  #keepsAll = false

  constructor(brick: Brick) {
    this.#brick = brick
  }

  /** Call at the start. Returns true if any file waits. */
  adopt(): boolean {
    const { root, custody } = this.#brick
    for (const gfid of unlinkedGfids(root)) this.#waiting.add(gfid)
    // Such a file may have lost writes, and the comparison with the other bricks finds only files with a name.
    if (custody.lastStop === 'power-failure' && !hasCarriedFiles(root)) this.drop()
    return this.#waiting.size > 0
  }

  /** The brick stops. The next process decides. */
  keepAll(): void {
    this.#keepsAll = true
  }

  /** True if the last close must not delete the file, because another client may open it again. */
  keeps({ gfid }: Inode): boolean {
    return this.#keepsAll || this.#waiting.has(gfid)
  }

  /** Ends the wait, and deletes the files that no client has opened. */
  drop(): void {
    const brick = this.#brick
    if (this.#waiting.size === 0) return
    for (const gfid of this.#waiting) {
      const inode = brick.self.inodes.obtain(gfid)
      if (brick.state(inode).openFds === 0) releaseUnlinked(brick, inode)
    }
    this.forget()
  }

  /** Also called when a new move begins, which owns the files. */
  forget(): void {
    this.#waiting.clear()
    sys.rmSync(`${this.#brick.root}/${CARRIED_MARKER}`, { force: true })
  }
}
