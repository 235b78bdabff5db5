/** Which bricks of a set have the current state of an object. */

import { Dict, type Gfid } from '@ashlar/core'
import {
  AFR_PREFIX,
  ChangeKind,
  type ChildMask,
  type Counters,
  decodeCounters,
  decodeState,
  indices,
  isZero,
  judgeReplicas,
  NO_CHILDREN,
  resolveFragments,
  withDataOf,
} from '@ashlar/formats'
import { gfidFrom, locate, pathOf } from '../disk.ts'
import { readAttributes } from '../mirror/attributes.ts'
import type { Attributes } from '../mirror/commands.ts'
import { openTree } from '../posix/setup.ts'
import { pendingNamesOf, WITHHELD } from '../snapshot/stale-copies.ts'

/** The entries of a heal index that `unhealedObjects` returns at a time. */
const PAGE_ENTRIES = 4000

/** A replica or disperse set, as it was at the cut. */
export interface SnapshotSet {
  /** The ids of its bricks, in order. */
  readonly bricks: readonly string[]
  readonly arbiter: string | undefined
  /** Of a disperse set: the fragments that a read needs. */
  readonly fragments: number | undefined
}

/** The xattrs of an object on one brick. */
export interface Witness extends Pick<Attributes, 'xattrs'> {
  readonly brick: string
}

export function xattrOf({ xattrs }: Pick<Witness, 'xattrs'>, name: string): Buffer | undefined {
  const found = xattrs.find(([key]) => key === name)
  return found && Buffer.from(found[1], 'base64')
}

export function fragmentStateOf({
  xattrs,
}: Pick<Witness, 'xattrs'>): ReturnType<typeof decodeState> {
  const dict = new Dict()
  for (const [name, value] of xattrs) dict.setBytes(name, Buffer.from(value, 'base64'))
  return decodeState(dict)
}

/** None if too few are current. Of fragments, the first has the valid size, and then the newest metadata. */
export function freshAmong<W extends Witness>(
  set: SnapshotSet,
  witnesses: readonly W[],
  kind: ChangeKind,
): W[] {
  const byBrick = set.bricks.map(id => witnesses.find(({ brick }) => brick === id))
  const fresh =
    set.fragments === undefined
      ? freshReplicas(set, byBrick, kind)
      : freshFragments(set.fragments, byBrick)
  return fresh.map(index => byBrick[index] as W)
}

type ByBrick = readonly (Witness | undefined)[]

function freshReplicas(
  { bricks, arbiter }: SnapshotSet,
  byBrick: ByBrick,
  kind: ChangeKind,
): number[] {
  const logs = byBrick.map(
    witness =>
      witness && {
        pending: bricks.map(id => decodeCounters(xattrOf(witness, AFR_PREFIX + id))),
        dirty: decodeCounters(xattrOf(witness, `${AFR_PREFIX}dirty`)),
      },
  )
  // The volume's quorum at the cut is unknown, so one brick alone may have acknowledged a change.
  const rule = {
    count: bricks.length,
    arbiter: bricks.findIndex(id => id === arbiter),
    hasQuorum: (members: ChildMask): boolean => members !== NO_CHILDREN,
  }
  const { current, readable } = judgeReplicas(rule, kind, logs)
  return indices(kind === ChangeKind.DATA ? readable : current)
}

function freshFragments(dataCount: number, byBrick: ByBrick): number[] {
  const states = byBrick.map(witness => witness && fragmentStateOf(witness))
  // A rebuild decodes only data, so a fragment that has missed a change of metadata still serves.
  const ofData = states.map(state => state && { ...state, version: [state.version[0], 0] as const })
  const resolved = resolveFragments({ count: states.length, dataCount }, ofData)
  if (resolved === undefined) return []
  // After an interrupted update of the size, the good fragments have the data of the smaller one.
  const fresh = indices(withDataOf(states, resolved) | resolved.good).filter(
    index => states[index]?.version[0] === resolved.version[0],
  )
  const size = (index: number): number => states[index]?.size ?? 0
  const metadataVersion = (index: number): number => states[index]?.version[1] ?? 0
  return fresh.length < dataCount
    ? []
    : fresh.sort((a, b) => size(a) - size(b) || metadataVersion(b) - metadataVersion(a))
}

