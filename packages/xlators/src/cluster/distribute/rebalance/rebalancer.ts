/**
 * Rebalancer: one server's part of a rebalance, fix-layout or remove-brick job.
 *
 * Pass 0 fixes the layouts and counts the files to move; one server runs it for all. Pass 1 moves the
 * files. A drain repeats that pass until it moves nothing, because a client can rename a file into a
 * directory that is already done. A pass resumes after its last finished directory.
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
  openDirectoryOn,
} from './directories.ts'
import { Division } from './division.ts'
import { Election } from './election.ts'
import { FileMover } from './files.ts'
import type {
  Checkpoint,
  JobDeps,
  Plan,
  Planning,
  RebalanceJob,
  RebalanceProgress,
  Tally,
} from './job.ts'
import { awaitClients, fixedLayout, fixLayout, keepPlanned, setCommitHash } from './layouts.ts'
import { type BrickOf, drainNameless } from './nameless-files.ts'
import { Planner } from './planner.ts'
import { JobEnded, Retrier } from './retry.ts'
import { MigrationError, must, syncBricks, together } from './steps.ts'
import { addProblem, emptyTally, FILE_COST_BYTES, sumTallies } from './tally.ts'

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

export interface RebalancerDeps {
  readonly volume: Distribution
  readonly job: RebalanceJob
  /** The replica sets whose reachable bricks may all be stale. */
  readonly uncertainSets: () => string[]
  readonly brickOf: BrickOf
}

/** Returns a directory with a reference, or undefined if it was deleted. */
type Open = () => Promise<Inode | undefined>

export class Rebalancer {
  readonly #volume: Distribution
  readonly #job: RebalanceJob
  readonly #stop = new AbortController()
  readonly #retrier: Retrier
  readonly #deps: JobDeps
  readonly #mover: FileMover
  readonly #brickOf: BrickOf
  /** Of the directories after the checkpoint. */
  readonly #unfinished = new Set<Tally>()
  readonly #startedAt: number
  #pass: number
  #crawler: Crawler<Open>
  #division: Division
  /** These three belong to pass 0. A server that works alone needs no election. */
  readonly #savedPlanning: Planning | undefined
  readonly #election: Election | undefined
  #planner: Planner | undefined
  /** The plan of another server. */
  #adopted: Plan | undefined
  /** Of the directories up to the checkpoint. */
  #tally: Tally
  #ending: Pick<RebalanceProgress, 'state' | 'reason' | 'seconds'> | undefined
  /** When this process began to migrate, and the work that was done by then. */
  #baseline: { readonly at: number; readonly work: number } | undefined

