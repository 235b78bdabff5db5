/**
 * The trees in a brick's `.glusterfs/snapshots`, and their deletion. Each change is one rename.
 *
 * Deleted trees do not go to the brick's own landfill: storage/posix, like GlusterFS, would remove
 * the live brick's handles of all gfids that it finds there.
 */

import { basename, dirname } from 'node:path'
import { Errno, gfidText, gfidToBytes, type Log, parseGfid } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import * as z from 'zod/mini'
import { gfidFrom, must, statOf } from '../disk.ts'
import type { EarlierMirror } from '../mirror/local-mirror.ts'
import { RESTORE_MARKER, VOLUME_ID_KEY } from '../posix/setup.ts'
import type { Tree } from '../posix/tree.ts'
import { removeTree } from '../remove-tree.ts'
import { StateFile } from '../state-file.ts'
import {
  type SnapshotListing,
  type SnapshotMethod,
  snapshotPath,
  SNAPSHOTS_DIRECTORY,
} from './protocol.ts'

const PARTIAL = '.partial'
const SPARE = 'spare'
const DELETED = 'deleted'
/** In a snapshot. It is written last, so its ctime is later than that of every file. */
const recordFile = new StateFile<SnapshotRecord>(
  '.glusterfs/snapshot.json',
  z.object({
    method: z.enum(['btrfs', 'reflink', 'copy']),
    since: z.number(),
    rebuilt: z.optional(z.object({ brick: z.string(), cut: z.number() })),
  }),
)

export interface SnapshotRecord {
  readonly method: SnapshotMethod
  /** The snapshot has every change before this second. */
  readonly since: number
  /** Of a tree that was rebuilt from its set: the brick's id, and the second of the snapshot's cut. */
  readonly rebuilt?: { readonly brick: string; readonly cut: number } | undefined
}

function isUuid(text: unknown): text is string {
  const gfid = typeof text === 'string' ? parseGfid(text) : undefined
  return gfid !== undefined && gfidText(gfid) === text
}

export function checkUuid(text: unknown, what: string): string {
  if (isUuid(text)) return text
  throw new Error(`the ${what} ${JSON.stringify(text)} is not a UUID in lower case`)
}

export function completePath(brickPath: string, id: string): string {
  return snapshotPath(brickPath, checkUuid(id, 'snapshot id'))
}

export function partialPath(brickPath: string, id: string): string {
  return completePath(brickPath, id) + PARTIAL
}

/** Unlike a partial tree, this one outlives a restart of the brick, so that its rebuild can resume. */
export function rebuildPath(brickPath: string, id: string): string {
  return `${completePath(brickPath, id)}.rebuild`
}

/** Returns the snapshot's directory. */
export function requireSnapshot(brickPath: string, id: string): string {
  const path = completePath(brickPath, id)
  if (!sys.existsSync(path)) throw new Error(`${brickPath} does not have the snapshot ${id}`)
  return path
}

export function sparePath(brickPath: string): string {
  return `${homeOf(brickPath)}/${SPARE}`
}

function homeOf(brickPath: string): string {
  return `${brickPath}/${SNAPSHOTS_DIRECTORY}`
}

export function createHome(brickPath: string): void {
  makeDirectory(homeOf(brickPath))
  // On a full disk, a deletion must not need a new directory.
  makeDirectory(`${homeOf(brickPath)}/${DELETED}`)
}

function makeDirectory(path: string): void {
  const made = sys.mkdirat(sys.AT_FDCWD, path, 0o700)
  if (made !== -Errno.EEXIST) must(made, `create ${path}`)
}

/** Creates the directory and its parents: on btrfs as a subvolume. An existing one is left as it is. */
export function createBrickDirectory(path: string): void {
  sys.mkdirSync(dirname(path), { recursive: true })
  if (sys.existsSync(path)) return
  if (sys.createSubvolume(path) < 0) sys.mkdirSync(path, 0o755)
  else must(sys.fchmodat(sys.AT_FDCWD, path, 0o755), `set the mode of ${path}`)
}

function namesIn(path: string): string[] {
  return sys.existsSync(path) ? sys.readdirSync(path).sort() : []
}

