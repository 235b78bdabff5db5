/**
 * Rebalancer: one server's part of a rebalance, fix-layout or remove-brick job.
 *
 * The first pass over the directories fixes their layouts and counts the files to move. The second
 * moves them. A drain repeats that pass until it moves nothing, because a client can rename a file
 * into a directory that is already done. A pass resumes after its last finished directory.
 */

import {
  Crawler,
  type CrawlPath,
  type Ctx,
  Dict,
  type Inode,
  inodeLoc,
  type LazyPath,
  ROOT_CTX,
  SpecialPid,
  type Subvolume,
  SYNC_ANNOUNCED,
  type Visit,
} from '@ashlar/core'
import { lookup } from '../lookup.ts'
import { type Distribution, NO_TIMES } from '../volume.ts'
import {
  healSubdirectories,
  type ListedDirectory,
  listSubdirectories,
  openDirectory,
} from './directories.ts'
import { FileMover } from './files.ts'
import type { Checkpoint, RebalanceJob, RebalanceProgress, Tally } from './job.ts'
import { awaitClients, fixedLayout, fixLayout, setCommitHash } from './layouts.ts'
import { JobEnded, Retrier } from './retry.ts'
import { MigrationError, must, syncBricks, together } from './steps.ts'
import { addProblem, emptyTally, sumTallies } from './tally.ts'

export const REBALANCE_CTX: Ctx = {
  ...ROOT_CTX,
  pid: SpecialPid.DEFRAG,
  priority: 'rebalance',
  time: NO_TIMES,
}
const PASSES_MAX = 100
/** While clients change entries, a drain ends after this many passes, or seconds, without a migration. */
const IDLE_PASSES_MAX = 8
const IDLE_SECONDS_MAX = 30
/** For the estimate: a file costs about as much time as this many bytes of data. */
const FILE_COST_BYTES = 1024 * 1024

export interface RebalancerDeps {
  readonly volume: Distribution
  readonly job: RebalanceJob
  /** The replica sets whose reachable bricks may all be stale. */
  readonly uncertainSets: () => string[]
}

/** Returns a directory with a reference, or undefined if it was deleted. */
type Open = () => Promise<Inode | undefined>

export class Rebalancer {
  readonly #volume: Distribution
  readonly #job: RebalanceJob
  readonly #stop = new AbortController()
  readonly #retrier: Retrier
  readonly #mover: FileMover
  /** Of the directories after the checkpoint. */
  readonly #unfinished = new Set<Tally>()
  readonly #startedAt: number
  #pass: number
  #crawler: Crawler<Open>
  /** Of the directories up to the checkpoint. */
  #tally: Tally
  #ending: Pick<RebalanceProgress, 'state' | 'reason' | 'seconds'> | undefined
  /** When this process began to migrate, and the work that was done by then. */
  #baseline: { readonly at: number; readonly work: number } | undefined

  /** A checkpoint of other layouts is ignored. */
  constructor({ volume, job, uncertainSets }: RebalancerDeps, checkpoint?: Checkpoint) {
    const saved = checkpoint?.commitHash === job.commitHash ? checkpoint : undefined
    const { signal } = this.#stop
    this.#volume = volume
    this.#job = job
    this.#retrier = new Retrier(volume, uncertainSets, signal)
    this.#mover = new FileMover({ volume, ctx: REBALANCE_CTX, job, retrier: this.#retrier, signal })
    this.#mover.files = saved?.files ?? 0
    this.#mover.bytes = saved?.bytes ?? 0
    this.#pass = saved?.pass ?? 0
    this.#crawler = this.#crawlAfter(saved?.after ?? null)
    this.#tally = saved?.tally ?? emptyTally()
    this.#startedAt = volume.self.env.clock.monotonic() - (saved?.seconds ?? 0) * 1000
  }

  /** Resolves when the job has ended; `progress` says how. */
  async run(): Promise<void> {
    try {
      await this.#begin()
      await this.#runPasses()
      await this.#sync()
      this.#ending = { state: 'completed', seconds: this.#seconds }
    } catch (error) {
      const stopped = this.#stop.signal.aborted
      this.#stop.abort()
      await this.#crawler.settled()
      if (!(error instanceof JobEnded)) throw error
      const seconds = this.#seconds
      this.#ending = stopped
        ? { state: 'stopped', seconds }
        : { state: 'failed', reason: error.message, seconds }
    }
  }

