/** MirrorBuilder: a snapshot as a mirror of the brick, with reflinks or as a full copy. */

import { assert, type FopArgs, type Gfid, type PlainFop } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { copyMarkedList } from '../bitrot/marks.ts'
import { must, statOf } from '../disk.ts'
import { itemsOf } from '../journal/items.ts'
import { ChangeFeed } from '../mirror/change-feed.ts'
import { INDEX_KINDS } from '../mirror/commands.ts'
import { type EarlierMirror, LocalMirror } from '../mirror/local-mirror.ts'
import type { Omitted } from '../mirror/omissions.ts'
import { sendUndoLog } from '../mirror/undo-log.ts'
import { inheritLostTimes } from '../posix/custody.ts'
import { createTree } from '../posix/setup.ts'
import type { Tree } from '../posix/tree.ts'
import { clearState, dropOtherFiles, markSynced, syncTree } from './brick-state.ts'
import type { Builder, BuilderDeps } from './builder.ts'
import { DeferredData } from './deferred-data.ts'
import { moveTree, readRecord, setVolumeId, sparePath, writeRecord } from './layout.ts'
import { adoptReservations, updateReservations } from './reservations.ts'
import { estimateSnapshot } from './space.ts'

export const SNAPSHOT_CONSUMER = 'snapshot'
/** File times come from a coarser clock than the brick's. */
const CLOCK_MARGIN_S = 2
/** The time that one `catchUp` may spend on deferred data. A cut waits for it. */
const DATA_MS_MAX = 30
/** Beyond this many changed files, some reservations are read before the cut, which bounds the memory. */
const CHANGED_FILES_MAX = 10_000

