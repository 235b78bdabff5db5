/**
 * Planner: the work of pass 0 on each directory. A survey first weighs all directories. A second crawl
 * gives them their layouts, and counts the files that each server must move.
 */

import type { Gfid, Inode, Subvolume } from '@ashlar/core'
import { markedPhase } from '@ashlar/formats'
import { Balance } from './balance.ts'
import { Contents } from './contents.ts'
import {
  type DescribedEntry,
  healSubdirectories,
  type ListedDirectory,
  listSubdirectories,
} from './directories.ts'
import { Division, gfidHash } from './division.ts'
import { endInterruptedMigration } from './interrupted-migration.ts'
import type { Count, JobDeps, Plan, Planning } from './job.ts'
import { fixedLayout, fixLayout, isAdjustable, type LayoutChoice, weightsOf } from './layouts.ts'
import { ringOf } from './ring.ts'
import { Skew } from './skew.ts'
import { throwIfStopped } from './steps.ts'
import { FILE_COST_BYTES } from './tally.ts'

/** The space of a file beside its data. */
const INODE_BYTES = 4096
/** Files that are remembered while their directory gets its layout. A larger one is listed again. */
const REMEMBERED_FILES_MAX = 50_000
const SHARED_DIRECTORIES_MAX = 64
/** The work on each subvolume from which a directory is worth a visit by every server. */
const SHARED_WORK_BYTES_MIN = 64 * FILE_COST_BYTES

interface ListedFile {
  readonly name: string
  readonly gfid: Gfid
  readonly size: number
  readonly links: number
  readonly on: Subvolume
  /** This name's part of the file's space. */
  readonly bytes: number
}

export class Planner {
  /** True until the survey is complete. Even layouts need none. */
  surveys: boolean
  readonly #deps: JobDeps
  readonly #balance: Balance
  readonly #skew: Skew
  #largest: Planning['largest']
  #found: readonly Count[]
  #foundInAll: readonly Count[]
  #division: Division | undefined

  /** The sizes of the subvolumes must be known. */
  constructor(deps: JobDeps, saved: Planning | undefined) {
    const { team } = deps.job
    this.#deps = deps
    this.#balance = new Balance(weightsOf(deps.volume), saved?.balance)
    this.#skew = new Skew(weightsOf(deps.volume), saved?.skew)
    this.surveys = saved?.surveys ?? team !== undefined
    this.#largest = saved?.largest ?? []
    this.#found = saved?.found ?? Array.from({ length: team?.shares.length ?? 1 }, () => [0, 0])
    this.#foundInAll = saved?.foundInAll ?? this.#found
  }

  get state(): Planning {
    const { surveys } = this
    return {
      surveys,
      balance: this.#balance.state,
      skew: this.#skew.state,
      largest: this.#largest,
      found: this.#found,
      foundInAll: this.#foundInAll,
    }
  }

  get plan(): Plan {
    const evensOut = this.#mayEvenOut && this.#skew.needsEvening(this.#balance.drainsUnevenly)
    const found = evensOut ? this.#foundInAll : this.#found
    return {
      evensOut,
      shared: this.#deps.job.team === undefined ? 'all' : this.#largest.map(({ hash }) => hash),
      found: found.map(([files, bytes]) => [Math.round(files), Math.round(bytes)]),
    }
  }

  /**
   * Passes the subdirectories to `found` before it changes anything. Returns a function to call when the
   * checkpoint passes the directory, so that a resumed crawl counts it once. Throws MigrationError.
   */
  async visit(
    directory: Inode,
    found: (listed: readonly ListedDirectory[]) => void,
  ): Promise<() => void> {
    const remembered: ListedFile[] = []
    const { volume } = this.#deps
    const contents = new Contents(weightsOf(volume))
    let files = 0
    const marked: [DescribedEntry, Subvolume][] = []
    const listed = await this.#list(directory, (file, entry) => {
      if (this.#outlivesDrain(entry, file.on) && marked.length < REMEMBERED_FILES_MAX)
        marked.push([entry, file.on])
      contents.add(volume.names.hash(file.name), file.on.index, file.bytes)
      if (++files <= REMEMBERED_FILES_MAX) remembered.push(file)
    })
    found(listed)
    for (const [entry, on] of marked)
      await endInterruptedMigration(this.#deps, directory, entry, on)
    if (this.surveys) return this.#survey(directory, files, contents)
    await this.#fixLayout(directory, listed, contents)
    return this.#count(directory, files === remembered.length ? remembered : undefined)
  }

