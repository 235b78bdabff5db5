/**
 * Finds what belongs to no file: handles without an entry, linkto files without a target, and pieces
 * of striped and sharded files. Operations that span sets pass through such states, so each is confirmed after a pause.
 */

import {
  delay,
  entryLoc,
  forEachConcurrently,
  gfidText,
  hasLinktoMode,
  inodeLoc,
  isGone,
  type LookupReply,
  type Reply,
  S_IFDIR,
  S_IFREG,
} from '@ashlar/core'
import {
  type ChildMask,
  first,
  indices,
  NO_CHILDREN,
  parseBlockName,
  type Place,
  SHARD_DIRECTORY_GFID,
  SHARD_MARKER_DIRECTORY_GFID,
  type Summary,
} from '@ashlar/formats'
import {
  CommandFailed,
  type Draft,
  type Examination,
  HEAL_CTX,
  type Remedy,
  repairedKeeping,
  succeeded,
  toGfid,
} from '@ashlar/xlators'
import { holdersOf, reportFailure, scanPage, type Summaries } from './set-check.ts'

const CONFIRM_AFTER_MS = 2000
const PARALLEL_OBJECTS = 16
const HANDLES_FIRST = 'its file may only lack a gfid handle; check again when those are repaired'

/** The set that is being checked, and its place in the volume. */
export interface Surroundings {
  readonly exam: Examination
  /** The sets of its stripe, in order; only itself without striping. */
  readonly stripe: readonly Examination[]
  /** The first set of each subvolume of distribute. */
  readonly subvolumes: readonly Examination[]
}

interface Suspicion extends Omit<Draft, 'path'> {
  /** Whether it is true now. */
  readonly holds: () => Promise<boolean>
  readonly remedy: string | (() => Promise<Remedy>)
  readonly place?: Place
  /** The sets on which `holds` looks a file up by its gfid. */
  readonly owners?: readonly Examination[]
}

/** The results of `hasBrokenEntry`. */
const scanned = new WeakMap<Examination, boolean>()

export async function checkLeftovers(
  around: Surroundings,
  objects: readonly Summaries[],
): Promise<void> {
  const { exam } = around
  const suspected: [Summary, Suspicion][] = []
  const errors: unknown[] = []
  const reporting =
    (gfid: string) =>
    (error: unknown): Promise<void> => {
      if (!(error instanceof CommandFailed)) throw error
      return reportFailure(exam, gfid, exam.set.all, error.message)
    }
  await forEachConcurrently(objects, PARALLEL_OBJECTS, async summaries => {
    const summary = summaries[first(holdersOf(summaries))] as Summary
    for (const suspicion of suspicionsOf(around, summaries, summary)) {
      const holds = await suspicion
        .holds()
        .catch(reporting(summary.gfid))
        .catch((error: unknown) => void errors.push(error))
      if (holds === true) suspected.push([summary, suspicion])
    }
  })
  if (errors.length > 0) throw errors[0]
  if (suspected.length > 0) await delay(exam.set.env.clock, CONFIRM_AFTER_MS)
  for (const [{ gfid }, suspicion] of suspected)
    await confirm(exam, gfid, suspicion).catch(reporting(gfid))
}

async function confirm(
  exam: Examination,
  gfid: string,
  { holds, remedy, place, owners = [], ...draft }: Suspicion,
): Promise<void> {
  let doubtful = false
  for (const owner of exam.repair ? owners : []) doubtful ||= await hasBrokenEntry(owner)
  if (!(await holds())) return
  const path =
    place === undefined
      ? await exam.pathOf(toGfid(gfid), draft.bricks)
      : `${(await exam.pathOf(toGfid(place.directory))).replace(/\/$/, '')}/${place.name}`
  await exam.found({ ...draft, path }, doubtful ? HANDLES_FIRST : remedy)
}

/**
 * A file that has lost its handle is not found by its gfid, and its parts would pass for leftovers.
 * The check of that set may come later, or run on another server. Scans each set once.
 */
async function hasBrokenEntry(exam: Examination): Promise<boolean> {
  let broken = scanned.get(exam)
  for (let after: string | null = null; broken === undefined;) {
    const { objects, last } = await scanPage(exam, after)
    if (
      objects
        .flat()
        .some(summary => summary?.brokenEntry === true || summary?.failure !== undefined)
    )
      broken = true
    else if (last === null) broken = false
    after = last
  }
  scanned.set(exam, broken)
  return broken
}

function suspicionsOf(around: Surroundings, summaries: Summaries, summary: Summary): Suspicion[] {
  const { exam, stripe } = around
  const bricks = holdersOf(summaries)
  const { gfid, type, linkto, places } = summary
  const [head = exam, ...pieces] = stripe
  if (indices(bricks).every(index => summaries[index]?.orphan === true))
    return [orphan(around, gfid, bricks)]
  if (type !== S_IFREG) return []
  if (head !== exam) {
    const cause = 'the file that this piece belongs to does not exist'
    const holds = async (): Promise<boolean> =>
      (await holders(head, gfid)) === NO_CHILDREN && (await holders(exam, gfid)) !== NO_CHILDREN
    const remedy = removal(exam, summary, places)
    return [{ kind: 'piece', bricks, cause, holds, remedy, owners: [head] }]
  }
  if (linkto === true) return places.map(place => staleLinkto(around, summary, bricks, place))
  const incomplete = pieces.map(
    (other): Suspicion => ({
      kind: 'piece',
      bricks,
      cause: `its piece on ${other.set.name} is missing`,
      holds: async () =>
        (await holders(other, gfid)) === NO_CHILDREN && (await holders(exam, gfid)) !== NO_CHILDREN,
      remedy: 'no brick has that part of its data',
    }),
  )
  return [...incomplete, ...places.flatMap(place => orphanedBlock(around, summary, bricks, place))]
}

