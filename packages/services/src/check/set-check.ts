/** Checks one page of a set's objects: compares the bricks' summaries, and inspects those that differ. */

import { forEachConcurrently, S_IFDIR, S_IFREG } from '@ashlar/core'
import {
  type ChildMask,
  first,
  groupBy,
  indices,
  NO_CHILDREN,
  size,
  SMALL_FILE_BYTES,
  type Summary,
  where,
} from '@ashlar/formats'
import {
  checkAttributes,
  checkData,
  checkEntries,
  CommandFailed,
  type Examination,
  toGfid,
} from '@ashlar/xlators'

const PARALLEL_OBJECTS = 8

/** One object, by brick. */
export type Summaries = readonly (Summary | undefined)[]

export interface Page {
  readonly objects: readonly Summaries[]
  /** The gfid up to which the page is complete; null if the set has no further object. */
  readonly last: string | null
}

export async function scanPage(exam: Examination, after: string | null): Promise<Page> {
  const { set, redundancy } = exam
  const pages = await exam.sendAll(set.all, 'scan', { after, fold: redundancy.coded })
  const [last = null] = pages.flatMap(page => page?.last ?? []).sort()
  const objects = new Map<string, (Summary | undefined)[]>()
  for (const [index, page] of pages.entries()) {
    for (const summary of page?.objects ?? []) {
      if (last === null || summary.gfid > last) break
      const byBrick = objects.get(summary.gfid) ?? pages.map(() => undefined)
      objects.set(summary.gfid, byBrick.with(index, summary))
    }
  }
  return { objects: [...objects.values()], last }
}

export function holdersOf(summaries: Summaries): ChildMask {
  return where(summaries.length, index => summaries[index] !== undefined)
}

/** Rejects only when no object is being checked any more. */
export async function checkObjects(
  exam: Examination,
  objects: readonly Summaries[],
): Promise<void> {
  const errors: unknown[] = []
  await forEachConcurrently(objects, PARALLEL_OBJECTS, async summaries => {
    if (errors.length === 0) await checkObject(exam, summaries).catch(error => errors.push(error))
  })
  if (errors.length > 0) throw errors[0]
}

export async function reportFailure(
  exam: Examination,
  gfid: string,
  bricks: ChildMask,
  reason: string,
): Promise<void> {
  await exam.found(
    { kind: 'data', path: `<gfid:${gfid}>`, bricks, cause: 'it cannot be inspected' },
    reason,
  )
}

/** An object that a brick lacks is found in its directory. */
async function checkObject(exam: Examination, summaries: Summaries): Promise<void> {
  const { set } = exam
  const failed = summaries.find(each => each?.failure !== undefined)
  if (failed?.failure !== undefined) {
    const bricks = where(set.count, index => summaries[index]?.failure !== undefined)
    return reportFailure(exam, failed.gfid, bricks, failed.failure)
  }
  if (holdersOf(summaries) !== set.all || summaries.every(each => each?.orphan === true)) return
  const all = summaries as readonly Summary[]
  const { gfid, type } = all[0] as Summary
  const differ = (key: 'attributes' | 'content'): boolean =>
    groupBy(set.all, index => all[index]?.[key] ?? '').length > 1
  await set.withInode(toGfid(gfid), type, async inode => {
    try {
      const odd = type === S_IFDIR && (differ('content') || all.some(each => each.brokenEntry))
      const disputed = odd && !(await checkEntries(exam, inode))
      // Disperse heals a directory as a whole, and would delete the entries that are not decided.
      const obstacle = disputed && exam.redundancy.coded ? 'its entries differ' : undefined
      const settled = !differ('attributes') || (await checkAttributes(exam, inode, { obstacle }))
      const listed = where(set.count, index => all[index]?.damaged === true)
      const regular = all.every(each => each.type === S_IFREG)
      if (regular && settled && (listed !== NO_CHILDREN || !hasEqualData(exam, all)))
        await checkData(exam, inode, listed)
    } catch (error) {
      if (!(error instanceof CommandFailed)) throw error
      await reportFailure(exam, gfid, set.all, error.message)
    }
  })
}

/** False also for a file that is too large for its summary to tell. */
function hasEqualData(exam: Examination, summaries: readonly Summary[]): boolean {
  const { dataBricks, sources } = exam.redundancy
  if (size(dataBricks) <= sources) return true
  if (indices(dataBricks).some(index => (summaries[index] as Summary).size > SMALL_FILE_BYTES))
    return false
  const windows = summaries.map(({ content = null, size }) => ({
    digest: content,
    size,
    next: size,
  }))
  exam.bytes += (summaries[first(dataBricks)] as Summary).size * sources
  return exam.redundancy.outliers(windows, dataBricks) === NO_CHILDREN
}
