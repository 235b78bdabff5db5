/**
 * Restores, clones and empties brick directories that no process serves. A marker keeps the brick
 * from starting meanwhile. After a crash, the same call completes the work.
 */

import { dirname } from 'node:path'
import {
  type Env,
  type Gfid,
  GFID_BYTES,
  gfidFromBytes,
  gfidText,
  LOST_AND_FOUND,
  ROOT_GFID,
} from '@ashlar/core'
import { LAYOUT_KEY } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { copyMarkedList } from '../bitrot/marks.ts'
import { verifyRestored } from '../bitrot/restored-files.ts'
import { storedStamp } from '../bitrot/state.ts'
import { claimBrickDirectory } from '../brick-claim.ts'
import { locate, type Located, must, pagesOf, pathOf } from '../disk.ts'
import { readAttributes } from '../mirror/attributes.ts'
import { LocalMirror } from '../mirror/local-mirror.ts'
import type { Omitted } from '../mirror/omissions.ts'
import { sendUndoLog } from '../mirror/undo-log.ts'
import { CUSTODY_FILE, inheritedLoss, inheritLostTimes, writeDurably } from '../posix/custody.ts'
import { GFID_KEY } from '../posix/handles.ts'
import { renewIncarnation } from '../posix/place.ts'
import { createTree, openTree, RESTORE_MARKER, VOLUME_ID_KEY } from '../posix/setup.ts'
import type { Tree } from '../posix/tree.ts'
import { invalidateCheckpoint } from '../quota/checkpoint.ts'
import { removeTree } from '../remove-tree.ts'
import { type Fate, xattrFates } from '../state-table.ts'
import { xattrNamesOf } from '../xattr-names.ts'
import { clearState, dropOtherFiles, markSynced, syncTree } from './brick-state.ts'
import { checkUuid, createBrickDirectory, requireSnapshot, setVolumeId } from './layout.ts'
import type { MirrorProgress } from './protocol.ts'
import { reserveAgain } from './reservations.ts'
import { isReadable } from './restore-check.ts'
import { estimateSnapshot, methodOf, requireSpace } from './space.ts'
import { clearWithheld, leavePlaceholder, type SetMember } from './stale-copies.ts'

const PROGRESS_INTERVAL_MS = 100
const LEFT_TO_HEAL = 'the disk cannot read it in the snapshot, so it is left to self-heal'
/** An unconfirmed commit hash, the hash type, and the first and the last hash. */
const WHOLE_RING = Buffer.from('000000010000000000000000ffffffff', 'hex')

export interface MirrorJob {
  readonly env: Env
  readonly brickPath: string
  /** The snapshot. */
  readonly id: string
  onProgress?(progress: MirrorProgress): void
}

export interface RestoreJob extends MirrorJob {
  /** The snapshot has one subvolume, and the volume now has more. */
  readonly wasSole?: boolean | undefined
  /** Set if the brick's set can heal a file that the disk cannot read. */
  readonly member?: SetMember | undefined
}

export interface CloneJob extends MirrorJob {
  /** A new or empty directory on the brick's file system. */
  readonly target: string
  readonly volumeId: string
}

/** The brick keeps its volume id and its snapshots. All data is written again, so none is trusted. */
export async function restoreSnapshot(job: RestoreJob): Promise<Omitted> {
  const { env, brickPath } = job
  const snapshot = requireSnapshot(brickPath, job.id)
  return withMarker(env, brickPath, async () => {
    const stamp = storedStamp(brickPath, env.log)
    await clearState(brickPath, 'restore', ['kept', 'doubted', 'mirrored'])
    const omitted = await mirror(job, snapshot, brickPath, { stamp, member: job.member })
    inheritLostTimes(brickPath, Math.max(inheritedLoss(brickPath), inheritedLoss(snapshot)))
    if (job.wasSole === true) {
      // Such a root has no layout. A client would spread a new one over the empty subvolumes too, and
      // then omit from its listings the directories that hash to those.
      using tree = openTree(brickPath)
      must(tree.xattrs.set(brickPath, LAYOUT_KEY, WHOLE_RING, 0), 'store the layout of the root')
    }
    // Another custody makes bitrot detection doubt the signatures, which may be of any origin.
    const custody = gfidText(env.random.uuid())
    writeDurably(`${brickPath}/.glusterfs/unlink/${CUSTODY_FILE}`, custody)
    invalidateCheckpoint(brickPath, custody, env.log)
    return omitted
  })
}

