/** Compares the entries of one directory on the bricks of a set, and the handles that they need. */

import { gfidText, type Inode, inodeLoc, isGone, S_IFREG } from '@ashlar/core'
import {
  type ChildMask,
  type EntryView,
  first,
  groupBy,
  indices,
  NAMES_MAX,
  NO_CHILDREN,
  size,
  where,
  without,
} from '@ashlar/formats'
import { HEAL_CTX } from '../shared/heal/context.ts'
import { readDirectory } from '../shared/heal/directory-reader.ts'
import { succeeded } from '../shared/replies.ts'
import { compareData } from './data.ts'
import {
  type Examination,
  type Remedy,
  REPAIRED,
  repairedKeeping,
  toGfid,
  unrepaired,
  type Unsettled,
} from './examination.ts'
import { eachInTree, heal } from './healing.ts'

/** The places of set-aside entries that one finding names. */
const NAMED_PLACES_MAX = 10

/** One name, by brick; null where the brick lacks it. */
type Views = readonly (EntryView | null)[]

/**
 * Returns false if an entry cannot be repaired. Memory does not grow with the directory: each brick's
 * listing is compared a page at a time.
 */
export async function checkEntries(exam: Examination, directory: Inode): Promise<boolean> {
  const { set } = exam
  let going = true
  let repairable = true
  for (const index of indices(set.all)) {
    const reading = { set, child: set.child(index), ctx: HEAL_CTX, directory }
    const failed = await readDirectory(reading, async page => {
      for (let at = 0; going && at < page.length; at += NAMES_MAX) {
        const names = page.slice(at, at + NAMES_MAX).map(({ name }) => name)
        const result = await checkNames(exam, directory, await newAt(exam, directory, index, names))
        going = result !== 'pending'
        repairable &&= result !== false
      }
      return going
    })
    if (failed !== undefined && !isGone(failed)) throw exam.interruption(failed, index)
    if (failed !== undefined || !going) break
  }
  return repairable
}

/** Moves aside the entries that only the `outdated` bricks have, which a heal would delete. */
export function setOwnEntriesAside(
  exam: Examination,
  directory: Inode,
  outdated: ChildMask,
): Promise<(string | null)[] | Unsettled> {
  const { set } = exam
  const current = indices(without(set.all, outdated))
  const kept: (string | null)[] = []
  const moveOwn = async (index: number, names: readonly string[]): Promise<void> => {
    for (const [name, views] of await differing(exam, directory, names)) {
      const identity = views[index]?.identity
      if (identity === undefined || current.some(n => views[n]?.identity === identity)) continue
      const entry = { directory: gfidText(directory.gfid), name, identity }
      const place = await exam.send(index, 'setAside', entry)
      if (kept.length < NAMED_PLACES_MAX) kept.push(place)
    }
  }
  return exam.settled(directory, 'entries', async now => {
    if (now.outdated !== outdated) return 'pending'
    for (const index of indices(outdated)) {
      const reading = { set, child: set.child(index), ctx: HEAL_CTX, directory }
      const failed = await readDirectory(reading, async page => {
        const names = page.map(({ name }) => name)
        while (names.length > 0) await moveOwn(index, names.splice(0, NAMES_MAX))
        return true
      })
      if (failed !== undefined) throw exam.interruption(failed, index)
    }
    return kept
  })
}

/** Leaves out the names that an earlier brick has listed. */
async function newAt(
  exam: Examination,
  inode: Inode,
  index: number,
  listed: readonly string[],
): Promise<readonly string[]> {
  let names = listed
  for (let earlier = 0; earlier < index && names.length > 0; earlier++) {
    const views = await exam.send(earlier, 'entries', { directory: gfidText(inode.gfid), names })
    names = names.filter((_, n) => views?.[n] === null)
  }
  return names
}

/** Empty if a brick lacks the directory. Otherwise the names that need attention. */
async function differing(
  exam: Examination,
  inode: Inode,
  names: readonly string[],
): Promise<Map<string, Views>> {
  const request = { directory: gfidText(inode.gfid), names }
  const byBrick = names.length === 0 ? [] : await exam.sendAll(exam.set.all, 'entries', request)
  if (byBrick.includes(null)) return new Map()
  const all = names.map((name, n) => [name, byBrick.map(views => views?.[n] ?? null)] as const)
  const isOdd = (views: Views): boolean =>
    views.some(view => view?.identity !== views[0]?.identity || (view?.handle ?? 'ok') !== 'ok')
  return new Map(all.filter(([, views]) => isOdd(views)))
}

/** As `checkEntries`. `pending`: the rest of the directory is left to self-heal. */
async function checkNames(
  exam: Examination,
  inode: Inode,
  names: readonly string[],
): Promise<boolean | 'pending'> {
  const suspects = [...(await differing(exam, inode, names)).keys()]
  if (suspects.length === 0) return true
  const confirmed = await exam.settled(inode, 'entries', async ({ outdated }) =>
    outdated === NO_CHILDREN ? differing(exam, inode, suspects) : 'pending',
  )
  if (typeof confirmed === 'string') return 'pending'
  if (confirmed.size === 0) return true
  const parent = (await exam.pathOf(inode.gfid)).replace(/\/$/, '')
  let repairable = true
  for (const [name, views] of confirmed) {
    const entry = { directory: inode, name, path: `${parent}/${name}`, views }
    if ((await checkIdentity(exam, entry)).outcome === 'unrepaired') repairable = false
  }
  return repairable
}

