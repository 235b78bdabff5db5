/**
 * Session: makes the destination identical to the source, from one connection to its end. It crawls
 * the source once, from the destination's checkpoint if that is valid, and replays the journal. The steps
 * run one after the other and copy no object twice at a time, so older data never overwrites newer data.
 */

import {
  assert,
  Crawler,
  decodeName,
  type Env,
  Errno,
  type Gfid,
  gfidText,
  isAtLimit,
  isBrickEntry,
  LOST_AND_FOUND,
  NULL_GFID,
  ROOT_GFID,
  type Subdirectory,
  type Visit,
} from '@ashlar/core'
import { timesShowChanges } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import type { ClientRecords } from '../../clients/client-records.ts'
import type { Throttle } from '../../throttle.ts'
import { handlesAfter } from '../handle-crawl.ts'
import { isRegular } from '../posix/brick.ts'
import { unlinkedGfids } from '../posix/nameless-files.ts'
import { GFID_KEY } from '../posix/handles.ts'
import type { Tree } from '../posix/tree.ts'
import { UNLISTABLE } from '../xattr-names.ts'
import type { ChangeFeed } from './change-feed.ts'
import { Omissions } from './omissions.ts'
import type { DataChange, PendingChanges } from './pending-changes.ts'
import {
  directoryFd,
  fdPath,
  gfidFrom,
  isDirectory,
  isSymlink,
  must,
  pagesOf,
  stampOf,
  statOf,
  withAccess,
} from '../disk.ts'
import { CHUNK_BYTES, type ObjectCopy } from './object-copy.ts'
import { type Checkpoint, type Entry, INDEX_KINDS, type Send } from './commands.ts'
import { sendUndoLog } from './undo-log.ts'

const REMOTE = { entriesPerCommand: 128, parallelCopies: 8 }
/** A local command blocks the brick's thread, and its copies share the threads of the brick's reads. */
const LOCAL = { entriesPerCommand: 16, parallelCopies: 3 }
/** The most work that a restart loses. Each checkpoint syncs the destination's file system. */
const CHECKPOINT_MS = 10_000
/** Bounds the size of a checkpoint. */
const CHECKPOINT_TREES_MAX = 10_000
const TARGET_BYTES_MAX = 4096

const UNCHANGED: DataChange = { from: Number.POSITIVE_INFINITY, blocks: new Set() }
const WHOLE: DataChange = { from: 0, blocks: new Set() }

interface Found extends Entry {
  readonly gfid?: Gfid
  readonly stat?: sys.Stat
  /** Why the entry cannot be copied, or not in full. */
  readonly omitted?: string | undefined
}

/** A crawl or a replay. */
interface Pass {
  /** Receives the directories that have to be crawled. */
  readonly subdirectories: Subdirectory<Gfid>[]
  /** The changes that are about to be replayed. Files that are copied whole are removed. */
  readonly logged?: Map<Gfid, DataChange>
  readonly throttled?: boolean
}

export interface SessionDeps {
  readonly env: Env
  readonly tree: Tree
  /** The source's `Custody.timesLostAt`. */
  readonly timesLostAt: number
  /** Undefined if the source does not change. */
  readonly feed: ChangeFeed | undefined
  readonly throttle: Throttle | undefined
  readonly send: Send
  /** Copies the attributes and the changed data of an object that the destination has. */
  copy(copy: ObjectCopy): Promise<void>
  /** Set if the destination is in this process, and shares its thread. */
  readonly local?: boolean
}

