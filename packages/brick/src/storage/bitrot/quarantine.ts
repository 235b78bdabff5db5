/**
 * Quarantine: the files that have failed their signatures. A *marked* file fails reads and writes, as
 * in GlusterFS. A *suspect* stays in use: its signature is foreign and may just be stale, or it was
 * unreadable and no other brick has it.
 */

import { assert, type Gfid, gfidText, parseGfid } from '@ashlar/core'
import type { Verification } from '@ashlar/formats'
import type { LinkDirectory } from '../../features/index/link-directory.ts'
import type { LocalStorage } from '../../services.ts'
import { must, pathOf } from '../disk.ts'
import { BAD_FILE_KEY, BAD_FILE_VALUE, readSigning, SIGNATURE_KEY } from './format.ts'
import { gfidList, QUARANTINE_DIRECTORY, SUSPECTS_DIRECTORY } from './marks.ts'
import type { DamagedFile } from './protocol.ts'
import type { BitrotState } from './state.ts'

/** Bounds the memory. Further marked files are recognized by their xattrs, and found again by a scrub. */
const FILES_MAX = 100_000
const LISTED_MAX = 100
const REPAIRS_KEPT = 20
/** Between two attempts to repair a file. */
const RETRY_MS = 600_000

interface Damage {
  readonly marked: boolean
  /** It counts as an error. A suspect does so only if the other bricks do not clear it. */
  confirmed: boolean
  reason: string | null
  /** Monotonic. */
  retryAt: number
  /** A heal has truncated the file since its mark, so none of the damaged data is left. */
  isEmptied?: true
}

export class Quarantine {
  /** See `BitrotSettings.compared`. */
  compared = false
  readonly #storage: LocalStorage
  readonly #state: BitrotState
  readonly #files = new Map<Gfid, Damage>()
  readonly #marked: LinkDirectory
  readonly #suspects: LinkDirectory
  readonly #filesMax: number
  /** Some marked files are not in `#files`. */
  #overflowed = false

  constructor(storage: LocalStorage, state: BitrotState, filesMax = FILES_MAX) {
    this.#filesMax = filesMax
    this.#storage = storage
    this.#state = state
    const { root, self } = storage.brick
    this.#marked = gfidList(`${root}/${QUARANTINE_DIRECTORY}`, self.env.random)
    this.#suspects = gfidList(`${root}/${SUSPECTS_DIRECTORY}`, self.env.random)
    for (const marked of [false, true]) {
      for (const name of this.#list(marked).names()) {
        const gfid = parseGfid(name)
        if (gfid !== undefined) this.#remember(gfid, marked, marked)
      }
    }
  }

  get isEmpty(): boolean {
    return this.#files.size === 0 && !this.#overflowed
  }

  has(gfid: Gfid): boolean {
    return this.#current(gfid) !== undefined
  }

  isMarked(gfid: Gfid): boolean {
    return this.#current(gfid)?.marked === true
  }