  /** A checkpoint of other layouts is ignored. */
  constructor({ volume, job, uncertainSets, brickOf }: RebalancerDeps, checkpoint?: Checkpoint) {
    const isResumable = checkpoint?.pass !== 0 || checkpoint.planning !== undefined
    const saved = checkpoint?.commitHash === job.commitHash && isResumable ? checkpoint : undefined
    const { signal } = this.#stop
    this.#volume = volume
    this.#job = job
    this.#brickOf = brickOf
    this.#retrier = new Retrier(volume, uncertainSets, signal)
    this.#deps = { volume, ctx: REBALANCE_CTX, job, retrier: this.#retrier, signal }
    this.#division = new Division(
      this.#deps,
      (job.team && saved?.scope) ?? { shared: 'all', evensOut: false },
    )
    this.#election = this.#division.team.shares.length > 1 ? new Election(this.#deps) : undefined
    this.#savedPlanning = saved?.planning
    this.#mover = new FileMover(this.#deps)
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
      if (this.#pass === 0) await this.#plan().finally(() => this.#election?.release())
      if (this.#job.kind !== 'fix-layout') await this.#migrate()
      if (this.#job.kind === 'remove-brick')
        await drainNameless(this.#deps, this.#brickOf, this.#tally)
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
    const planning = this.#pass === 0 ? (this.#planner?.state ?? this.#savedPlanning) : undefined
    const { scope } = this.#division
    return { commitHash, ...position, planning, scope, files, bytes, seconds: this.#seconds }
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

  async #plan(): Promise<void> {
    const planner = (this.#planner = new Planner(this.#deps, this.#savedPlanning))
    if (planner.surveys) {
      await this.#crawl()
      planner.surveys = false
      this.#prepare(0, {})
    }
    await this.#crawl()
    this.#adopted ??= await this.#election?.wait()
    // After a failure a subvolume may lack directories, and a server that lists only there would miss them.
    const own: Plan = { ...planner.plan, ...(this.#tally.failures > 0 && { shared: 'all' }) }
    if (this.#adopted === undefined) await this.#election?.publish(own)
    if (this.#job.kind === 'fix-layout') return
    const { found, ...scope } = this.#adopted ?? own
    this.#division = new Division(this.#deps, scope)
    const [filesFound, bytesFound] = found[this.#division.team.position % found.length] ?? [0, 0]
    this.#planner = undefined
    this.#prepare(1, { filesFound, bytesFound })
  }

  /** The next crawl meets the same problems again, unless they are gone. */
  #prepare(pass: number, counts: Partial<Tally>): void {
    this.#pass = pass
    this.#tally = { ...emptyTally(), ...counts }
    this.#crawler = this.#crawlAfter(null)
  }

  #crawl(): Promise<void> {
    const { root } = this.#volume.self.inodes
    return this.#crawler.run(async () => {
      await must('lookup', lookup(this.#volume, REBALANCE_CTX, { loc: inodeLoc(root) }))
      return root
    })
  }

  async #migrate(): Promise<void> {
    this.#baseline = { at: this.#seconds, work: this.#work }
    let lastMove = { pass: this.#pass, seconds: this.#seconds }
    for (;;) {
      const began = this.#volume.self.env.clock.wall()
      const resumed = this.#crawler.checkpoint !== null
      const moved = this.#mover.files
      await this.#crawl()
      await this.#mover.flushLinks(this.#tally)
      const idle = !resumed && this.#mover.files === moved
      if (!idle) lastMove = { pass: this.#pass, seconds: this.#seconds }
      // A rename can hide a file from a whole pass.
      const doubtful =
        this.#mover.lastEntryChange >= began.sec + began.nsec / 1e9 &&
        this.#pass - lastMove.pass < IDLE_PASSES_MAX &&
        this.#seconds - lastMove.seconds < IDLE_SECONDS_MAX
      const { scope } = this.#division
      // A file that stays on a remaining subvolume must not be among the problems of the last pass.
      const drained = idle && !doubtful && !scope.evensOut
      this.#division = new Division(this.#deps, { ...scope, evensOut: false })
      if (this.#job.kind === 'rebalance' || drained || this.#pass >= PASSES_MAX) return
      const { filesFound, bytesFound } = this.#tally
      this.#prepare(this.#pass + 1, { filesFound, bytesFound, scanned: this.#mover.files })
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
    const planner = this.#planner
    if (planner !== undefined) {
      this.#adopted ??= await this.#election?.wait()
      if (this.#adopted !== undefined) return undefined
    }
    let opened:
      | { readonly directory: Inode; readonly listed: readonly ListedDirectory[] }
      | undefined
    let count: (() => void) | undefined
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
        const found = (listed: readonly ListedDirectory[]): void => {
          opened = { directory, listed }
          requireStable()
        }
        if (planner !== undefined && !done) count = await planner.visit(directory, found)
        else {
          found(await listSubdirectories(volume, REBALANCE_CTX, directory, { on: this.#crawled }))
          if (!done) await this.#fixMissedLayout(directory, requireStable)
        }
        return undefined
      })
      .catch((error: unknown) => {
        close()
        throw error
      })
    const report = failed && this.#start(path, () => Promise.resolve(failed))
    if (opened === undefined) return report && { subdirectories: [], ...report }
    const { directory, listed } = opened
    // A directory that fails does not exclude those below it.
    const subdirectories = listed.map(
      each => [each.name, () => this.#open(directory, each)] as const,
    )
    const visit = { subdirectories, leave: close }
    if (report !== undefined || done) return { ...visit, ...report }
    if (count !== undefined) return { ...visit, finished: count }
    return { ...visit, ...this.#start(path, tally => this.#moveFiles(directory, tally)) }
  }

  /** The subvolumes on which this pass lists subdirectories. Pass 0 has created them everywhere. */
  get #crawled(): readonly Subvolume[] {
    const { children } = this.#volume
    if (this.#division.scope.shared === 'all') return children
    const own = this.#job.shares.map(({ subvolume }) => children[subvolume] as Subvolume)
    return this.#job.kind === 'remove-brick' ? own : own.slice(0, 1)
  }

  /** Another server's directory only leads to its subdirectories. */
  async #open(parent: Inode, listed: ListedDirectory): ReturnType<Open> {
    if (listed.gfid === undefined || !this.#division.isForeign(listed.gfid))
      return openDirectory(this.#volume, REBALANCE_CTX, parent, listed)
    if (listed.isLeaf) return undefined
    const child = this.#crawled[0] as Subvolume
    return openDirectoryOn(this.#volume, REBALANCE_CTX, parent, { listed, child })
  }

  async #fixMissedLayout(directory: Inode, requireStable: () => void): Promise<void> {
    if (this.#division.isForeign(directory.gfid)) return
    const volume = this.#volume
    const choose = this.#job.team && keepPlanned
    const layout = volume.states.get(directory)?.layout
    if (layout !== undefined && fixedLayout(volume, directory, layout, choose) === layout) return
    const subdirectories = await listSubdirectories(volume, REBALANCE_CTX, directory)
    requireStable()
    await healSubdirectories(volume, REBALANCE_CTX, directory, subdirectories)
    await fixLayout(volume, REBALANCE_CTX, directory, choose)
  }

  async #moveFiles(directory: Inode, tally: Tally): Promise<MigrationError | void> {
    const shares = this.#division.sharesOf(directory.gfid)
    using _directory = this.#volume.self.inodes.ref(directory)
    return await this.#retrier.run(requireStable => {
      Object.assign(tally, emptyTally())
      return this.#mover.move(directory, shares, tally, requireStable)
    })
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