export interface UnhealedObject extends Pick<Attributes, 'xattrs'> {
  readonly gfid: string
  readonly path: string
}

export interface UnhealedPage {
  readonly objects: UnhealedObject[]
  /** The gfid after which the next page begins. Null at the end. */
  readonly last: string | null
}

/** The changelogs and versions of these `gfids`, or of the heal index's next objects `after` a gfid. */
export function unhealedObjects(
  root: string,
  { gfids, after = '' }: { gfids?: readonly string[] | undefined; after?: string | undefined },
  pageEntries: number = PAGE_ENTRIES,
): UnhealedPage {
  using tree = openTree(root)
  const names = [...(gfids ?? [])]
  let last: string | null = null
  for (const page of gfids === undefined ? pendingNamesOf(tree) : []) {
    const bound = last
    names.push(...page.filter(name => name > after && (bound === null || name < bound)))
    if (names.length <= pageEntries) continue
    names.sort().length = pageEntries
    last = names.at(-1) as string
  }
  const objects = names.flatMap(name => {
    const gfid: Gfid = gfidFrom(name)
    const object = locate(tree, gfid)
    if (object === undefined) return []
    const xattrs = readAttributes(tree, object).xattrs.filter(([key]) =>
      /^trusted\.(afr|ec)\./.test(key),
    )
    return { gfid: name, path: pathOf(tree, gfid) ?? `<gfid:${name}>`, xattrs }
  })
  return { objects, last }
}

/** True if the `holders` among the witnesses can serve the object's current state. */
export function isServedBy(
  set: SnapshotSet,
  witnesses: readonly Witness[],
  holders: readonly string[],
): boolean {
  return Object.values(ChangeKind).every(kind =>
    freshAmong(set, witnesses, kind).some(({ brick }) => holders.includes(brick)),
  )
}

/** The ids of the bricks that have a file's current data. */
export function currentHolders(set: SnapshotSet, witnesses: readonly Witness[]): string[] {
  return freshAmong(set, witnesses, ChangeKind.DATA).map(({ brick }) => brick)
}

/** A brick's copy of an object that is not current. */
export interface StaleCopy {
  readonly brick: string
  readonly gfid: string
  /** The self-blame of a replica: 1 where another brick is current, and `WITHHELD` where none is. */
  readonly counters: Counters
  /** For a directory: the bricks whose entries are compared with this one's. */
  readonly references: readonly string[]
}

/** Judges one object of a snapshot. `isLost`: it belongs to the snapshot, and no read can succeed. */
export function judgeCopies(
  set: SnapshotSet,
  { gfid, witnesses }: { readonly gfid: string; readonly witnesses: readonly Witness[] },
  holders: readonly string[],
): { isLost: boolean; stale: StaleCopy[] } {
  const isServed = isServedBy(set, witnesses, holders)
  // Fewer fragments than a read needs are left over from a deletion or a failed creation.
  if (set.fragments !== undefined && !isServed)
    return { isLost: witnesses.length >= set.fragments, stale: [] }
  // An arbiter is no source of data, but that does not make it stale.
  const equals = { ...set, arbiter: undefined }
  const current = Object.values(ChangeKind).map(kind =>
    freshAmong(equals, witnesses, kind).map(({ brick }) => brick),
  )
  const stale = holders.flatMap(brick => {
    const [data = 0, metadata = 0, entry = 0] = current.map(bricks =>
      bricks.includes(brick) ? 0 : bricks.length > 0 ? 1 : WITHHELD,
    )
    const counters = [data, metadata, entry] as const
    const listers = entry === 1 ? (current[ChangeKind.ENTRY] as string[]) : holders
    const references = entry === 0 ? [] : listers.filter(id => id !== brick)
    return isZero(counters) ? [] : [{ brick, gfid, counters, references }]
  })
  return { isLost: !isServed, stale }
}