export function listSnapshots(brickPath: string): SnapshotListing {
  const names = namesIn(homeOf(brickPath))
  const partial = names.filter(name => name.endsWith(PARTIAL))
  return {
    snapshots: names.filter(isUuid),
    incomplete: partial.map(name => basename(name, PARTIAL)).filter(isUuid),
    hasSpare: names.includes(SPARE),
    hasDeleted: namesIn(`${homeOf(brickPath)}/${DELETED}`).length > 0,
    isRestoring: sys.existsSync(`${brickPath}/${RESTORE_MARKER}`),
  }
}

/**
 * Also deletes an incomplete tree with this id, so no brick may be building it. `purgeSnapshots`
 * frees the space. A btrfs snapshot is never kept as the spare, since a new one costs nothing.
 */
export function deleteSnapshot(
  brickPath: string,
  id: string,
  { keepAsSpare = false }: { keepAsSpare?: boolean } = {},
): void {
  const path = completePath(brickPath, id)
  if (keepAsSpare && sys.existsSync(path) && !sys.isSubvolume(path)) {
    dropSpare(brickPath)
    moveTree(path, sparePath(brickPath))
  } else discard(brickPath, path)
  discard(brickPath, partialPath(brickPath, id))
  discard(brickPath, rebuildPath(brickPath, id))
}

export function dropSpare(brickPath: string): void {
  discard(brickPath, sparePath(brickPath))
}

/** Moves a tree of this brick to the deleted ones, if it exists. */
export function discard(brickPath: string, path: string): void {
  if (!sys.existsSync(path)) return
  createHome(brickPath)
  let target = `${homeOf(brickPath)}/${DELETED}/${basename(path)}`
  for (let n = 0, base = target; sys.existsSync(target); n++) target = `${base}.${n}`
  must(sys.renameat2(sys.AT_FDCWD, path, sys.AT_FDCWD, target), `delete ${path}`)
}

/** Frees the space of deleted trees. Several processes may do so concurrently. */
export async function purgeSnapshots(brickPath: string, signal?: AbortSignal): Promise<void> {
  const home = `${homeOf(brickPath)}/${DELETED}`
  for (const name of namesIn(home)) await removeTree(`${home}/${name}`, signal)
}

/** As `purgeSnapshots`, and no power failure brings back a tree whose record the pool then drops. */
export async function purgeSnapshotsDurably(brickPath: string): Promise<void> {
  await purgeSnapshots(brickPath)
  if (sys.existsSync(homeOf(brickPath))) await syncHome(brickPath)
}

export function moveTree(from: string, to: string): void {
  must(sys.renameat2(sys.AT_FDCWD, from, sys.AT_FDCWD, to), `rename ${from}`)
}

/** Gives the rebuilt tree the snapshot's name, and deletes an earlier tree. A crash leaves one of the two. */
export async function publishRebuilt(brickPath: string, id: string): Promise<void> {
  const [rebuilt, path] = [rebuildPath(brickPath, id), completePath(brickPath, id)]
  const flags = sys.existsSync(path) ? sys.RENAME_EXCHANGE : 0
  must(sys.renameat2(sys.AT_FDCWD, rebuilt, sys.AT_FDCWD, path, flags), `rename ${rebuilt}`)
  await syncHome(brickPath)
  discard(brickPath, rebuilt)
}

/** Resolves when the entries of the brick's snapshots are durable. */
export async function syncHome(brickPath: string): Promise<void> {
  const flags = sys.O.RDONLY | sys.O.DIRECTORY | sys.O.CLOEXEC
  const fd = must<number>(sys.openat(sys.AT_FDCWD, homeOf(brickPath), flags), 'open the snapshots')
  const result = await sys.fsyncAsync(fd)
  sys.close(fd)
  must(result, 'sync the snapshots')
}

export function setVolumeId(tree: Tree, volumeId: string): void {
  const bytes = gfidToBytes(gfidFrom(checkUuid(volumeId, 'volume id')))
  must(tree.xattrs.set(tree.root, VOLUME_ID_KEY, bytes, 0), `set the volume id of ${tree.root}`)
}

export function writeRecord(root: string, record: SnapshotRecord): void {
  recordFile.write(root, record, false)
}

export function readRecord(root: string, log: Log): (SnapshotRecord & EarlierMirror) | undefined {
  const completed = statOf(sys.AT_FDCWD, recordFile.path(root))
  const record = recordFile.readIfUsable(root, log)
  return completed && record && { ...record, completed }
}
