/** FileMover: finds the files of a directory that this server must move, and moves them. */

import {
  entryLoc,
  Errno,
  type Gfid,
  type Iatt,
  type Inode,
  inodeLoc,
  isGone,
  type Loc,
  type Subvolume,
} from '@ashlar/core'
import { listSubvolume } from '../directories/subvolume-listing.ts'
import { lookupXdata } from '../directories/directory-view.ts'
import { isLinkto } from '../linkto.ts'
import { repairName } from '../lookup.ts'
import { type Distribution, namelessLoc, newInodeLoc } from '../volume.ts'
import { describeEntry } from './directories.ts'
import { isInShare } from './division.ts'
import { handOverDirectory } from './hand-over.ts'
import type { JobDeps, RebalanceJob, Share, Tally } from './job.ts'
import { settleLayout } from './layouts.ts'
import { migrate, type MigrationRequest } from './migrate.ts'
import { recordedPaths, withLinksAt } from './recorded-links.ts'
import { MigrationError, MissingLinksError, stepError, together, unlessGone } from './steps.ts'
import { addProblem } from './tally.ts'
import { MigrationSlots } from './migration-slots.ts'

/** Names of hard-linked files that wait for their other names. Further files wait for the next pass. */
const PENDING_LINKS_MAX = 200_000
/** How often a pass asks the brick for the names of one file. */
const LINK_QUERIES_MAX = 5

/** An entry that has a reason to be migrated or removed. */
interface Candidate {
  readonly directory: Inode
  readonly name: string
  readonly stat: Iatt
  readonly source: Subvolume
  readonly isStub: boolean
}

export class FileMover {
  files = 0
  bytes = 0
  /** Copied so far by the migrations in flight. */
  bytesInFlight = 0
  /** When an entry on a drained subvolume was last seen to change, in seconds. */
  lastEntryChange = 0
  readonly #deps: JobDeps
  readonly #slots: MigrationSlots
  /** Each candidate holds a reference on its directory. */
  readonly #links = new Map<Gfid, Candidate[]>()
  #pendingLinks = 0

  constructor(deps: JobDeps) {
    this.#deps = deps
    this.#slots = new MigrationSlots(() => deps.volume.self.options['rebal-throttle'])
  }

  /** Throws MigrationError if a listing fails. Errors of single files go to `tally`. */
  async move(
    directory: Inode,
    shares: readonly Share[],
    tally: Tally,
    requireStable: () => void,
  ): Promise<void> {
    const { volume, ctx, job } = this.#deps
    const scanned = volume.states.get(directory)?.layout
    const reachable = await together(shares.map(share => this.#moveShare(directory, share, tally)))
    requireStable()
    if (job.kind === 'remove-brick') {
      await together(job.shares.map(share => this.#leave(directory, share)))
    } else if (scanned !== undefined) {
      const children = shares
        .filter((_, n) => reachable[n])
        .map(({ subvolume }) => volume.children[subvolume] as Subvolume)
      await settleLayout(volume, ctx, directory, { children, scanned })
    }
  }

  /** Ends a pass: moves or reports the hard-linked files of which it has missed a name. */
  async flushLinks(tally: Tally): Promise<void> {
    for (const [gfid, links] of this.#links) {
      this.#links.delete(gfid)
      this.#pendingLinks -= links.length
      await this.#moveFile(links, tally)
    }
  }

  /** Returns false if a file may not be reachable through its hashed subvolume. */
  async #moveShare(directory: Inode, share: Share, tally: Tally): Promise<boolean> {
    const running = new Set<Promise<void>>()
    let reachable = true
    try {
      await this.#scan(directory, share, tally, async candidate => {
        const links = this.#withLinks(candidate, tally)
        if (links === undefined) return
        await this.#slots.enter()
        const task: Promise<void> = this.#moveFile(links, tally)
          .then(found => {
            reachable &&= found
            running.delete(task)
          })
          .finally(() => this.#slots.leave())
        task.catch(() => undefined)
        running.add(task)
      })
    } finally {
      await together([...running])
    }
    return reachable
  }

  /** Ends a drain's visit of a directory. */
  async #leave(directory: Inode, share: Share): Promise<void> {
    const { volume, ctx } = this.#deps
    const child = volume.children[share.subvolume] as Subvolume
    const found = await unlessGone('stat', child.stat(ctx, { loc: inodeLoc(directory) }))
    if (found === undefined) return
    const { ctime, ctimeNsec } = found.stat
    this.lastEntryChange = Math.max(this.lastEntryChange, ctime + ctimeNsec / 1e9)
    if (isInShare(directory.gfid, share)) await handOverDirectory(volume, ctx, directory, child)
  }

  async #scan(
    directory: Inode,
    share: Share,
    tally: Tally,
    visit: (candidate: Candidate) => Promise<void>,
  ): Promise<void> {
    const { volume, ctx, job, signal } = this.#deps
    const source = volume.children[share.subvolume] as Subvolume
    const listing = listSubvolume(volume, ctx, { child: source, loc: inodeLoc(directory) })
    for await (const entries of listing) {
      if ('ok' in entries) {
        if (isGone(entries)) return
        throw stepError(`listing on ${source.name}`, entries)
      }
      for (const entry of entries) {
        if (signal.aborted) throw new MigrationError('retry', 'the job was stopped')
        const described = await describeEntry(volume, ctx, directory, { entry, on: source })
        if (described === undefined || described.stat.isDirectory) continue
        const { stat, isStub, name } = described
        if (job.kind === 'remove-brick' && !isInShare(stat.gfid, share)) continue
        if (!isStub) tally.scanned += 1
        const misplaced = volume.hashedChild(directory, name) !== source
        const interrupted = !isStub && entry.dict?.has(volume.linktoKey) === true
        if (misplaced || interrupted) await visit({ directory, source, ...described })
      }
    }
  }