  /** True if the file may have the marks of a migration, on a subvolume that no later pass has to list. */
  #outlivesDrain({ stat }: DescribedEntry, on: Subvolume): boolean {
    const { volume, job } = this.#deps
    return (
      job.kind === 'remove-brick' &&
      markedPhase(stat) === 'copying' &&
      !volume.decommissioned.has(on.name)
    )
  }

  get #mayEvenOut(): boolean {
    const { kind, team } = this.#deps.job
    return kind === 'remove-brick' && team !== undefined
  }

  #list(
    directory: Inode,
    visit: (file: ListedFile, entry: DescribedEntry) => void,
  ): Promise<ListedDirectory[]> {
    const { volume, ctx } = this.#deps
    const visitFile = (entry: DescribedEntry, on: Subvolume): void => {
      throwIfStopped(this.#deps)
      if (entry.isStub) return
      const { gfid, size, blocks, nlink } = entry.stat
      const links = Math.max(1, nlink)
      const bytes = (INODE_BYTES + Math.min(size, blocks * 512)) / links
      visit({ name: entry.name, gfid, size, links, on, bytes }, entry)
    }
    return listSubdirectories(volume, ctx, directory, { visitFile })
  }

  #survey(directory: Inode, files: number, { bytes, stored, squares }: Contents): () => void {
    const { volume } = this.#deps
    const layout = volume.states.get(directory)?.layout
    const weighed = { hash: gfidHash(directory.gfid), work: files * FILE_COST_BYTES + bytes }
    return () => {
      if (layout !== undefined && isAdjustable(volume, layout)) {
        this.#balance.survey(layout, bytes)
        this.#skew.survey({ stored, squares })
      }
      if (weighed.work < SHARED_WORK_BYTES_MIN * volume.children.length) return
      const sorted = [...this.#largest, weighed].sort((a, b) => b.work - a.work)
      this.#largest = sorted.slice(0, SHARED_DIRECTORIES_MAX)
    }
  }

  async #fixLayout(
    directory: Inode,
    listed: readonly ListedDirectory[],
    contents: Contents,
  ): Promise<void> {
    const { volume, ctx, job } = this.#deps
    const [balance, skew] = [this.#balance, this.#skew]
    const { bytes } = contents
    const choose: LayoutChoice | undefined =
      job.team && ((current, even) => balance.choose(current, bytes, even, { skew, contents }))
    const before = volume.states.get(directory)?.layout
    let after = before
    if (before === undefined || fixedLayout(volume, directory, before, choose) !== before) {
      const incomplete = listed.filter(({ subvolumes }) => subvolumes < volume.children.length)
      await healSubdirectories(volume, ctx, directory, incomplete)
      after = await fixLayout(volume, ctx, directory, choose)
    }
    if (!before || !after || !isAdjustable(volume, before)) return
    balance.record(before, after, bytes)
    skew.record(contents, ringOf(after))
  }

  async #count(directory: Inode, remembered: ListedFile[] | undefined): Promise<() => void> {
    const { volume, job } = this.#deps
    if (job.kind === 'fix-layout') return () => {}
    const division = (this.#division ??= new Division(this.#deps, {
      shared: this.plan.shared,
      evensOut: this.#mayEvenOut,
    }))
    const counts: Count[] = []
    const countsInAll: Count[] = []
    const count = ({ name, gfid, size, links, on }: ListedFile): void => {
      if (volume.hashedChild(directory, name) === on) return
      const mover = division.moverOf(directory.gfid, gfid, on.index)
      if (mover === undefined) return
      const file: Count = [1 / links, size / links]
      countsInAll[mover] = plus(file, countsInAll[mover])
      if (!this.#mayEvenOut || volume.decommissioned.has(on.name))
        counts[mover] = plus(file, counts[mover])
    }
    if (remembered === undefined) await this.#list(directory, count)
    else remembered.forEach(count)
    return () => {
      this.#found = this.#found.map((each, position) => plus(each, counts[position]))
      this.#foundInAll = this.#foundInAll.map((each, position) => plus(each, countsInAll[position]))
    }
  }
}

function plus([files, bytes]: Count, more: Count = [0, 0]): Count {
  return [files + more[0], bytes + more[1]]
}
