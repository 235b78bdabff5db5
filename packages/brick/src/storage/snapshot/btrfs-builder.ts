/** BtrfsBuilder: a snapshot of the brick's subvolume. It is writable, for the heal that settles it. */

import * as sys from '@ashlar/sys'
import { must } from '../disk.ts'
import { removeUndoLog, sealUndoLog } from '../mirror/undo-log.ts'
import { inheritLostTimes } from '../posix/custody.ts'
import { openTree } from '../posix/setup.ts'
import { clearState, markSynced, syncTree } from './brick-state.ts'
import type { Builder, BuilderDeps } from './builder.ts'
import { setVolumeId, writeRecord } from './layout.ts'

/** btrfs flushes the dirty data while the writers are held, so little must be left. */
const SYNC_INTERVAL_MS = 1000

export class BtrfsBuilder implements Builder {
  readonly files = 0
  readonly bytes = 0
  readonly #deps: BuilderDeps
  #syncAt = 0
  #hasUndoRecords = false

  constructor(deps: BuilderDeps) {
    this.#deps = deps
  }

  async prepare(): Promise<void> {
    this.#deps.step(0)
    await syncTree(this.#deps.brick)
  }

  async catchUp(): Promise<void> {
    const { brick } = this.#deps
    const { clock } = brick.self.env
    if (clock.monotonic() < this.#syncAt) return
    await syncTree(brick)
    this.#syncAt = clock.monotonic() + SYNC_INTERVAL_MS
  }

  async cut(): Promise<void> {
    const { brick, path } = this.#deps
    brick.storeAllTimes()
    this.#hasUndoRecords = this.#deps.hasUndoRecords()
    must(await sys.snapshotSubvolume(brick.root, path), 'create a btrfs snapshot')
  }

  async finish(): Promise<void> {
    const { brick, path, volumeId } = this.#deps
    using tree = openTree(path)
    setVolumeId(tree, volumeId)
    await clearState(path, 'snapshot', ['mirrored', 'copied'])
    if (this.#hasUndoRecords) sealUndoLog(path)
    else removeUndoLog(path)
    await markSynced(tree, brick.self.env.random)
    inheritLostTimes(path, brick.custody.timesLostAt)
    writeRecord(path, { method: 'btrfs', since: 0 })
    await syncTree(tree)
  }

  async close(): Promise<void> {}
}
