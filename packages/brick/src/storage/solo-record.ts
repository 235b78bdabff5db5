/**
 * The solo record, `.glusterfs/solo`: a brick of a pair may serve without its partner after a
 * restart (features/index/pair). A brick that cannot store the record only loses that right, so no
 * change waits for the record.
 */

import * as sys from '@ashlar/sys'
import type { Brick } from './posix/brick.ts'
import { attempt, readText, syncDirectory } from './posix/custody.ts'

export class SoloRecord {
  readonly #brick: Brick
  readonly #home: string
  readonly #path: string

  constructor(brick: Brick) {
    this.#brick = brick
    this.#home = `${brick.root}/.glusterfs`
    this.#path = `${this.#home}/solo`
  }

  /** False if GlusterFS has served the brick since, because GlusterFS does not remove the record. */
  get exists(): boolean {
    const { id } = this.#brick.custody
    return id !== undefined && readText(this.#path) === id
  }

  /**
   * Returns false if the record may not be on the disk. The brick is synced first: after a power
   * failure, the record must not exist without the changes and the blame that came before it.
   */
  async write(): Promise<boolean> {
    if ((await this.#brick.syncAll()) < 0) return false
    return this.#durably(() =>
      sys.writeFileSync(this.#path, this.#brick.custody.claim(), { flush: true }),
    )
  }

  /** Returns false if the record may still be on the disk. */
  remove(): boolean {
    return this.#durably(() => sys.rmSync(this.#path, { force: true }))
  }

  #durably(change: () => void): boolean {
    const isDone = attempt(() => {
      change()
      syncDirectory(this.#home)
      return true
    })
    return isDone === true
  }
}