interface Entry {
  readonly directory: Inode
  readonly name: string
  readonly path: string
  readonly views: Views
}

async function checkIdentity(exam: Examination, entry: Entry): Promise<Remedy> {
  const { set, redundancy } = exam
  const { path, views } = entry
  const [equal = NO_CHILDREN] = groupBy(set.all, index => views[index]?.identity ?? '')
  const right = views[first(equal)] ?? null
  const others = without(set.all, equal)
  const lacking = where(set.count, index => views[index] === null)
  const decided = size(equal) >= redundancy.majority
  if (decided && right !== null) await checkHandles(exam, entry, equal, right)
  if (others === NO_CHILDREN) return REPAIRED
  if (!decided) {
    const cause =
      lacking === NO_CHILDREN ? 'the bricks have different objects' : 'only some bricks have it'
    const draft = { kind: lacking === NO_CHILDREN ? 'identity' : 'missing', path, cause } as const
    return exam.found({ ...draft, bricks: lacking || set.all }, 'no majority of the bricks agrees')
  }
  if (right === null) {
    const draft = {
      kind: 'extra',
      path,
      bricks: others,
      cause: 'the other bricks lack it',
    } as const
    return exam.found(draft, () => moveAside(exam, entry, others))
  }
  const draft =
    others === lacking
      ? ({ kind: 'missing', cause: 'it is missing, but the other bricks have it' } as const)
      : ({
          kind: 'identity',
          cause: 'its gfid, type or target differs from the other bricks',
        } as const)
  return exam.found({ ...draft, path, bricks: others }, () => recreate(exam, entry, right, equal))
}

async function checkHandles(
  exam: Examination,
  { directory, name, path, views }: Entry,
  holders: ChildMask,
  { gfid }: EntryView,
): Promise<void> {
  const having = (handle: EntryView['handle']): ChildMask =>
    holders & where(views.length, index => views[index]?.handle === handle)
  const [missing, taken] = [having('missing'), having('taken')]
  const report = (bricks: ChildMask, cause: string, remedy: string | (() => Promise<Remedy>)) =>
    exam.found({ kind: 'handle', path, bricks, cause }, remedy)
  if (gfid === '')
    return void (await report(holders, 'it has no gfid', 'a lookup through a mount gives it one'))
  if (taken !== NO_CHILDREN)
    await report(taken, 'another object has the same gfid', 'remove one of them from the brick')
  if (missing === NO_CHILDREN) return
  await report(missing, 'its gfid handle is missing, or leads elsewhere', async () => {
    await exam.sendAll(missing, 'linkHandle', { directory: gfidText(directory.gfid), name })
    return REPAIRED
  })
}

/** Under the lock, and only if the bricks still are as they were. */
async function moveAside(exam: Examination, entry: Entry, bricks: ChildMask): Promise<Remedy> {
  const { directory, name, views } = entry
  const place = { directory: gfidText(directory.gfid), name }
  const kept = await exam.settled(directory, 'entries', async () => {
    const now = (await differing(exam, directory, [name])).get(name)
    if (now?.every((view, index) => view?.identity === views[index]?.identity) !== true)
      return 'absent'
    const places: (string | null)[] = []
    for (const index of indices(bricks)) {
      const { identity } = views[index] as EntryView
      places.push(await exam.send(index, 'setAside', { ...place, identity }))
    }
    return places
  })
  return typeof kept === 'string' ? unrepaired('it has changed meanwhile') : repairedKeeping(kept)
}

/** Gives the other bricks the entry of `holders`, and everything below it. */
async function recreate(
  exam: Examination,
  entry: Entry,
  { gfid, type }: EntryView,
  holders: ChildMask,
): Promise<Remedy> {
  if (gfid === '') return unrepaired('it has no gfid')
  const top = { gfid: toGfid(gfid), type }
  let disputed: Inode | undefined
  await eachInTree(exam, first(holders), top, async inode => {
    if (disputed === undefined && (await wouldCopyDamage(exam, inode))) disputed = inode
  })
  if (disputed !== undefined)
    return unrepaired(`the other bricks differ in the data of ${await exam.pathOf(disputed.gfid)}`)
  const wrong = where(entry.views.length, index => entry.views[index] !== null) & ~holders
  let result = wrong === NO_CHILDREN ? REPAIRED : await moveAside(exam, entry, wrong)
  if (result.outcome !== 'repaired') return result
  const reason = await exam.redundancy.healName(entry.directory.gfid, entry.name)
  if (reason !== undefined) return unrepaired(reason)
  await eachInTree(exam, first(holders), top, async inode => {
    if ((await exam.inspect(inode)) !== 'pending') return
    const healed = await heal(exam, inode.gfid)
    if (healed !== REPAIRED) result = healed
  })
  return result
}

/** A heal copies a missing file from any brick. A copy of damage would then outvote the right data. */
async function wouldCopyDamage(exam: Examination, inode: Inode): Promise<boolean> {
  if (inode.type !== S_IFREG) return false
  const { set, redundancy } = exam
  const loc = inodeLoc(inode)
  const holders = succeeded(await set.onAll(set.all, child => child.lookup(HEAL_CTX, { loc })))
  if (holders === set.all) return false
  return (await compareData(exam, inode, holders & redundancy.dataBricks, false)) !== NO_CHILDREN
}