  /** Lists a file that carries a mark but no entry, as after a brick move. Returns true if it is marked. */
  adopt(gfid: Gfid): boolean {
    if (!this.#hasMark(gfid)) return false
    if (!this.#files.has(gfid)) this.#add(gfid, true, true)
    return true
  }

  /** Call in the tick of the verdict on a signed file. Throws if a mark cannot be changed. */
  judge(gfid: Gfid, { verdict, foreign, hash }: Verification): void {
    if (verdict === 'good') return this.acquit(gfid)
    assert(verdict === 'bad', 'only a file that fails a signature is marked')
    if (this.isMarked(gfid)) return
    const { brick } = this.#storage
    const { compared } = this
    const file = { gfid: gfidText(gfid), path: pathOf(brick, gfid) ?? '' }
    const unreadable = hash === undefined
    brick.self.env.log.error(
      unreadable ? 'the disk cannot read a file' : 'a file does not match its signature',
      file,
    )
    if (foreign !== true || !compared) this.#state.data.counts.errors += 1
    // A read error may pass, and the disk itself fails the reads until then.
    if (foreign === true || (unreadable && !compared)) this.#add(gfid, false, !compared)
    else this.#mark(gfid)
  }

  /** The file matches its signature again, as after a cable fault. Throws. */
  acquit(gfid: Gfid): void {
    if (!this.has(gfid)) return
    this.#unmark(gfid)
    const { log } = this.#storage.brick.self.env
    log.warning('a file matches its signature again', { gfid: gfidText(gfid) })
  }

  #mark(gfid: Gfid): void {
    const { brick, journal } = this.#storage
    this.#suspects.remove(gfidText(gfid))
    this.#add(gfid, true, true)
    journal.add([{ kind: 'object', gfid }], 'heal')
    must(
      brick.xattrs.set(brick.handles.currentPath(gfid), BAD_FILE_KEY, BAD_FILE_VALUE, 0),
      'mark a file',
    )
  }

  #unmark(gfid: Gfid): void {
    const { brick, journal } = this.#storage
    const path = brick.handles.currentPath(gfid)
    journal.add([{ kind: 'object', gfid }], 'heal')
    if (this.#hasMark(gfid)) must(brick.xattrs.remove(path, BAD_FILE_KEY), 'remove a mark')
    this.#forget(gfid)
  }

  /** The data is right. The signature is removed, because it may not describe that data. Throws. */
  release(gfid: Gfid, repaired: boolean): void {
    const { brick } = this.#storage
    const damage = this.#current(gfid)
    if (damage === undefined && !repaired) return
    this.#unmark(gfid)
    brick.xattrs.remove(brick.handles.currentPath(gfid), SIGNATURE_KEY)
    if (damage === undefined || !(repaired || damage.marked)) return
    const { data } = this.#state
    const repair = { gfid: gfidText(gfid), path: pathOf(brick, gfid) ?? null }
    const number = (data.repairs.at(-1)?.number ?? 0) + 1
    data.repairs = [...data.repairs, { ...repair, number }].slice(-REPAIRS_KEPT)
    data.counts.repaired += 1
    if (!damage.confirmed) data.counts.errors += 1
    this.#state.save()
    brick.self.env.log.warning('a damaged file is repaired', { ...repair, path: repair.path ?? '' })
  }

  emptied(gfid: Gfid): void {
    const damage = this.#current(gfid)
    if (damage?.marked === true) damage.isEmptied = true
  }

  isEmptied(gfid: Gfid): boolean {
    return this.#current(gfid)?.isEmptied === true
  }

  /** Throws if a file that `differs` cannot be marked. */
  unrepaired(gfid: Gfid, reason: string, differs = false): void {
    if (differs && !this.has(gfid)) this.#mark(gfid)
    const damage = this.#current(gfid)
    if (damage === undefined) return
    if (!damage.confirmed) this.#state.data.counts.errors += 1
    const retryAt = this.#storage.brick.self.env.clock.monotonic() + RETRY_MS
    Object.assign(damage, { confirmed: true, reason, retryAt })
  }

  /** Makes every file due for another attempt. */
  retryAll(): void {
    for (const damage of this.#files.values()) damage.retryAt = 0
  }

  /** Some of the files to repair now. They move to the end, so that none holds up the others. */
  due(): Gfid[] {
    const now = this.#storage.brick.self.env.clock.monotonic()
    const due = this.#first(({ retryAt }) => retryAt <= now)
    for (const [gfid, damage] of due) if (this.#files.delete(gfid)) this.#files.set(gfid, damage)
    return due.map(([gfid]) => gfid)
  }

  report(): { damagedCount: number; damaged: DamagedFile[] } {
    const damaged = this.#first(({ confirmed }) => confirmed).map(([gfid, { reason }]) => ({
      gfid: gfidText(gfid),
      path: pathOf(this.#storage.brick, gfid) ?? null,
      reason,
    }))
    let damagedCount = 0
    for (const { confirmed } of this.#files.values()) damagedCount += Number(confirmed)
    return { damagedCount, damaged }
  }

  #first(wanted: (damage: Damage) => boolean): [Gfid, Damage][] {
    const found: [Gfid, Damage][] = []
    for (const [gfid, damage] of this.#files) {
      if (!wanted(damage) || !this.has(gfid)) continue
      if (found.push([gfid, damage]) === LISTED_MAX) break
    }
    return found
  }

  /** Forgets a file that was deleted, or a suspect that was changed. */
  #current(gfid: Gfid): Damage | undefined {
    const damage = this.#files.get(gfid)
    if (damage === undefined)
      return this.#overflowed && this.#hasMark(gfid) ? this.#remember(gfid, true, true) : undefined
    const { xattrs, handles } = this.#storage.brick
    const stays = damage.marked
      ? this.#hasMark(gfid)
      : readSigning(xattrs, handles.currentPath(gfid)).signed !== undefined
    if (!stays) this.#forget(gfid)
    return stays ? damage : undefined
  }

  #hasMark(gfid: Gfid): boolean {
    const { xattrs, handles } = this.#storage.brick
    return typeof xattrs.get(handles.currentPath(gfid), BAD_FILE_KEY) !== 'number'
  }

  #add(gfid: Gfid, marked: boolean, confirmed: boolean): void {
    this.#list(marked).add(gfidText(gfid))
    this.#remember(gfid, marked, confirmed)
  }

  #remember(gfid: Gfid, marked: boolean, confirmed: boolean): Damage {
    const damage = { marked, confirmed, reason: null, retryAt: 0 }
    if (this.#files.size < this.#filesMax || this.#files.has(gfid)) this.#files.set(gfid, damage)
    else this.#overflowed ||= marked
    return damage
  }

  #forget(gfid: Gfid): void {
    const damage = this.#files.get(gfid)
    if (damage !== undefined || this.#overflowed)
      this.#list(damage?.marked ?? true).remove(gfidText(gfid))
    this.#files.delete(gfid)
  }

  #list(marked: boolean): LinkDirectory {
    return marked ? this.#marked : this.#suspects
  }
}