export class Session {
  files = 0
  bytes = 0
  total: { files: number; bytes: number } | undefined
  currentFile = ''
  readonly omissions = new Omissions()
  readonly #deps: SessionDeps
  readonly #tree: Tree
  readonly #send: Send
  readonly #limits: typeof REMOTE
  readonly #feed: ChangeFeed | undefined
  #firstCrawl: Crawler<Gfid> | undefined
  /** The trees that a replay has found, until they are crawled. */
  #trees: Gfid[] = []
  /** Directories that a crawl has listed and not left. A rename can move one behind the checkpoint. */
  readonly #unfinished = new Set<Gfid>()
  /** Directories and large files that this session has compared, or queued. */
  readonly #verified = new Set<Gfid>()
  /** The unlinked files that the destination has; undefined if it takes none. */
  #unlinked: Set<Gfid> | undefined
  #trustedBefore = 0
  #inRound = false
  /** Monotonic time of the next checkpoint. */
  #checkpointAt = Number.POSITIVE_INFINITY
  #lastCheckpoint = ''

  constructor(deps: SessionDeps) {
    this.#deps = deps
    this.#tree = deps.tree
    this.#feed = deps.feed
    this.#send = deps.send
    this.#limits = deps.local === true ? LOCAL : REMOTE
  }

  /** True if the destination has every change that is complete on the source. */
  get drained(): boolean {
    return (
      this.#feed?.drained !== false && this.#firstCrawl === undefined && this.#trees.length === 0
    )
  }