  /** Migrations that have not reached their commit point are rolled back. */
  stop(): void {
    this.#stop.abort()
  }

  get checkpoint(): Checkpoint {
    const { files, bytes } = this.#mover
    const { commitHash } = this.#job
    const position = { pass: this.#pass, after: this.#crawler.checkpoint, tally: this.#tally }
    return { commitHash, ...position, files, bytes, seconds: this.#seconds }
  }

  get progress(): RebalanceProgress {
    const tally = [...this.#unfinished].reduce(sumTallies, this.#tally)
    const { scanned, failures, skipped, problems } = tally
    const { files } = this.#mover
    const bytes = this.#mover.bytes + this.#mover.bytesInFlight
    const left = (amount: number): number | null => {
      if (this.#ending?.state === 'completed') return 0
      return this.#pass === 0 ? null : Math.max(0, Math.round(amount))
    }
    const filesLeft = left(tally.filesFound - files - failures - skipped)
    const bytesLeft = left(tally.bytesFound - bytes - tally.bytesPassed)
    const { waitingFor } = this.#retrier
    const waiting = waitingFor === undefined ? undefined : `waiting: ${waitingFor}`
    return {
      ...(this.#ending ?? { state: 'running', reason: waiting, seconds: this.#seconds }),
      ...{ files, bytes, filesLeft, bytesLeft, scanned, failures, skipped, problems },
      secondsLeft: this.#secondsLeft(filesLeft, bytesLeft),
    }
  }

  get #seconds(): number {
    return (this.#volume.self.env.clock.monotonic() - this.#startedAt) / 1000
  }

  get #work(): number {
    const { files, bytes, bytesInFlight } = this.#mover
    return files * FILE_COST_BYTES + bytes + bytesInFlight
  }

  #secondsLeft(filesLeft: number | null, bytesLeft: number | null): number | null {
    if (this.#ending !== undefined) return 0
    const baseline = this.#baseline
    if (filesLeft === null || bytesLeft === null || baseline === undefined) return null
    const left = filesLeft * FILE_COST_BYTES + bytesLeft
    const done = this.#work - baseline.work
    if (left === 0) return 0
    return done <= 0 ? null : Math.round(((this.#seconds - baseline.at) * left) / done)
  }

  async #begin(): Promise<void> {
    const volume = this.#volume
    const { commitHash } = this.#job
    const begun = await this.#retrier.run(async () => {
      await setCommitHash(volume, REBALANCE_CTX, commitHash)
      await volume.space.refresh()
      if (volume.space.weights().includes(0)) throw new MigrationError('retry', 'statfs failed')
    })
    if (begun instanceof MigrationError) throw new JobEnded(`cannot begin: ${begun.message}`)
    if (this.#pass === 0) await awaitClients(volume)
  }

  async #runPasses(): Promise<void> {
    const { kind } = this.#job
    const { root } = this.#volume.self.inodes
    let lastMove = { pass: this.#pass, seconds: this.#seconds }
    for (;;) {
      const began = this.#volume.self.env.clock.wall()
      if (this.#pass > 0) this.#baseline ??= { at: this.#seconds, work: this.#work }
      const resumed = this.#crawler.checkpoint !== null
      const moved = this.#mover.files
      await this.#crawler.run(async () => {
        await must('lookup', lookup(this.#volume, REBALANCE_CTX, { loc: inodeLoc(root) }))
        return root
      })
      await this.#mover.flushLinks(this.#tally)
      const idle = !resumed && this.#mover.files === moved
      if (!idle) lastMove = { pass: this.#pass, seconds: this.#seconds }
      // A rename can hide a file from a whole pass.
      const doubtful =
        this.#mover.lastEntryChange >= began.sec + began.nsec / 1e9 &&
        this.#pass - lastMove.pass < IDLE_PASSES_MAX &&
        this.#seconds - lastMove.seconds < IDLE_SECONDS_MAX
      const drained = idle && !doubtful
      const last = { 'fix-layout': 0, rebalance: 1, 'remove-brick': drained ? 1 : PASSES_MAX }[kind]
      if (this.#pass >= last) return
      // The next pass meets the same problems again, unless they are gone.
      const { filesFound, bytesFound } = this.#tally
      const scanned = this.#pass === 0 ? 0 : this.#mover.files
      this.#tally = { ...emptyTally(), filesFound, bytesFound, scanned }
      this.#pass += 1
      this.#crawler = this.#crawlAfter(null)
    }
  }

  /** New directories, their layouts and their xattrs must be durable before a brick may be removed. */
  async #sync(): Promise<void> {
    const volume = this.#volume
    const root = inodeLoc(volume.self.inodes.root)
    const isLeaving = ({ name }: Subvolume): boolean => volume.decommissioned.has(name)
    const sync = (child: Subvolume): Promise<void> =>
      syncBricks({ volume, ctx: REBALANCE_CTX }, child, root, new Dict().setInt(SYNC_ANNOUNCED, 1))
    const synced = await this.#retrier.run(() =>
      together(volume.children.filter(child => !isLeaving(child)).map(sync)),
    )
    if (synced instanceof MigrationError) throw new JobEnded(`cannot finish: ${synced.message}`)
    // A failing disk must not prevent its own removal. Clients then report their unsynced writes as lost.
    for (const child of volume.children.filter(isLeaving))
      await sync(child).catch((error: unknown) => {
        if (!(error instanceof MigrationError)) throw error
        const details = { subvolume: child.name, reason: error.message }
        volume.self.env.log.warning('cannot sync a drained subvolume', details)
      })
  }

  #crawlAfter(after: CrawlPath | null): Crawler<Open> {
    return new Crawler({ after, visit: (open, path, done) => this.#visit(open, path, done) })
  }

  async #visit(open: Open, path: LazyPath, done: boolean): Promise<Visit<Open> | undefined> {
    const volume = this.#volume
    const { inodes } = volume.self
    let opened: { readonly directory: Inode; readonly listed: ListedDirectory[] } | undefined
    const close = (): void => {
      if (opened !== undefined) inodes.unref(opened.directory)
      opened = undefined
    }
    const failed = await this.#retrier
      .run(async requireStable => {
        close()
        const directory = await open()
        if (directory === undefined) return undefined
        opened = { directory, listed: [] }
        opened = { directory, listed: await listSubdirectories(volume, REBALANCE_CTX, directory) }
        requireStable()
        if (!done) await this.#fixLayout(directory, opened.listed)
        return undefined
      })
      .catch((error: unknown) => {
        close()
        throw error
      })
    const report = failed && this.#start(path, () => Promise.resolve(failed))
    if (opened === undefined) return report && { subdirectories: [], ...report }
    const { directory, listed } = opened
    return {
      // A directory that fails does not exclude those below it.
      subdirectories: listed.map(each => [
        each.name,
        () => openDirectory(volume, REBALANCE_CTX, directory, each),
      ]),
      leave: close,
      ...(report ?? (done ? {} : this.#start(path, tally => this.#processFiles(directory, tally)))),
    }
  }

  async #fixLayout(directory: Inode, subdirectories: readonly ListedDirectory[]): Promise<void> {
    const volume = this.#volume
    const layout = volume.states.get(directory)?.layout
    if (layout !== undefined && fixedLayout(volume, directory, layout) === layout) return
    await healSubdirectories(volume, REBALANCE_CTX, directory, subdirectories)
    await fixLayout(volume, REBALANCE_CTX, directory)
  }

  async #processFiles(directory: Inode, tally: Tally): Promise<MigrationError | void> {
    if (this.#job.kind === 'fix-layout') return
    const { inodes } = this.#volume.self
    inodes.ref(directory)
    try {
      return await this.#retrier.run(requireStable => {
        Object.assign(tally, emptyTally())
        const mover = this.#mover
        return this.#pass === 0
          ? mover.count(directory, tally)
          : mover.move(directory, tally, requireStable)
      })
    } finally {
      inodes.unref(directory)
    }
  }

  /** Starts the work on a directory, with a tally of its own until the checkpoint passes it. */
  #start(
    path: LazyPath,
    action: (tally: Tally) => Promise<MigrationError | void>,
  ): Pick<Visit<Open>, 'work' | 'finished'> {
    const tally = emptyTally()
    this.#unfinished.add(tally)
    const work = action(tally).then(error => {
      if (error === undefined) return
      const problem = { path: `/${path().join('/')}`, reason: error.message }
      this.#volume.self.env.log.warning('directory failed', problem)
      addProblem(tally, { ...problem, outcome: 'failed' })
    })
    const finished = (): void => {
      this.#unfinished.delete(tally)
      this.#tally = sumTallies(this.#tally, tally)
    }
    return { work, finished }
  }
}
