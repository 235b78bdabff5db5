/** Objects: makes the data and the attributes of the secondary's objects equal to the primary's. */

import {
  type Gfid,
  type Iatt,
  isGone,
  KeyedMutex,
  type Range,
  RangeSet,
  S_IFMT,
  Semaphore,
  UNSEALED_KEY,
} from '@ashlar/core'
import type { Attributes, Stamp } from '../protocol.ts'
import { FopError, type Found, type GfidVolume } from '../volume.ts'
import type { ObjectChange } from './changes.ts'
import type { Failures } from './failures.ts'
import type { Link } from './link.ts'
import { CHUNK_BYTES, Transfer } from './transfer.ts'

/** Fills a link of 300 MB/s with round trips of 50 ms. */
const WINDOW_BYTES = 64 * CHUNK_BYTES
const FILES_PER_JOB = 48
/** Files that a round remembers, so that it sends each only once. */
const REMEMBERED_MAX = 500_000
const EVERYTHING: readonly Range[] = [[0, Number.POSITIVE_INFINITY]]

/** `created`: the secondary has just created the object. `compare`: nothing is known of it. */
export type Work = ObjectChange | 'created' | 'compare' | 'attributes'

export interface MirrorDeps {
  readonly volume: GfidVolume
  readonly link: Link
  readonly failures: Failures
  readonly settings: () => MirrorSettings
  /** A file whose ctime is before this second has been replicated, if its attributes are equal. */
  readonly trustedBefore: () => number
  /** Gets each file that a WORM secondary may not have sealed yet. */
  readonly noteUnsealed: (gfid: Gfid, whole: boolean) => void
}

export interface MirrorSettings {
  readonly jobs: number
  readonly ignoreDeletes: boolean
  readonly xattrs: boolean
  readonly acls: boolean
}

export class Objects {
  /** The most objects in flight. */
  readonly concurrency: number
  /** Objects that were updated. */
  updated = 0
  readonly #deps: MirrorDeps
  readonly #slots: Semaphore
  readonly #window = new Semaphore(WINDOW_BYTES)
  readonly #mutex = new KeyedMutex<Gfid>()
  /** Files whose data this round has sent or compared in full. */
  readonly #complete = new Set<Gfid>()
  /** The growth of files that was sent in this round and in the last, perhaps before its records. */
  #ahead = [new Map<Gfid, Range>(), new Map<Gfid, Range>()] as const

  constructor(deps: MirrorDeps) {
    this.#deps = deps
    this.concurrency = deps.settings().jobs * FILES_PER_JOB
    this.#slots = new Semaphore(this.concurrency)
  }

  beginRound(): void {
    this.#complete.clear()
  }

  /** Call before the journal is read. */
  beginPortion(): void {
    this.#ahead = [new Map(), this.#ahead[0]]
  }

  /** True if a listing shows that the file needs no work. */
  isReplicated(stat: Iatt, theirs: Stamp): boolean {
    return !stat.isDirectory && stat.ctime < this.#deps.trustedBefore() && isEqual(stat, theirs)
  }

  /** Records a failure instead of throwing FopError. Returns true for a directory. */
  async sync(gfid: Gfid, work: Work): Promise<boolean> {
    const { volume, failures } = this.#deps
    const run = async (): Promise<boolean> => {
      if (this.#complete.has(gfid)) return false
      using found = await volume.find(gfid)
      try {
        if (found !== undefined) await this.#sync(found, work)
      } catch (error) {
        // A later record removes an object that has just been deleted.
        if (!(error instanceof FopError && isGone(error)) || (await volume.exists(gfid)))
          throw error
      }
      return found?.stat.isDirectory === true
    }
    const locked = (): Promise<boolean> => this.#mutex.run(gfid, () => this.#slots.run(run))
    return (await failures.attempt({ gfid }, locked)) === true
  }

  async #sync(object: Found, work: Work): Promise<void> {
    const { volume, link } = this.#deps
    const { gfid, stat } = object
    const theirs = work === 'created' ? undefined : await link.call('stat', gfid)
    // The object has no entry on the secondary yet. It is sent when it gets one.
    if (work !== 'created' && theirs === undefined) return
    const whole = work === 'created' || work === 'compare' || (work !== 'attributes' && work.whole)
    const unsealed = theirs?.xattrs.some(({ name }) => name === UNSEALED_KEY) ?? stat.isRegular
    if (unsealed) this.#deps.noteUnsealed(gfid, whole)
    if (work === 'compare' && theirs && this.isReplicated(stat, theirs.stamp)) return
    const attributes = { stamp: stat, xattrs: await this.#xattrs(object) }
    const transfer = new Transfer(volume, link, this.#window, object)
    const { send, verify } = stat.isRegular
      ? this.#plan(object, theirs?.stamp.size ?? 0, whole ? undefined : work)
      : { send: [], verify: [] }
    if (verify.length > 0) await transfer.verify(verify)
    if (
      transfer.hasSent ||
      send.length > 0 ||
      theirs === undefined ||
      !hasAttributes(theirs, attributes)
    ) {
      await transfer.send(send, attributes)
      this.updated += 1
    }
    if (whole && !stat.isDirectory && this.#complete.size < REMEMBERED_MAX) this.#complete.add(gfid)
  }

  /**
   * Growth is sent whatever the records say. Shard stores a size after its data, so the record of
   * that data may have been replicated while the file was still too short to have it.
   */
  #plan({ gfid, stat }: Found, theirSize: number, work: Work | undefined) {
    const common = Math.min(stat.size, theirSize)
    const change = typeof work === 'object' ? work : undefined
    const written = change?.send.list(0, common) ?? []
    const ahead = this.#ahead[1].get(gfid)
    const send = new RangeSet().addAll(written)
    if (ahead !== undefined) send.take(...ahead)
    const doubted = work === undefined ? EVERYTHING : (change?.verify.list() ?? [])
    const changed = new RangeSet().addAll(doubted).addAll(written).list(0, common)
    const verify = changed.flatMap(range => send.gaps(...range))
    if (stat.size - common > CHUNK_BYTES) this.#ahead[0].set(gfid, [common, stat.size])
    return { send: send.add(common, stat.size).list(), verify }
  }

  async #xattrs(object: Found): Promise<Attributes['xattrs']> {
    const { xattrs, acls } = this.#deps.settings()
    const all = await this.#deps.volume.xattrs(object)
    return all.filter(({ name }) => (name.startsWith('system.') ? acls : xattrs))
  }
}

/** The atime is replicated, but is no reason for an update. Neither is a directory's size. */
function isEqual(own: Stamp & Iatt, theirs: Stamp): boolean {
  const keys = ['uid', 'gid', 'mtime', 'mtimeNsec', 'ctime', 'ctimeNsec'] as const
  const mode = own.isSymlink ? (theirs.mode & S_IFMT) === own.type : theirs.mode === own.mode
  return (
    mode &&
    keys.every(key => own[key] === theirs[key]) &&
    (!own.isRegular || own.size === theirs.size)
  )
}

function hasAttributes(theirs: Attributes, own: Attributes & { stamp: Iatt }): boolean {
  const same = ({ name, value }: Attributes['xattrs'][number], at: number): boolean =>
    theirs.xattrs[at]?.name === name && theirs.xattrs[at].value.equals(value)
  return (
    isEqual(own.stamp, theirs.stamp) &&
    own.xattrs.length === theirs.xattrs.length &&
    own.xattrs.every(same)
  )
}