  async begin(): Promise<void> {
    const { clock, log } = this.#deps.env
    const begun = await this.#send('begin', { now: clock.wall().sec, resumes: true })
    const { since, checkpoint } = typeof begun === 'number' ? { since: begun } : begun
    this.#trustedBefore = timesShowChanges(since, this.#deps.timesLostAt) ? since : 0
    if (typeof begun !== 'number') {
      this.#unlinked = new Set()
      this.#checkpointAt = clock.monotonic() + CHECKPOINT_MS
    } else if (this.#feed !== undefined) this.#feed.releasesAtOnce = true
    const resumed = this.#feed?.open(checkpoint) === true ? checkpoint : undefined
    if (resumed !== undefined) {
      log.info('the brick move goes on from its checkpoint', { files: resumed.files })
      this.#trees = resumed.trees.map(gfidFrom)
      this.files = resumed.files
      this.bytes = resumed.bytes
    }
    const after = resumed?.crawled ?? null
    // Only the first crawl is throttled. The copy of changes must be faster than the clients.
    if (after !== 'done')
      this.#firstCrawl = new Crawler({ visit: gfid => this.#visit(gfid, true), after })
  }

  /** Copies everything that has changed so far, or was never copied. */
  async round(): Promise<void> {
    assert(!this.#inRound, 'two rounds of a mirror overlap')
    this.#inRound = true
    try {
      const unlistable = this.#tree.xattrs.list(this.#tree.root) === -Errno.E2BIG
      this.#recordOmission(ROOT_GFID, { name: '', omitted: unlistable ? UNLISTABLE : undefined })
      await this.#crawlQueued()
      await this.#replay()
      await this.#crawlQueued()
      await this.#copyUnlinked()
      await this.#checkpointIfDue()
      // With changes outstanding, a staged object may be about to get a new entry.
      while (this.drained && !(await this.#send('purge', {})));
    } finally {
      this.#inRound = false
    }
  }

  /** Has the next round inspect the omitted entries again: a repair on the brick is not in the journal. */
  retryOmitted(): void {
    for (const { parent, name } of this.omissions.entries())
      if (name !== '') this.#retry(parent, name)
  }

  /** Shortens the sync that `seal` needs while clients are held. */
  async sync(): Promise<void> {
    await this.#send('sync', {})
  }

  /** The caller holds all changes. */
  async drain(): Promise<void> {
    this.#checkpointAt = Number.POSITIVE_INFINITY
    do await this.round()
    while (!this.drained)
  }

  /** The caller holds all fops. `behind` is the source's `Custody.behind`. */
  async seal(clients: ClientRecords, behind: boolean): Promise<void> {
    await this.drain()
    await this.copyIndices()
    await sendUndoLog(this.#tree.root, this.#send)
    const { timesLostAt } = this.#deps
    await this.#send('seal', { clients: [...clients.present], timesLostAt, behind })
  }

  /** Replaces the destination's heal indices. */
  async copyIndices(): Promise<void> {
    await this.#send('clearIndices', {})
    for (const kind of INDEX_KINDS) await this.#copyIndex(kind, '')
  }

  /** Counts the source's files through their handles, for the progress report. */
  async count(cancelled: () => boolean): Promise<void> {
    const total = { files: 0, bytes: 0 }
    for (let page: Gfid[] = []; (page = await handlesAfter(this.#tree, page.at(-1))).length > 0;) {
      if (cancelled()) return
      for (const gfid of page) {
        const stat = statOf(sys.AT_FDCWD, this.#tree.handles.path(gfid))
        if (stat === undefined || stat.nlink < 2) continue
        total.files += stat.nlink - 1
        if (isRegular(stat.mode)) total.bytes += stat.size
      }
    }
    this.total = total
  }

  async #crawlQueued(): Promise<void> {
    if (this.#firstCrawl !== undefined) {
      await this.#firstCrawl.run(ROOT_GFID)
      this.#firstCrawl = undefined
      if (Number.isFinite(this.#checkpointAt)) this.#checkpointAt = 0
    }
    for (let root; (root = this.#trees[0]) !== undefined; this.#trees.shift())
      await new Crawler<Gfid>({ visit: gfid => this.#visit(gfid, false) }).run(root)
    this.#unfinished.clear()
  }

  /** Called between two steps, when every change that was read from the journal has been copied. */
  async #checkpointIfDue(): Promise<void> {
    const { clock } = this.#deps.env
    if (clock.monotonic() < this.#checkpointAt || this.#trees.length > CHECKPOINT_TREES_MAX) return
    const place = this.#feed?.place
    if (place === undefined) return
    const checkpoint: Checkpoint = {
      ...place,
      crawled: this.#firstCrawl === undefined ? 'done' : this.#firstCrawl.checkpoint,
      trees: this.#trees.map(gfidText),
      files: this.files,
      bytes: this.bytes,
      // A later session must find the omitted entries again, or it would report a complete copy.
      ...(this.omissions.count > 0 && { crawled: null, files: 0, bytes: 0 }),
    }
    const text = JSON.stringify(checkpoint)
    if (text !== this.#lastCheckpoint) await this.#send('checkpoint', checkpoint)
    this.#lastCheckpoint = text
    this.#feed?.release(place.position)
    this.#checkpointAt = clock.monotonic() + CHECKPOINT_MS
  }

  async #visit(gfid: Gfid, throttled: boolean): Promise<Visit<Gfid> | undefined> {
    const directory = gfidText(gfid)
    const extra = new Set<string>()
    for (let first = 0; ;) {
      const page = await this.#send('names', { directory, first })
      if (page === null) return undefined
      if (page.length === 0) break
      const isFull = isAtLimit(this.#deps.env, 'mirrorNames', first)
      for (const name of isFull ? this.#lacking(gfid, page) : page) extra.add(name)
      first += page.length
    }
    const fd = directoryFd(this.#tree, gfid)
    if (fd === undefined) return void this.#verified.delete(gfid)
    const subdirectories: Subdirectory<Gfid>[] = []
    for (const page of pagesOf(this.#tree, fdPath(fd))) {
      for (const name of page) extra.delete(name)
      await this.#copyEntries(gfid, page, { subdirectories, throttled })
      if (this.#feed?.isBehind === true) await this.#replay()
      await this.#checkpointIfDue()
    }
    await this.#copyEntries(gfid, [...extra], { subdirectories, throttled })
    await this.#deps.copy({ gfid, change: UNCHANGED })
    return { subdirectories, leave: () => void this.#unfinished.delete(gfid) }
  }

  /** The names that the source does not have. A later removal is in the journal. */
  #lacking(directory: Gfid, names: readonly string[]): readonly string[] {
    const fd = directoryFd(this.#tree, directory)
    if (fd === undefined) return names
    return withAccess(this.#tree, fdPath(fd), () =>
      names.filter(name => statOf(fd, name) === undefined),
    )
  }

  async #replay(): Promise<void> {
    for (const changes of this.#feed?.take() ?? []) await this.#apply(changes)
  }

  async #apply({ entries, objects }: PendingChanges): Promise<void> {
    // An object that was created again has nothing in common with the one that was compared.
    for (const [gfid, { from }] of objects) if (from === 0) this.#verified.delete(gfid)
    const open = [...objects].filter(([gfid]) => this.#unlinked?.has(gfid))
    await this.#copyAll(open.map(([gfid, change]) => ({ gfid, change, unlinked: true })))
    const subdirectories: Subdirectory<Gfid>[] = []
    for (const [directory, names] of entries)
      await this.#copyEntries(directory, [...names], { subdirectories, logged: objects })
    for (const [, gfid] of subdirectories) this.#trees.push(gfid)
    await this.#copyAll([...objects].map(([gfid, change]) => ({ gfid, change })))
  }

  /** Files that are unlinked but open have no entry, and their last close is not in the journal. */
  async #copyUnlinked(): Promise<void> {
    const copied = this.#unlinked
    if (copied === undefined) return
    const present = new Set(unlinkedGfids(this.#tree.root))
    for (const gfid of [...copied, ...present]) {
      const exists = present.has(gfid)
      if (exists === copied.has(gfid)) continue
      await this.#send('unlinked', { gfid: gfidText(gfid), exists })
      if (exists) await this.#deps.copy({ gfid, change: WHOLE, unlinked: true })
    }
    this.#unlinked = present
  }

  async #copyEntries(parent: Gfid, names: readonly string[], pass: Pass): Promise<void> {
    const { subdirectories, logged } = pass
    const throttle = pass.throttled === true ? this.#deps.throttle : undefined
    for (let at = 0; at < names.length; at += this.#limits.entriesPerCommand) {
      const found = this.#inspect(parent, names.slice(at, at + this.#limits.entriesPerCommand))
      const entries = found.map(({ name, object }) => ({ name, object }))
      const results = await this.#send('entries', { directory: gfidText(parent), entries })
      // The directory is crawled when its own entry is created.
      if (results === null) return
      const copies = new Map<Gfid, ObjectCopy>()
      const path = this.#tree.handles.pathOf(parent)?.replace(/\/?$/, '/') ?? ''
      for (const [n, result] of results.entries()) {
        const { name, gfid, stat } = found[n] as Found
        if (result.outcome === 'retry') this.#retry(parent, name)
        if (gfid === undefined || stat === undefined || result.outcome === 'retry') continue
        const directory = isDirectory(stat.mode)
        if (!directory && logged === undefined) this.files += 1
        const moved = logged !== undefined && this.#unfinished.has(gfid)
        if (result.outcome !== 'created' && this.#verified.has(gfid) && !moved) continue
        const large = stat.size > CHUNK_BYTES
        if (isAtLimit(this.#deps.env, 'mirrorVerifiedObjects', this.#verified.size))
          this.#verified.clear()
        if (directory || large) this.#verified.add(gfid)
        if (directory) subdirectories.push([name, gfid])
        if (directory && logged === undefined) this.#unfinished.add(gfid)
        if (directory || copies.has(gfid)) continue
        const existed = result.outcome === 'existed'
        const same = existed && stat.ctime < this.#trustedBefore && result.stamp === stampOf(stat)
        if (same) this.bytes += stat.size
        else logged?.delete(gfid)
        // A local destination returns a stamp only if its own ctime is old, too.
        if (same && this.#deps.local === true) continue
        const progress = (bytes: number): void => {
          if (logged === undefined) this.bytes += bytes
          this.currentFile = path + name
        }
        const change = same ? UNCHANGED : WHOLE
        copies.set(gfid, { gfid, change, compare: existed && large, progress, throttle })
      }
      await this.#copyAll([...copies.values()])
    }
  }

  #retry(parent: Gfid, name: string): void {
    assert(this.#feed !== undefined, 'only a rename in the source can make an entry wait')
    this.#feed.retry(parent, name)
  }

  /** Rejects only when no copy is running any more. */
  async #copyAll(copies: readonly ObjectCopy[]): Promise<void> {
    const distinct = new Set(copies.map(({ gfid }) => gfid)).size === copies.length
    assert(distinct, 'an object is copied twice at a time, so old data could overwrite new data')
    const queue = copies.values()
    const worker = async (): Promise<void> => {
      for (const copy of queue) await this.#deps.copy(copy)
    }
    const outcomes = await Promise.allSettled(
      Array.from({ length: this.#limits.parallelCopies }, worker),
    )
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
  }

  #inspect(parent: Gfid, names: readonly string[]): Found[] {
    const tree = this.#tree
    const visible = names.filter(name => !isBrickEntry(parent, name))
    return visible.flatMap(name => {
      // Repairing a handle can evict the descriptor from the cache, so it is fetched for each entry.
      const fd = directoryFd(tree, parent)
      const found: Found =
        fd === undefined
          ? { name }
          : withAccess(tree, fdPath(fd), () => this.#inspectEntry(parent, fd, name))
      this.#recordOmission(parent, found)
      // A restore leaves the entry as it is: the brick may have the only copy of such a file.
      const spared = this.#feed === undefined && found.omitted !== undefined && !found.object
      return spared ? [] : found
    })
  }

  #recordOmission(parent: Gfid, { name, gfid, omitted: reason }: Found): void {
    if (reason === undefined) {
      if (this.omissions.delete(parent, name) && gfid !== undefined) this.#verified.delete(gfid)
      return
    }
    const path = `${this.#tree.handles.pathOf(parent)?.replace(/\/$/, '')}/${name}`
    if (this.omissions.add({ parent, name, path, reason }))
      this.#deps.env.log.warning('a file is not copied in full', { path, reason })
  }

  /** Objects are copied by their handles, so a missing handle is repaired as a lookup would. */
  #inspectEntry(parent: Gfid, fd: number, name: string): Found {
    const { handles, xattrs } = this.#tree
    const stat = statOf(fd, name)
    if (stat === undefined) return { name }
    const gfid = this.#tree.storedGfid({ directoryFd: fd, name })
    if (gfid === NULL_GFID) {
      if (parent === ROOT_GFID && name === LOST_AND_FOUND) return { name }
      const stored = xattrs.get({ directoryFd: fd, name }, GFID_KEY)
      if (stored !== -Errno.ENODATA) must(stored, `read the gfid of ${name}`)
      return {
        name,
        omitted: 'it has no gfid. Access it through a mount, or delete it from the brick',
      }
    }
    let target = ''
    if (isSymlink(stat.mode)) {
      const bytes = Buffer.alloc(TARGET_BYTES_MAX)
      target = decodeName(bytes, 0, must(sys.readlinkat(fd, name, bytes), `read the link ${name}`))
    }
    const directory = isDirectory(stat.mode)
    const linked = directory
      ? handles.repairDirectory(gfid, parent, name)
      : handles.linkFile(gfid, fd, name)
    if (linked !== -Errno.EEXIST) must(linked, `create the gfid handle of ${name}`)
    if (linked < 0 || (directory && !handles.leadsTo(gfid, parent, name)))
      return { name, omitted: 'it has the gfid of another file' }
    const omitted = xattrs.list({ directoryFd: fd, name }) === -Errno.E2BIG ? UNLISTABLE : undefined
    const { mode, rdev } = stat
    return { name, gfid, stat, omitted, object: { gfid: gfidText(gfid), mode, rdev, target } }
  }

  async #copyIndex(kind: string, folder: string): Promise<void> {
    const path = `${this.#tree.root}/.glusterfs/indices/${kind}/${folder}`
    for (const page of pagesOf(this.#tree, path)) {
      const names = page.filter(name => folder !== '' || !name.startsWith(`${kind}-`))
      if (kind !== 'entry-changes' || folder !== '') {
        await this.#send('addToIndex', { kind, folder, names })
      } else for (const name of names) await this.#copyIndex(kind, name)
    }
  }
}