/** The blocks of a deleted file stay, with a marker, until a client has removed them. */
function orphanedBlock(
  { exam, subvolumes }: Surroundings,
  summary: Summary,
  bricks: ChildMask,
  place: Place,
): Suspicion[] {
  const inShards = toGfid(place.directory) === SHARD_DIRECTORY_GFID
  const block = inShards ? parseBlockName(place.name) : undefined
  if (block === undefined) return []
  const base = gfidText(block.base)
  const marker = { directory: gfidText(SHARD_MARKER_DIRECTORY_GFID), name: base }
  const holds = async (): Promise<boolean> => {
    for (const target of [base, marker])
      for (const other of subvolumes)
        if ((await holders(other, target)) !== NO_CHILDREN) return false
    return (await holders(exam, place)) !== NO_CHILDREN
  }
  const cause = 'the sharded file that this block belongs to does not exist'
  const remedy = removal(exam, summary, [place])
  return [{ kind: 'shard', bricks, cause, place, holds, remedy, owners: subvolumes }]
}

function orphan({ exam, stripe }: Surroundings, gfid: string, bricks: ChildMask): Suspicion {
  const [head = exam] = stripe
  return {
    kind: 'orphan',
    bricks,
    cause: 'no entry leads to its gfid handle',
    // A stripe finds its pieces by gfid, and a brick that has healed the entry has other holders.
    holds: async () =>
      (head === exam || (await holders(head, gfid)) === NO_CHILDREN) &&
      (await lookupAll(exam, gfid)).every(reply => !reply.ok || reply.stat.nlink === 0),
    remedy: async () => repairedKeeping(await exam.sendAll(bricks, 'setOrphanAside', { gfid })),
  }
}

function staleLinkto(
  { exam, subvolumes }: Surroundings,
  summary: Summary,
  bricks: ChildMask,
  place: Place,
): Suspicion {
  const named = async (on: Examination): Promise<LookupReply[]> =>
    (await lookupAll(on, place))
      .filter(reply => reply.ok)
      .filter(({ stat }) => stat.gfid === toGfid(summary.gfid))
  const holds = async (): Promise<boolean> => {
    for (const other of subvolumes.filter(each => each !== exam))
      if ((await named(other)).some(({ stat }) => !hasLinktoMode(stat))) return false
    // Read last: a migration turns the linkto file into the file before it removes the source.
    const own = await named(exam)
    return own.length > 0 && own.every(({ stat }) => hasLinktoMode(stat) && stat.size === 0)
  }
  const cause = 'no subvolume has the file that this linkto file stands for'
  return { kind: 'linkto', bricks, cause, place, holds, remedy: removal(exam, summary, [place]) }
}

/** Moves the entries of a file aside on every brick, under the locks of their directories. */
function removal(
  exam: Examination,
  { gfid }: Summary,
  places: readonly Place[],
): string | (() => Promise<Remedy>) {
  if (places.length === 0) return 'the brick has no record of its name'
  return async () => {
    const kept: (string | null)[] = []
    for (const { directory, name } of places) {
      const moved = await exam.set.withInode(toGfid(directory), S_IFDIR, inode =>
        exam.settled(inode, 'entries', async () => {
          const views = await exam.sendAll(exam.set.all, 'entries', { directory, names: [name] })
          for (const [index, view] of views.map(each => each?.[0]).entries()) {
            if (view?.gfid !== gfid) continue
            kept.push(
              await exam.send(index, 'setAside', { directory, name, identity: view.identity }),
            )
          }
        }),
      )
      if (moved !== undefined)
        return { outcome: 'unrepaired', note: 'its directory needs a heal first' }
    }
    return kept.length > 0
      ? repairedKeeping(kept)
      : { outcome: 'unrepaired', note: 'its name is unknown' }
  }
}

async function holders(exam: Examination, target: string | Place): Promise<ChildMask> {
  return succeeded(await lookupAll(exam, target))
}

/** Looks up a gfid or an entry on every brick. Only a brick that has replied can lack it. */
function lookupAll(exam: Examination, target: string | Place): Promise<Reply<'lookup'>[]> {
  const { set } = exam
  const [gfid, type] = typeof target === 'string' ? [target, 0] : [target.directory, S_IFDIR]
  return set.withInode(toGfid(gfid), type, async inode => {
    const loc =
      typeof target === 'string'
        ? inodeLoc(inode)
        : entryLoc(inode, target.name, set.self.inodes.create())
    const replies = await Promise.all(set.children.map(child => child.lookup(HEAL_CTX, { loc })))
    for (const [index, reply] of replies.entries())
      if (!reply.ok && !isGone(reply)) throw exam.errorOf(reply, index)
    return replies
  })
}
