/** NewSubvolumes: gives the subvolumes that add-brick has appended the volume's directories. */

import {
  Crawler,
  type Ctx,
  direntType,
  entryLoc,
  Errno,
  type Inode,
  inodeLoc,
  isGone,
  type LazyPath,
  listDirectory,
  ROOT_CTX,
  S_IFDIR,
  SpecialPid,
  type Subvolume,
  type Visit,
} from '@ashlar/core'
import { lookupXdata, viewDirectory } from '../directories/directory-view.ts'
import { count, healXattrs } from '../directories/heal-xattrs.ts'
import { createDirectoryOn } from '../directories/heal.ts'
import { lookup } from '../lookup.ts'
import { electMds } from '../directories/mds-election.ts'
import { type Distribution, NO_TIMES, ownTimesOnly } from '../volume.ts'
import { healSubdirectories, listSubdirectories, openDirectory } from './directories.ts'
import { isLater, TIMES } from './hand-over.ts'
import { JobEnded, Retrier } from './retry.ts'
import { MigrationError, must, stepError, syncBricks, together, unlessGone } from './steps.ts'

/** Not throttled: a command waits for this work. */
const CTX: Ctx = { ...ROOT_CTX, pid: SpecialPid.DEFRAG, time: NO_TIMES }
/** How long the work waits for a subvolume that is down. */
const OUTAGE_MS_MAX = 2000
/** Subdirectories that are created between two checks of the time. */
const BATCH_DIRECTORIES = 256

type Open = () => Promise<Inode | undefined>

export class NewSubvolumes {
  readonly #volume: Distribution
  readonly #old: readonly Subvolume[]
  readonly #added: readonly Subvolume[]
  readonly #stop = new AbortController()
  readonly #retrier: Retrier
  /** The first failure. The log has all of them. */
  #problem: string | undefined

  /** `before`: the number of subvolumes that the volume had. */
  constructor(volume: Distribution, before: number) {
    this.#volume = volume
    this.#old = volume.children.slice(0, before)
    this.#added = volume.children.slice(before)
    this.#retrier = new Retrier(volume, () => [], this.#stop.signal, OUTAGE_MS_MAX)
  }

