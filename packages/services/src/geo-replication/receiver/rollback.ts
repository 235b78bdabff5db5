/** Rolls back the objects that an interrupted transfer has left partly written. It can be repeated. */

import { forEachConcurrently, type Gfid, gfidText } from '@ashlar/core'
import { directoryNames } from '@ashlar/xlators'
import type { Entry, Piece } from '../protocol.ts'
import { GEO_CTX, type GfidVolume, isRetention } from '../volume.ts'
import { update } from './contents.ts'
import type { Namespace } from './namespace.ts'
import type { UndoLog, Unfinished } from './undo-log.ts'
import type { Placement } from './undo-segments.ts'

const OBJECTS_AT_ONCE = 16
const NAMED_MAX = 10

export interface RollbackReport {
  /** Files that have their last complete content again. */
  reverted: number
  /** New files that were taken from their entries. */
  withdrawn: number
  /** New directories that have not got their owners and modes, and the paths of the first ten. */
  bareCount: number
  readonly bare: string[]
}

export interface RollbackDeps {
  readonly volume: GfidVolume
  readonly namespace: Namespace
  readonly undo: UndoLog
  /** The xattrs that belong to the secondary. */
  readonly ownXattrs: readonly string[]
  readonly onProgress: () => void
}

/** The caller then syncs the changed directories, and finishes the transfers. Throws FopError. */
export async function rollBack(deps: RollbackDeps): Promise<RollbackReport> {
  const report: RollbackReport = { reverted: 0, withdrawn: 0, bareCount: 0, bare: [] }
  const { unfinished } = deps.undo
  const changed = unfinished.filter(({ base }) => base !== undefined)
  await restoreData(deps, changed)
  await forEachConcurrently(changed, OBJECTS_AT_ONCE, async ({ transfer, base }) => {
    if (await write(deps, transfer.object, [], base)) report.reverted += 1
  })
  const created = unfinished.filter(({ base }) => base === undefined)
  await forEachConcurrently(created, OBJECTS_AT_ONCE, async ({ transfer, entries }) => {
    const { volume } = deps
    deps.onProgress()
    using object = await volume.find(transfer.object)
    if (object === undefined) return
    if (!object.stat.isDirectory) {
      for (const entry of entries) await withdraw(deps, object.gfid, entry)
      report.withdrawn += 1
    } else if (++report.bareCount <= NAMED_MAX) {
      // The directory stays, because it can hold complete files.
      const names = await directoryNames(volume.top, GEO_CTX, object.inode)
      report.bare.push(
        names === undefined ? `<gfid:${gfidText(object.gfid)}>` : `/${names.join('/')}`,
      )
    }
  })
  return report
}

/** The oldest record of a range is written last. */
async function restoreData(deps: RollbackDeps, changed: readonly Unfinished[]): Promise<void> {
  const objects = new Map(changed.map(({ transfer }) => [transfer.id, transfer.object]))
  if (objects.size === 0) return
  for await (const records of deps.undo.segments.newestFirst()) {
    const pieces = new Map<Gfid, Piece[]>()
    for (const { transfer, base, piece } of records) {
      const object = objects.get(transfer)
      if (object !== undefined && piece !== undefined) pieces.getOrInsert(object, []).push(piece)
      if (base !== undefined) objects.delete(transfer)
    }
    await forEachConcurrently([...pieces], OBJECTS_AT_ONCE, async ([gfid, saved]) => {
      await write(deps, gfid, saved, undefined)
    })
  }
}

/** Returns false if the file is gone, or if WORM retains it. The transfer has not changed it then. */
async function write(
  { volume, ownXattrs, onProgress }: RollbackDeps,
  gfid: Gfid,
  pieces: Piece[],
  attributes: Unfinished['base'],
): Promise<boolean> {
  onProgress()
  using file = await volume.find(gfid)
  if (file === undefined) return false
  try {
    await update(volume, file, { gfid, pieces, attributes }, ownXattrs)
    return true
  } catch (error) {
    if (ownXattrs.length > 0 && isRetention(error)) return false
    throw error
  }
}

/** Gives the entry its earlier object. The new one is staged, or deleted if it has no data. */
async function withdraw(
  { volume, namespace }: RollbackDeps,
  gfid: Gfid,
  { directory: parent, name, replaced }: Placement,
): Promise<void> {
  using directory = await volume.find(parent)
  using present = directory && (await volume.child(directory, name))
  if (directory === undefined || present?.gfid !== gfid) return
  using earlier = replaced === undefined ? undefined : await volume.find(replaced)
  // A directory has one entry, and may have got a new one.
  const returns = earlier && (!earlier.stat.isDirectory || (await namespace.isStaged(earlier.gfid)))
  const object: Entry['object'] = returns
    ? { gfid: earlier.gfid, mode: earlier.stat.mode, rdev: 0, target: '' }
    : undefined
  const isEmpty = !present.stat.isRegular || present.stat.size === 0
  await namespace.place(directory, { name, object, deleted: isEmpty ? gfid : undefined })
}
