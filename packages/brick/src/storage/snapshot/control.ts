/** SnapshotControl: executes the control call `snapshot`, and frees the space of deleted trees. */

import type { Timer } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { attempt } from '../posix/custody.ts'
import {
  checkUuid,
  completePath,
  deleteSnapshot,
  discard,
  listSnapshots,
  partialPath,
  purgeSnapshots,
  readRecord,
} from './layout.ts'
import { SNAPSHOT_CONSUMER } from './mirror-builder.ts'
import type { SnapshotReport, SnapshotRequest } from './protocol.ts'
import { Taking, type TakingDeps } from './taking.ts'

/** glusterd deletes a snapshot by a rename, and does not notify the brick. */
const PURGE_INTERVAL_MS = 10_000

export class SnapshotControl {
  readonly #deps: TakingDeps
  readonly #stopped = new AbortController()
  /** The current snapshot, or the last one. */
  #taking: Taking | undefined
  #timer: Timer | undefined
  #purging: Promise<void> | undefined
  #purgeError = ''

  constructor(deps: TakingDeps) {
    const { root } = deps.brick
    this.#deps = deps
    deps.journal.unsubscribe(SNAPSHOT_CONSUMER)
    for (const id of attempt(() => listSnapshots(root))?.incomplete ?? [])
      this.#tolerate(() => discard(root, partialPath(root, id)))
    this.#purgeLater()
  }

  /** Rejects if the request cannot be met. Repeating a request changes nothing. */
  async snapshot(request: SnapshotRequest): Promise<SnapshotReport> {
    const { action } = request
    const id = checkUuid(request.id, 'snapshot id')
    if (action === 'prepare') await this.#prepare(request)
    else if (action === 'abort') await this.#abort(id)
    const taking = this.#taking?.id === id ? this.#taking : undefined
    if (action === 'drain' || action === 'hold' || action === 'cut') {
      if (taking === undefined) throw new Error('the brick has restarted since the snapshot began')
      await taking[action]()
    } else if (action === 'release') taking?.release()
    else if (action !== 'prepare' && action !== 'report' && action !== 'abort')
      throw new Error(`the brick does not know the action ${JSON.stringify(action)}`)
    if (taking !== undefined && taking.phase !== 'done') return taking.report(request.directories)
    const path = completePath(this.#deps.brick.root, id)
    const { files = 0, bytes = 0, omitted } = taking?.report() ?? {}
    const method = readRecord(path, this.#deps.brick.self.env.log)?.method ?? null
    return {
      phase: sys.existsSync(path) ? 'done' : 'unknown',
      method,
      files,
      bytes,
      omitted,
      error: null,
    }
  }

  async stop(): Promise<void> {
    this.#stopped.abort()
    this.#timer?.cancel()
    this.#taking?.fail(new Error('the brick is stopping'))
    await this.#taking?.ended
    await this.#purging
  }

  async #prepare({ id, volumeId, recycle = false }: SnapshotRequest): Promise<void> {
    const { brick, gate } = this.#deps
    const checked = checkUuid(volumeId, 'volume id')
    const last = this.#taking
    if ((last?.id === id && !last.isOver) || sys.existsSync(completePath(brick.root, id))) return
    // Only one snapshot of a volume is taken at a time, so glusterd has given up on an uncut one.
    if (last?.phase !== 'finishing') last?.fail(new Error('a later snapshot has begun'))
    await last?.ended
    if (this.#taking !== last)
      return this.#prepare({ action: 'prepare', id, volumeId: checked, recycle })
    if (this.#stopped.signal.aborted) throw new Error('the brick is stopping')
    if (gate.isCommitting) throw new Error('a move of the brick is being committed')
    const taking = new Taking(this.#deps, id, checked, recycle)
    this.#taking = taking
    void taking.ended.then(() => this.#purge())
  }

  async #abort(id: string): Promise<void> {
    if (this.#taking?.id === id) {
      this.#taking.fail(new Error('it was aborted'))
      await this.#taking.ended
    }
    deleteSnapshot(this.#deps.brick.root, id)
    this.#purge()
  }

  #purgeLater(): void {
    this.#timer = this.#deps.brick.self.env.clock.after(PURGE_INTERVAL_MS, () => {
      this.#purge()
      this.#purgeLater()
    })
  }

  #purge(): void {
    this.#purging ??= purgeSnapshots(this.#deps.brick.root, this.#stopped.signal)
      .catch((error: unknown) => this.#report(error))
      .finally(() => (this.#purging = undefined))
  }

  #tolerate(action: () => void): void {
    try {
      action()
    } catch (error) {
      this.#report(error)
    }
  }

  #report(error: unknown): void {
    const reason = (error as Error).message
    if (reason !== this.#purgeError)
      this.#deps.brick.self.env.log.warning('cannot delete a tree of a snapshot', { reason })
    this.#purgeError = reason
  }
}