/** The target gets its volume id last. Repeating a finished clone changes nothing. */
export async function cloneSnapshot(job: CloneJob): Promise<Omitted | undefined> {
  const { env, target } = job
  const volumeId = checkUuid(job.volumeId, 'volume id')
  const resumes = sys.existsSync(`${target}/${RESTORE_MARKER}`)
  const isEmpty = !sys.existsSync(target) || hasNoFiles(target)
  if (!resumes && !isEmpty && volumeIdOf(target) === volumeId) return undefined
  const snapshot = requireSnapshot(job.brickPath, job.id)
  if (!resumes && !isEmpty && volumeIdOf(target) !== volumeIdOf(snapshot))
    throw new Error(`${target} is not empty`)
  sys.mkdirSync(dirname(target), { recursive: true })
  if (!resumes && isEmpty) {
    const place = sys.existsSync(target) ? target : dirname(target)
    requireSpace(place, (await estimateSnapshot(snapshot)).bytes)
    if (!(await cloneSubvolume(snapshot, target))) createBrickDirectory(target)
  }
  const isSubvolumeClone = volumeIdOf(target) === volumeIdOf(snapshot)
  const shares = methodOf(snapshot) !== 'copy'
  return withMarker(env, target, async () => {
    const present: Fate[] = isSubvolumeClone ? ['copied'] : []
    await clearState(target, 'clone', ['kept', 'mirrored', ...present])
    const omitted = isSubvolumeClone
      ? undefined
      : await mirror(job, snapshot, target, {
          requireRoom: bytes => requireSpace(target, shares ? 0 : bytes),
        })
    inheritLostTimes(target, inheritedLoss(snapshot))
    await withTree(openTree(target), async tree => {
      if (isSubvolumeClone) clearWithheld(tree, () => {})
      setVolumeId(tree, volumeId)
    })
    return omitted
  })
}

/**
 * For a brick that lacks the snapshot: leaves it like a new brick, but for its volume id and its
 * snapshots. All bricks of its set need `markForEmptyBricks` before any of them starts.
 */
export async function emptyBrick(env: Env, brickPath: string): Promise<void> {
  await withMarker(env, brickPath, () =>
    withTree(openTree(brickPath), async tree => {
      for (const name of [...pagesOf(tree, brickPath)].flat()) {
        const path = `${brickPath}/${name}`
        const own = name === LOST_AND_FOUND && typeof tree.xattrs.get(path, GFID_KEY) === 'number'
        if (name !== '.glusterfs' && !own) await removeTree(path)
      }
      await clearState(brickPath, 'restore', ['kept'])
      for (const name of xattrNamesOf(tree, brickPath).names) {
        if (xattrFates(name)?.reset !== 'kept' && !name.startsWith('security.'))
          must(tree.xattrs.remove(brickPath, name), `remove the xattr ${name}`)
      }
    }),
  )
}

/** A crash can leave `.glusterfs` with nothing but a part of the marker. */
function hasNoFiles(path: string): boolean {
  if (!sys.statSync(path).isDirectory()) throw new Error(`${path} is not a directory`)
  const rootHandle = `${path}/.glusterfs/00/00/${gfidText(ROOT_GFID)}`
  const names = sys
    .readdirSync(path)
    .filter(name => name !== '.glusterfs' && name !== LOST_AND_FOUND)
  return names.length === 0 && !sys.existsSync(rootHandle)
}