export class MirrorBuilder implements Builder {
  readonly #deps: BuilderDeps
  readonly #method: 'reflink' | 'copy'
  readonly #recycles: boolean
  /** Entries of the heal indices that have changed, as `KIND/FOLDER/NAME`. */
  readonly #indexChanges = new Set<string>()
  readonly #indexChanged = (kind: string, folder: string, name: string): void => {
    if (INDEX_KINDS.includes(kind)) this.#indexChanges.add(`${kind}/${folder}/${name}`)
  }
  /** Their reservations are read again after the release, because a large extent map would lengthen the pause. */
  readonly #changedFiles = new Set<Gfid>()
  #target: Tree | undefined
  #mirror!: LocalMirror
  /** Undefined during the first round, which copies the data itself. */
  #deferred: DeferredData | undefined
  #since = 0
  /** The running copy of deferred data after the cut. */
  #copying: Promise<void> | undefined

  constructor(deps: BuilderDeps, method: 'reflink' | 'copy', recycles: boolean) {
    this.#deps = deps
    this.#method = method
    this.#recycles = recycles
  }

  get files(): number {
    return (this.#mirror as LocalMirror | undefined)?.session.files ?? 0
  }

  get bytes(): number {
    return (this.#mirror as LocalMirror | undefined)?.session.bytes ?? 0
  }

  get omitted(): Omitted | undefined {
    return (this.#mirror as LocalMirror | undefined)?.session.omissions.report()
  }

  async prepare(): Promise<void> {
    const { brick, journal } = this.#deps
    const { env } = brick.self
    const { target, earlier } = await this.#openTarget()
    // A reflink of dirty data flushes it while the brick's writes to the file are locked out.
    await syncTree(brick)
    const step = (bytes: number): void => this.#deps.step(this.#method === 'copy' ? bytes : 0)
    const mirror = new LocalMirror({
      env,
      source: brick,
      target,
      feed: new ChangeFeed(journal, SNAPSHOT_CONSUMER),
      throttle: this.#method === 'copy' ? brick.throttle : undefined,
      earlier,
      timesLostAt: brick.custody.timesLostAt,
      step,
      willRead: gfid => brick.storeTimesOf(gfid),
      copied: async gfid => {
        if (this.#deferred === undefined) await updateReservations(brick, target, gfid)
      },
      defer: change => {
        if (this.#deferred === undefined) return false
        this.#changedFiles.add(change.gfid)
        return this.#deferred.add(change)
      },
    })
    this.#mirror = mirror
    this.#since = env.clock.wall().sec - CLOCK_MARGIN_S
    await mirror.session.begin()
    await adoptReservations(brick, target, () => mirror.pace())
    brick.storeAllTimes()
    await mirror.session.round()
    this.#deferred = new DeferredData(brick, mirror, step)
    this.#deps.indexObservers.add(this.#indexChanged)
    await mirror.session.copyIndices()
  }

  async catchUp(): Promise<void> {
    const { clock } = this.#deps.brick.self.env
    const deadline = clock.monotonic() + DATA_MS_MAX
    while (this.#deferred?.isLarge === true && clock.monotonic() < deadline)
      await this.#deferred.copyNext()
    await this.#updateReservations(
      () =>
        this.#changedFiles.size > CHANGED_FILES_MAX && clock.monotonic() < deadline + DATA_MS_MAX,
    )
    await this.#mirror.session.round()
    this.#copyIndexChanges()
  }

  async cut(): Promise<void> {
    const { brick, journal } = this.#deps
    const mirror = this.#mirror
    mirror.hurried = true
    await mirror.session.drain()
    this.#copyIndexChanges()
    this.#deps.indexObservers.delete(this.#indexChanged)
    copyMarkedList(brick, this.#target as Tree, brick.self.env.random)
    if (this.#deps.hasUndoRecords()) await sendUndoLog(brick.root, mirror.send)
    journal.unsubscribe(SNAPSHOT_CONSUMER)
    ;(this.#deferred as DeferredData).isCut = true
  }

  protect(fop: PlainFop, args: FopArgs[PlainFop]): Promise<unknown> | undefined {
    const deferred = this.#deferred
    if (deferred === undefined || deferred.isEmpty) return undefined
    // This removes a whole tree, whose files are deleted later without a fop.
    if (fop === 'rmdir' && (args as FopArgs['rmdir']).xflags !== 0) return this.#copyDeferred()
    return deferred.protect(itemsOf(this.#deps.brick, fop, args))
  }

  async finish(): Promise<void> {
    assert(this.#deferred?.isCut, 'a snapshot is cut before it is completed')
    const target = this.#target as Tree
    await this.#updateReservations(() => true)
    await this.#copyDeferred()
    await this.#mirror.finish()
    await markSynced(target, this.#deps.brick.self.env.random)
    inheritLostTimes(target.root, this.#deps.brick.custody.timesLostAt)
    writeRecord(target.root, { method: this.#method, since: this.#since })
    await syncTree(target)
  }

  async close(): Promise<void> {
    const { indexObservers, journal } = this.#deps
    indexObservers.delete(this.#indexChanged)
    journal.unsubscribe(SNAPSHOT_CONSUMER)
    await this.#copying?.catch(() => undefined)
    await this.#deferred?.close()
    this.#target?.close()
  }

  async #updateReservations(goesOn: () => boolean): Promise<void> {
    for (const gfid of this.#changedFiles) {
      if (!goesOn()) return
      this.#changedFiles.delete(gfid)
      await this.#mirror.pace()
      await updateReservations(this.#deps.brick, this.#target as Tree, gfid)
    }
  }

  #copyDeferred(): Promise<void> {
    return (this.#copying ??= (async () => {
      // The brick may already have deleted the files of a tree that waits for the purge.
      await this.#mirror.purge()
      while (this.#deferred?.isEmpty === false) {
        await this.#mirror.pace()
        await this.#deferred.copyNext()
      }
    })())
  }

  async #openTarget(): Promise<{ target: Tree; earlier: EarlierMirror | undefined }> {
    const { brick, path, volumeId, step } = this.#deps
    const earlier = this.#recycles
      ? readRecord(sparePath(brick.root), brick.self.env.log)
      : undefined
    let hasOrphans = false
    if (earlier === undefined) {
      step(this.#method === 'copy' ? (await estimateSnapshot(brick.root)).bytes : 0)
      sys.mkdirSync(path, 0o700)
    } else {
      moveTree(sparePath(brick.root), path)
      const landfill = `${path}/.glusterfs/landfill`
      hasOrphans = sys.existsSync(landfill) && sys.readdirSync(landfill).length > 0
      await clearState(path, 'snapshot', ['mirrored'])
    }
    const target = createTree(path)
    this.#target = target
    setVolumeId(target, volumeId)
    if (hasOrphans) await dropOtherFiles(brick, target, () => step(0))
    return { target, earlier }
  }

  #copyIndexChanges(): void {
    const home = `${this.#deps.brick.root}/.glusterfs/indices`
    for (const entry of this.#indexChanges) {
      const [kind = '', folder = '', name = ''] = entry.split('/')
      const index = this.#mirror.destination.index(kind)
      if (statOf(sys.AT_FDCWD, `${home}/${entry}`) !== undefined) {
        must(index.add(name, folder), 'add to a heal index')
      } else if (index.remove(name, folder) === 0 && folder !== '') {
        sys.unlinkat(sys.AT_FDCWD, `${index.path}/${folder}`, sys.AT_REMOVEDIR)
      }
    }
    this.#indexChanges.clear()
  }
}