  /** False also for a remaining subvolume, from which a drain moves files as a rebalance does. */
  #drains({ index }: Subvolume): boolean {
    const { kind, shares } = this.#deps.job
    return kind === 'remove-brick' && shares.some(({ subvolume }) => subvolume === index)
  }

  #needsAllLinks({ source, stat, isStub }: Candidate): boolean {
    return this.#drains(source) && !isStub && stat.nlink > 1
  }

  /** Returns all names of the file, with references on their directories, once the last is found. */
  #withLinks(candidate: Candidate, tally: Tally): Candidate[] | undefined {
    const { directory, stat } = candidate
    const known = this.#links.get(stat.gfid)
    const collects = this.#needsAllLinks(candidate)
    if (collects && known === undefined && this.#pendingLinks >= PENDING_LINKS_MAX) {
      this.#report(
        tally,
        candidate,
        new MigrationError('skipped', 'too many hard links are pending'),
      )
      return undefined
    }
    const isRepeat = (other: Candidate): boolean =>
      other.directory === directory && other.name === candidate.name
    if (collects && known?.some(isRepeat) === true) return undefined
    directory.table.ref(directory)
    if (!collects) return [candidate]
    const links = known ?? []
    links.push(candidate)
    this.#pendingLinks += 1
    this.#links.set(stat.gfid, links)
    if (links.length < stat.nlink) return undefined
    this.#links.delete(stat.gfid)
    this.#pendingLinks -= links.length
    return links
  }

  /** Returns false if the file may not be reachable through its hashed subvolume. */
  async #moveFile(links: readonly Candidate[], tally: Tally): Promise<boolean> {
    const { volume, retrier } = this.#deps
    const { inodes } = volume.self
    const [first] = links as [Candidate]
    try {
      const result = await retrier.run(requireStable =>
        this.#needsAllLinks(first)
          ? this.#attemptLinked(links, requireStable)
          : this.#attempt(links, requireStable),
      )
      // The pass cannot see the ctime of a new link in a directory that it has left.
      if (result instanceof MissingLinksError)
        this.lastEntryChange = Math.max(this.lastEntryChange, volume.self.env.clock.wall().sec + 1)
      if (typeof result === 'number') {
        this.files += 1
        this.bytes += result
        return true
      }
      if (result !== undefined) this.#report(tally, first, result)
      return await this.#ensureLinkto(first)
    } finally {
      for (const { directory } of links) inodes.unref(directory)
    }
  }

  /** Clients can change a file's names faster than a pass finds them. The brick then supplies them. */
  async #attemptLinked(
    listed: readonly Candidate[],
    requireStable: () => void,
  ): Promise<number | undefined> {
    const { volume, ctx } = this.#deps
    const { inodes } = volume.self
    const last = listed.at(-1) as Candidate
    const attempt = async (links: readonly Candidate[], { nlink }: Iatt) => {
      try {
        return links.length < nlink ? undefined : await this.#attempt(links, requireStable)
      } catch (error) {
        if (error instanceof MissingLinksError) return undefined
        throw error
      }
    }
    using inode = inodes.ref(inodes.link(inodes.create(), last.stat))
    let size = await attempt(listed, last.stat)
    for (let queries = 0; size === undefined; queries++) {
      const args = {
        loc: namelessLoc(inodeLoc(inode), inode.gfid),
        xdata: lookupXdata(volume, undefined),
      }
      const found = await unlessGone('lookup', last.source.lookup(ctx, args))
      if (
        found === undefined ||
        found.stat.nlink === 0 ||
        isLinkto(volume, found.stat, found.xdata)
      )
        break
      if (queries === LINK_QUERIES_MAX) throw new MissingLinksError()
      const paths = await recordedPaths(ctx, last.source, inode)
      if (paths.length < found.stat.nlink) continue
      size = await withLinksAt(volume, ctx, paths, links =>
        attempt(
          links.map(link => ({ ...last, ...link })),
          found.stat,
        ),
      )
    }
    return size
  }

  async #attempt(
    links: readonly Candidate[],
    requireStable: () => void,
  ): Promise<number | undefined> {
    const { volume, ctx, job, signal } = this.#deps
    const { inodes } = volume.self
    const [{ directory, name, source, stat: listed, isStub }] = links as [Candidate]
    const unnamed = { loc: entryLoc(directory, name, inodes.create()) }
    const stat = listed.isEmpty
      ? (await unlessGone('lookup', source.lookup(ctx, unnamed)))?.stat
      : listed
    const hashed = volume.hashedChild(directory, name)
    if (stat === undefined || stat.isDirectory) return undefined
    if (hashed === undefined) throw new MigrationError('failed', 'the layout has a hole')
    // The hashed subvolume must lead to the file before its old linkto file is removed.
    if (isStub) await repairName(volume, ctx, unnamed.loc)
    volume.space.refreshSoon()
    const inode = inodes.ref(inodes.link(inodes.create(), stat))
    const names = links.map(link => entryLoc(link.directory, link.name, inode)) as [Loc, ...Loc[]]
    const kind = this.#drains(source) ? 'remove-brick' : 'rebalance'
    let copied = 0
    try {
      return await migrate(volume, ctx, {
        inode,
        source,
        hashed,
        names,
        signal,
        requireStable,
        destinationFor: found =>
          chooseDestination(volume, { kind, force: job.force }, { source, hashed }, found.stat),
        copied: bytes => {
          copied += bytes
          this.bytesInFlight += bytes
        },
      })
    } finally {
      this.bytesInFlight -= copied
      inodes.unref(inode)
    }
  }

  /** For a file that has not moved. True if it is deleted, or its hashed subvolume has its name. */
  async #ensureLinkto({ directory, name }: Candidate): Promise<boolean> {
    const { volume, ctx } = this.#deps
    const loc = entryLoc(directory, name, volume.self.inodes.create())
    const found = await repairName(volume, ctx, loc)
    if (!found.ok) return isGone(found)
    const hashed = volume.hashedChild(directory, name)
    return (await hashed?.lookup(ctx, { loc: newInodeLoc(loc) }))?.ok === true
  }

  #report(tally: Tally, { directory, name, stat }: Candidate, error: MigrationError): void {
    const { path } = entryLoc(directory, name, directory)
    const outcome = error.verdict === 'skipped' ? 'skipped' : 'failed'
    this.#deps.volume.self.env.log.warning(`migration ${outcome}`, { path, reason: error.message })
    addProblem(tally, { path, outcome, reason: error.message })
    tally.bytesPassed += stat.size
  }
}

/** Returns the subvolume that the file moves to. Throws MigrationError if it must stay. */
export function chooseDestination(
  { space }: Distribution,
  job: Pick<RebalanceJob, 'kind' | 'force'>,
  { source, hashed }: Pick<MigrationRequest, 'source' | 'hashed'>,
  stat: Iatt,
): Subvolume {
  if (hashed === source) return source
  const draining = job.kind === 'remove-brick'
  if (stat.nlink > 1 && !draining)
    throw new MigrationError('skipped', 'it has hard links', Errno.EOPNOTSUPP)
  const bytes = Math.min(stat.size, stat.blocks * 512)
  const chosen = draining && !space.hasRoom(hashed, bytes) ? space.alternative(hashed) : hashed
  if (!space.hasRoom(chosen, bytes)) {
    throw new MigrationError(
      'skipped',
      'the destination is full (cluster.min-free-disk)',
      Errno.ENOSPC,
    )
  }
  if (!job.force && space.freePercent(chosen, bytes) + 1 < space.freePercent(source, -bytes)) {
    throw new MigrationError(
      'skipped',
      "the destination is fuller than the source; use 'force'",
      Errno.ENOSPC,
    )
  }
  return chosen
}
