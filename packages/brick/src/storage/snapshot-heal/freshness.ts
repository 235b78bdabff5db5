/** Which bricks of a set have the current state of an object. */

import { Dict, type Gfid, parseGfid } from '@ashlar/core'
import {
  AFR_PREFIX,
  ChangeKind,
  type ChildMask,
  decodeCounters,
  decodeState,
  indices,
  judgeReplicas,
  NO_CHILDREN,
  resolveFragments,
  withDataOf,
} from '@ashlar/formats'
import { gfidFrom, locate, pagesOf, pathOf } from '../disk.ts'
import { readAttributes } from '../mirror/attributes.ts'
import type { Attributes } from '../mirror/commands.ts'
import { openTree } from '../posix/setup.ts'

/** The entries of one heal index that `unhealedObjects` returns. */
const INDEX_ENTRIES_MAX = 10_000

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

/** The changelogs and versions of the objects in the tree's heal index, or of these `gfids`. */
export function unhealedObjects(root: string, gfids?: readonly string[]): UnhealedObject[] {
  using tree = openTree(root)
  const names = [...(gfids ?? [])]
  for (const page of gfids === undefined ? pagesOf(tree, `${root}/.glusterfs/indices/xattrop`) : [])
    if (names.push(...page.filter(name => parseGfid(name))) >= INDEX_ENTRIES_MAX) break
  return names.flatMap(name => {
    const gfid: Gfid = gfidFrom(name)
    const object = locate(tree, gfid)
    if (object === undefined) return []
    const xattrs = readAttributes(tree, object).xattrs.filter(([key]) =>
      /^trusted\.(afr|ec)\./.test(key),
    )
    return { gfid: name, path: pathOf(tree, gfid) ?? `<gfid:${name}>`, xattrs }
  })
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

/** The holders that lack the current state of an object. None if the others could not replace them. */
export function staleAmong(
  set: SnapshotSet,
  objects: readonly (readonly Witness[])[],
  holders: readonly string[],
): string[] {
  const served = objects.filter(witnesses => isServedBy(set, witnesses, holders))
  // An arbiter is no source of data, but that does not make it stale.
  const equals = { ...set, arbiter: undefined }
  const stale = holders.filter(id => served.some(witnesses => !isServedBy(equals, witnesses, [id])))
  const others = holders.filter(id => !stale.includes(id))
  const canReplace = objects.every(witnesses => {
    const left = witnesses.filter(({ brick }) => others.includes(brick))
    // An object that is unreadable and that only stale bricks have was deleted without them.
    if (!isServedBy(set, witnesses, holders)) return left.length === 0
    return isServedBy(set, left, others)
  })
  return canReplace ? stale : []
}
