/**
 * BlamingDirectories: the directories whose first blame of another brick may not be on the disk. On btrfs
 * the sync of a file stores its name, but not the counters of its directory. After a power failure the
 * blamed brick could pass for current, and a heal from it would remove the synced file.
 */

import { type Gfid, isAtLimit, isGone, OpenFlag, ROOT_CTX, type XlatorSelf } from '@ashlar/core'

type Self = Omit<XlatorSelf, 'options'>

export class BlamingDirectories {
  readonly #self: Self
  readonly #syncBrick: () => Promise<number>
  /** Undefined if the whole brick must be synced. */
  #unsynced: Set<Gfid> | undefined = new Set()

  constructor(self: Self, syncBrick: () => Promise<number>) {
    this.#self = self
    this.#syncBrick = syncBrick
  }

  add(directory: Gfid): void {
    if (this.#unsynced?.has(directory) !== false) return
    if (isAtLimit(this.#self.env, 'blamingDirectories', this.#unsynced.size))
      this.#unsynced = undefined
    else this.#unsynced.add(directory)
  }

  /** Returns 0 or −errno. Calls must not overlap. */
  async sync(): Promise<number> {
    const due = this.#unsynced
    this.#unsynced = new Set()
    const synced = await Promise.all([...(due ?? [])].map(gfid => this.#syncDirectory(gfid)))
    const result = due === undefined || synced.includes(false) ? await this.#syncBrick() : 0
    if (result < 0) this.#unsynced = undefined
    return result
  }

  async #syncDirectory(gfid: Gfid): Promise<boolean> {
    const self = this.#self
    const fd = self.anonymousFd(self.inodes.obtain(gfid), OpenFlag.RDONLY)
    const reply = await self.child
      .fsyncdir(ROOT_CTX, { fd, datasync: false })
      .finally(() => fd.unref())
    return reply.ok || isGone(reply)
  }
}
