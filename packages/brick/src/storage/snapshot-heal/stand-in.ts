/** What a rebuilt tree gets in place of an object that has no usable source. */

import { type Gfid, gfidText } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { closing } from '../../closing.ts'
import type { LinkDirectory } from '../../features/index/link-directory.ts'
import { locate, type Located, must, openFile } from '../disk.ts'
import { readAttributes, writeAttributes } from '../mirror/attributes.ts'
import { copyRange } from '../mirror/local-copy.ts'
import { isRegular } from '../posix/brick.ts'
import type { Tree } from '../posix/tree.ts'
import { writeReservations } from '../snapshot/reservations.ts'
import { isReadable } from '../snapshot/restore-check.ts'
import { leavePlaceholder } from '../snapshot/stale-copies.ts'
import { isIntact } from './file-fill.ts'
import { callHolder, ObjectError, type SnapshotHeal, type Source } from './sources.ts'

export interface StandInDeps {
  readonly heal: SnapshotHeal
  readonly target: Tree
  /** The brick's stale tree. Its copy may be one side of a split-brain, which no other brick has. */
  readonly own: Tree | undefined
  /** The target's heal index. */
  readonly index: LinkDirectory
  readonly step: (bytes: number) => void
}

/** Keeps the stale tree's copy with its changelog, or else leaves a placeholder. */
export async function standIn(deps: StandInDeps, gfid: Gfid): Promise<void> {
  const { heal, target, own, index } = deps
  const kept = own && (await describeOn(heal, heal.brick, gfid))
  if (own && kept && isIntact(kept) && (await copyOwn(deps, own, gfid, kept))) {
    must(index.add(gfidText(gfid)), 'add to a heal index')
    return writeAttributes(target, locate(target, gfid) as Located, kept)
  }
  let source: Source | undefined
  for (const brick of heal.holders.keys()) source ??= await describeOn(heal, brick, gfid)
  const attributes = source ?? readAttributes(target, locate(target, gfid) as Located)
  const member = { brick: heal.brick, isDispersed: heal.set.fragments !== undefined }
  leavePlaceholder(target, index, member, gfid, attributes)
}

/** Returns false if the disk cannot read the file. */
async function copyOwn(
  { target, step }: StandInDeps,
  own: Tree,
  gfid: Gfid,
  kept: Source,
): Promise<boolean> {
  if (!isRegular(kept.mode)) return true
  // Readers may need this fragment together with its undo records, so the stale tree stays.
  if ((kept.inFlight?.changes.length ?? 0) > 0)
    throw new Error(`the interrupted writes of the file ${gfidText(gfid)} cannot be rebuilt`)
  const fd = openFile(target, target.handles.path(gfid), sys.O.RDWR)
  using _fd = closing(fd)
  // An error of the target must end the rebuild, and not pass for an unreadable source.
  if (!(await isReadable(own, gfid, () => step(0)))) return false
  const source = openFile(own, own.handles.path(gfid), sys.O.RDONLY)
  using _source = closing(source)
  must(sys.ftruncate(fd, 0), 'empty a file')
  await copyRange({ source, target: fd, step }, [0, kept.size])
  must(sys.ftruncate(fd, kept.size), 'set the size of a file')
  writeReservations(target, gfid, kept.reserved ?? [])
  return true
}

/** Undefined if the brick lacks the object, or cannot read its attributes. */
async function describeOn(
  heal: SnapshotHeal,
  brick: string,
  gfid: Gfid,
): Promise<Source | undefined> {
  try {
    const { value } = await callHolder(heal, brick, { action: 'describe', gfid: gfidText(gfid) })
    return value === null ? undefined : { ...value, brick }
  } catch (error) {
    if (error instanceof ObjectError) return undefined
    throw error
  }
}