function volumeIdOf(path: string): string | undefined {
  using tree = openTree(path)
  const value = tree.xattrs.get(path, VOLUME_ID_KEY)
  return typeof value === 'number' || value.length !== GFID_BYTES
    ? undefined
    : gfidText(gfidFromBytes(value))
}

/** Returns false if the snapshot is no subvolume, or the target cannot become one. */
async function cloneSubvolume(snapshot: string, target: string): Promise<boolean> {
  if (!sys.isSubvolume(snapshot)) return false
  sys.unlinkat(sys.AT_FDCWD, `${target}/.glusterfs`, sys.AT_REMOVEDIR)
  sys.unlinkat(sys.AT_FDCWD, target, sys.AT_REMOVEDIR)
  return (await sys.snapshotSubvolume(snapshot, target)) === 0
}

async function withTree<T>(opened: Tree, action: (tree: Tree) => Promise<T>): Promise<T> {
  using tree = opened
  return await action(tree)
}

async function withMarker<T>(env: Env, root: string, action: () => Promise<T>): Promise<T> {
  const release = await claimBrickDirectory(env, root)
  try {
    return await withTree(openTree(root), async tree => {
      sys.mkdirat(tree.handles.rootFd, '.glusterfs', 0o700)
      // It is empty, so that it needs no block on a full disk.
      writeDurably(`${root}/${RESTORE_MARKER}`, '')
      const result = await action()
      renewIncarnation(root, env.random)
      await syncTree(tree)
      sys.rmSync(`${root}/${RESTORE_MARKER}`)
      await syncTree(tree)
      return result
    })
  } finally {
    release()
  }
}

interface MirrorOptions extends Pick<RestoreJob, 'member'> {
  readonly requireRoom?: (bytes: number) => void
  readonly stamp?: string | undefined
}

async function mirror(
  job: MirrorJob,
  from: string,
  to: string,
  { requireRoom, stamp, member }: MirrorOptions,
): Promise<Omitted> {
  const { env } = job
  return withTree(openTree(from), source =>
    withTree(createTree(to), async target => {
      let reportAt = 0
      const report = (): void => {
        const { files, bytes, total } = local.session
        job.onProgress?.({ files, bytes, total })
      }
      const step = (bytes: number): void => {
        const due = env.clock.monotonic() >= reportAt
        if (due || bytes > 0) requireRoom?.(bytes)
        if (!due) return
        reportAt = env.clock.monotonic() + PROGRESS_INTERVAL_MS
        report()
      }
      const unreadable = new Set<Gfid>()
      const excuses = async (gfid: Gfid): Promise<boolean> => {
        if (member && !(await isReadable(source, gfid, () => step(0)))) unreadable.add(gfid)
        return unreadable.has(gfid)
      }
      const local: LocalMirror = new LocalMirror({ env, source, target, step, excuses })
      await local.session.count(() => (step(0), false))
      await local.purge()
      await dropOtherFiles(source, target, () => step(0), true)
      await local.session.begin()
      await local.session.drain()
      await local.session.copyIndices()
      copyMarkedList(source, target, env.random)
      await sendUndoLog(from, local.send)
      await local.finish()
      await reserveAgain(env, source, target, () => step(0))
      clearWithheld(target, () => step(0))
      const index = local.destination.index('xattrop')
      for (const gfid of unreadable) {
        const attributes = readAttributes(source, locate(source, gfid) as Located)
        leavePlaceholder(target, index, member as SetMember, gfid, attributes)
        const path = pathOf(source, gfid) ?? `<gfid:${gfidText(gfid)}>`
        local.session.omissions.add({ parent: gfid, name: '', path, reason: LEFT_TO_HEAL })
      }
      await verifyRestored({ env, tree: target, stamp, step: () => step(0) })
      await markSynced(target, env.random)
      report()
      return local.session.omissions.report()
    }),
  )
}