  /**
   * Creates the directories that lead to `paths`, while clients do not know the new subvolumes yet. It
   * writes no layout, because the command may still be undone. Returns the reason if some are missing.
   */
  createPaths(paths: readonly string[], ms: number): Promise<string | undefined> {
    return this.#within(ms, async () => {
      for (const path of paths) {
        const names = path.split('/').filter(name => name !== '' && name !== '.')
        if (names.includes('..')) continue
        await this.#attempt(
          () => names,
          () => this.#createPath(this.#volume.self.inodes.root, names),
        )
      }
    })
  }

  /**
   * Creates all directories. Clients must know the new subvolumes: one that removed a directory on the
   * old ones alone would see it come back. Returns the reason if some are missing.
   */
  createAll(ms: number): Promise<string | undefined> {
    const { root } = this.#volume.self.inodes
    const crawler = new Crawler<Open>({ visit: (open, path) => this.#visit(open, path) })
    return this.#within(ms, () =>
      crawler.run(async () => {
        await must('lookup', lookup(this.#volume, CTX, { loc: inodeLoc(root) }))
        return root
      }),
    )
  }

  async #within(ms: number, work: () => Promise<void>): Promise<string | undefined> {
    const volume = this.#volume
    const root = inodeLoc(volume.self.inodes.root)
    const timer = volume.self.env.clock.after(ms, () => this.#stop.abort())
    try {
      await work()
      const sync = (child: Subvolume): Promise<void> =>
        syncBricks({ volume, ctx: CTX }, child, root)
      await this.#attempt(
        () => [],
        () => together(this.#added.map(sync)),
      )
      return this.#problem
    } catch (error) {
      if (!(error instanceof JobEnded)) throw error
      return this.#stop.signal.aborted
        ? `creating them takes more than ${ms / 1000} s`
        : error.message
    } finally {
      timer.cancel()
    }
  }

  /** Returns undefined after a failure, which is reported. */
  async #attempt<T>(names: LazyPath, step: () => Promise<T>): Promise<T | undefined> {
    const result = await this.#retrier.run(step)
    if (!(result instanceof MigrationError)) return result
    const [path, reason] = [`/${names().join('/')}`, result.message]
    this.#volume.self.env.log.warning('directory failed', { path, reason })
    this.#problem ??= `${JSON.stringify(path)}: ${reason}`
    return undefined
  }

  async #createPath(parent: Inode, [name, ...rest]: readonly string[]): Promise<void> {
    if (name === undefined) return
    const volume = this.#volume
    const { inodes } = volume.self
    const args = {
      loc: entryLoc(parent, name, inodes.create()),
      xdata: lookupXdata(volume, undefined),
    }
    const answers = await together(
      this.#old.map(async child => ({ child, reply: await child.lookup(CTX, args) })),
    )
    for (const { reply } of answers)
      if (!reply.ok && !isGone(reply)) throw stepError('lookup', reply)
    const first = answers.find(({ reply }) => reply.ok)
    if (first?.reply.ok !== true || !first.reply.stat.isDirectory) return
    const { gfid } = first.reply.stat
    const view = viewDirectory(volume, answers, gfid)
    using directory = inodes.ref(inodes.link(args.loc.inode, first.reply.stat, parent, name))
    const { mds: source } =
      view.mds === undefined
        ? await electMds(volume, CTX, inodeLoc(directory), view, first.child)
        : view
    if (source === undefined) throw new MigrationError('retry', 'no MDS could be elected')
    const stat = view.stats[source.index] ?? first.reply.stat
    // The count makes a later lookup heal the xattrs again.
    await must('xattrop', count(volume, CTX, inodeLoc(directory), source, -1))
    const creator = { ...CTX, time: ownTimesOnly(volume) }
    for (const child of this.#added) {
      const reply = await createDirectoryOn(creator, child, { ...args.loc, gfid }, stat)
      if (!reply.ok && reply.errno !== Errno.EEXIST) throw stepError('mkdir', reply)
    }
    await healXattrs(volume, CTX, inodeLoc(directory), source, 0, [...this.#added])
    await this.#createPath(directory, rest)
  }

  async #visit(open: Open, path: LazyPath): Promise<Visit<Open> | undefined> {
    const volume = this.#volume
    const directory = await this.#attempt(path, open)
    if (directory === undefined) return undefined
    const listed =
      (await this.#attempt(path, () => listSubdirectories(volume, CTX, directory))) ?? []
    for (let at = 0; at < listed.length && !this.#stop.signal.aborted; at += BATCH_DIRECTORIES)
      await healSubdirectories(volume, CTX, directory, listed.slice(at, at + BATCH_DIRECTORIES))
    return {
      subdirectories: listed.map(each => [
        each.name,
        () => openDirectory(volume, CTX, directory, each),
      ]),
      work: this.#attempt(path, () => this.#keepTimes(directory)),
      leave: () => volume.self.inodes.unref(directory),
    }
  }

  /**
   * A directory shows the latest times of its subvolumes. Those of a new root are later, and without
   * `features.ctime` those of every parent. A client's mkdir changes the old subvolumes too.
   */
  async #keepTimes(directory: Inode): Promise<void> {
    const loc = inodeLoc(directory)
    const replies = await together(
      this.#volume.children.map(child => unlessGone('stat', child.stat(CTX, { loc }))),
    )
    const old = this.#old.flatMap(({ index }) => replies[index]?.stat ?? [])
    const stat = old.find(one => !old.some(other => isLater(other, one)))
    for (const child of this.#added) {
      const seen = replies[child.index]?.stat
      if (stat === undefined || seen === undefined || !isLater(seen, stat)) continue
      if (await this.#mayHaveFiles(child, directory)) continue
      const set = await unlessGone('setattr', child.setattr(CTX, { loc, stat, valid: TIMES }))
      // A client has changed the directory in between.
      if (set !== undefined && isLater(set.prestat, seen))
        await unlessGone('setattr', child.setattr(CTX, { loc, stat: set.prestat, valid: TIMES }))
    }
  }

  async #mayHaveFiles(child: Subvolume, directory: Inode): Promise<boolean> {
    const listing = { self: this.#volume.self, ctx: CTX, child, loc: inodeLoc(directory) }
    for await (const page of listDirectory(listing)) {
      if ('ok' in page || page.some(({ type }) => type !== direntType(S_IFDIR))) return true
    }
    return false
  }
}
