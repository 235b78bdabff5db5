/**
 * Validates a brick directory, and sets the xattrs that assign it to a volume (glusterd-utils.c,
 * glusterd-volume-ops.c).
 */

import { existsSync, lstatSync, mkdirSync, readdirSync, rmdirSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { ManagementError } from '@ashlar/contract'
import { gfidToBytes, parseGfid, gfidFromBytes, gfidText } from '@ashlar/core'
import {
  AT_FDCWD,
  close,
  lgetxattr,
  lremovexattr,
  lsetxattr,
  O,
  openat,
  statvfs,
  syncfsAsync,
} from '@ashlar/sys'
import { createBrickDirectory } from '@ashlar/brick'
import * as z from 'zod'
import { contains, locate, realPathOf } from './brick-location.ts'
import { errnoText } from './errno-text.ts'
import { syncDirectory } from './files.ts'
import { mountOf } from './filesystem.ts'

export interface BrickDirectory {
  readonly host: string
  readonly path: string
}

export interface BrickRules {
  readonly force: boolean
  readonly workDirectory: string
  readonly rootPath: string
}

/** Names in messages are always the official ones. */
const VOLUME_ID = 'trusted.glusterfs.volume-id'
const GFID = 'trusted.gfid'
const TEST = 'trusted.glusterfs.test'

/** Below a brick: the files that the directory had before it joined its set. */
export const OLD_FILES = '.glusterfs/old-files'

const IS_ROOT = process.geteuid?.() === 0

/** The name on disk: without root a brick keeps its attributes under `user.`, as posix does. */
export function own(name: string): string {
  return IS_ROOT ? name : `user.${name}`
}

function invalid(message: string): ManagementError {
  return new ManagementError('BRICK_INVALID', message)
}

/** PATH_MAX includes the NUL (limits.h). */
const PATH_MAX = 4096
const NAME_MAX = 255

/** What a directory was like before it was claimed. The xattrs are in hexadecimal. */
export const directoryState = z.object({
  existed: z.boolean(),
  hadHandles: z.boolean(),
  volumeId: z.string().nullable(),
  gfid: z.string().nullable(),
})
export type DirectoryState = z.infer<typeof directoryState>

export function inspectDirectory(path: string): DirectoryState {
  const xattr = (name: string): string | null => {
    const value = lgetxattr(path, own(name))
    return typeof value === 'number' ? null : value.toString('hex')
  }
  return {
    existed: existsSync(path),
    hadHandles: existsSync(join(path, '.glusterfs')),
    volumeId: xattr(VOLUME_ID),
    gfid: xattr(GFID),
  }
}

export function hasVolumeId(path: string): boolean {
  return typeof lgetxattr(path, own(VOLUME_ID)) !== 'number'
}

/** Undoes `prepareBrick`, `claimBrick` and the first start of a brick. Never deletes user files. */
export function restoreDirectory(path: string, before: DirectoryState): void {
  if (!existsSync(path) || !lstatSync(path).isDirectory()) return
  for (const [name, value] of [
    [VOLUME_ID, before.volumeId],
    [GFID, before.gfid],
  ] as const) {
    if (value === null) lremovexattr(path, own(name))
    else lsetxattr(path, own(name), Buffer.from(value, 'hex'))
  }
  if (!before.hadHandles && existsSync(join(path, '.glusterfs'))) {
    const unused = readdirSync(path).length === 1 && !existsSync(join(path, OLD_FILES))
    if (unused) rmSync(join(path, '.glusterfs'), { recursive: true })
    else rmdirSync(join(path, '.glusterfs'))
  }
  if (!before.existed) rmdirSync(path)
}

/** Throws ManagementError for a path that no file system or volfile can hold. */
export function checkBrickPath(brick: BrickDirectory): void {
  refuseLong(brick)
  refuseUnwritable(brick)
}

/**
 * Creates the directory if it is missing and checks that it may become a brick. Throws
 * ManagementError with GlusterFS's message.
 */
export function prepareBrick(brick: BrickDirectory, rules: BrickRules): void {
  const { path } = brick
  checkBrickPath(brick)
  if (contains(locate(rules.workDirectory), locate(path))) {
    throw invalid("Brick isn't allowed to be created inside glusterd's working directory.")
  }
  ensureDirectory(brick)
  if (!rules.force) refusePartition(brick, rules.rootPath)
  testAttributes(brick)
  if (!rules.force) refuseUsed(realPathOf(path))
}

function refuseLong({ host, path }: BrickDirectory): void {
  const names = path.split('/').map(name => Buffer.byteLength(name))
  if (Buffer.byteLength(path) < PATH_MAX && names.every(length => length <= NAME_MAX)) return
  throw invalid(`brick path ${host}:${path} is too long.`)
}

/** Volfiles can quote spaces, but not these characters. */
function refuseUnwritable({ host, path }: BrickDirectory): void {
  if (!/["\n\r\u2028\u2029\0]|\\$/.test(path)) return
  throw invalid(
    `brick path ${host}:${path} has a quotation mark, a line break, or a backslash at its end: choose another.`,
  )
}

function ensureDirectory({ host, path }: BrickDirectory): void {
  const stats = lstatSync(path, { throwIfNoEntry: false })
  if (stats !== undefined) {
    if (stats.isDirectory()) return
    throw invalid(`The provided path ${path} which is already present, is not a directory`)
  }
  try {
    // A mistyped parent must be an error, and not be created.
    lstatSync(dirname(path))
    createBrickDirectory(path)
  } catch (error) {
    throw invalid(
      `Failed to create brick directory for brick ${host}:${path}. Reason : ${errnoText(error)} `,
    )
  }
}

function refusePartition({ host, path }: BrickDirectory, rootPath: string): void {
  const mount = mountPoint(path)
  const advice = "Or use 'force' at the end of the command if you want to override this behavior."
  if (mount === realPathOf(path)) {
    throw invalid(
      `The brick ${host}:${path} is a mount point. Please create a sub-directory under the ` +
        `mount point and use that as the brick directory. ${advice}`,
    )
  }
  if (lstatSync(mount).dev === lstatSync(rootPath).dev) {
    throw invalid(
      `The brick ${host}:${path} is being created in the root partition. It is recommended ` +
        `that you don't use the system's root partition for storage backend. ${advice}`,
    )
  }
}

export function testAttributes({ host, path }: BrickDirectory): void {
  const set = lsetxattr(path, own(TEST), Buffer.from('working\0'))
  if (set < 0) {
    throw invalid(
      `Glusterfs is not supported on brick: ${host}:${path}.\n` +
        `Setting extended attributes failed, reason: ${errnoText(set)}.`,
    )
  }
  const removed = lremovexattr(path, own(TEST))
  if (removed < 0) {
    throw invalid(`Removing test extended attribute failed, reason: ${errnoText(removed)}`)
  }
}

/** A directory below a brick, or one that was a brick, is not taken without force. */
export function refuseUsed(path: string): void {
  for (let at = path; ; at = dirname(at)) {
    const used = [VOLUME_ID, GFID].some(name => typeof lgetxattr(at, own(name)) !== 'number')
    if (used) {
      const where = at === path ? path : `parent directory ${at}`
      throw new ManagementError('BRICK_IN_USE', `${where} is already part of a volume`)
    }
    if (at === dirname(at)) return
  }
}

/** Marks the directory as a brick of the volume. */
export function claimBrick(brick: BrickDirectory, volumeId: string): void {
  const result = setVolumeId(brick.path, volumeId)
  if (result < 0) {
    throw invalid(`Failed to set extended attributes ${VOLUME_ID}, reason: ${errnoText(result)}`)
  }
  createHandles(brick)
}

/** Creates `.glusterfs` unless it exists. */
export function createHandles(brick: BrickDirectory): void {
  const handles = join(brick.path, '.glusterfs')
  if (existsSync(handles)) return
  try {
    // As GlusterFS's; only root can use a directory without its execute bit.
    mkdirSync(handles, process.geteuid?.() === 0 ? 0o600 : 0o700)
  } catch (error) {
    throw invalid(
      `Failed to create .glusterfs directory for brick ${brick.host}:${brick.path}. ` +
        `Reason : ${errnoText(error)} `,
    )
  }
}

/** Makes the directory, its volume id and its `.glusterfs` survive a power failure. */
export function syncBrickDirectory(path: string): void {
  syncDirectory(path)
  if (mountPoint(path) !== realPathOf(path)) syncDirectory(dirname(path))
}

/** Makes everything on the brick's file system durable. Throws ManagementError. */
export async function syncBrick({ host, path }: BrickDirectory): Promise<void> {
  const fd = openat(AT_FDCWD, path, O.RDONLY | O.DIRECTORY | O.CLOEXEC)
  const result = fd < 0 ? fd : await syncfsAsync(fd)
  if (fd >= 0) close(fd)
  if (result < 0) throw invalid(`Brick ${host}:${path} cannot be synced: ${errnoText(result)}`)
}

function setVolumeId(path: string, volumeId: string): number {
  const id = parseGfid(volumeId)
  return id === undefined ? -22 : lsetxattr(path, own(VOLUME_ID), gfidToBytes(id))
}

/**
 * Checks a brick before its process starts. With `force` a missing directory is skipped, so that
 * the other bricks start, and a missing volume id is set, except in an empty directory, which may
 * be an unmounted disk's mount point.
 */
export function verifyBrick(
  brick: BrickDirectory,
  volume: { name: string; id: string },
  force: boolean,
): void {
  const { host, path } = brick
  if (!existsSync(path)) {
    if (force) return
    throw new ManagementError(
      'BRICK_MISMATCH',
      `Failed to find brick directory ${path} for volume ${volume.name}. ` +
        `Reason : ${errnoText(-2)}`,
    )
  }
  const value = lgetxattr(path, own(VOLUME_ID))
  if (typeof value === 'number') {
    if (force && (!existsSync(join(path, '.glusterfs')) || setVolumeId(path, volume.id) >= 0))
      return
    throw new ManagementError(
      'BRICK_MISMATCH',
      `Failed to get extended attribute ${VOLUME_ID} for brick dir ${path}. ` +
        `Reason : ${errnoText(value)}`,
    )
  }
  const found = value.length >= 16 ? gfidText(gfidFromBytes(value)) : value.toString('hex')
  if (found !== volume.id) {
    throw new ManagementError(
      'BRICK_MISMATCH',
      `Volume id mismatch for brick ${host}:${path}. ` +
        `Expected volume id ${volume.id}, volume id ${found} found`,
    )
  }
}

/**
 * Throws ManagementError unless the brick of a clone can be created beside `origin`, on its file
 * system. Nothing may have its name, because undoing the clone deletes it.
 */
export function requireCloneSite({ host, path }: BrickDirectory, origin: string): void {
  if (lstatSync(path, { throwIfNoEntry: false }) !== undefined) {
    const message = `${host}:${path} exists. Remove it, or choose another name for the clone.`
    throw new ManagementError('BRICK_IN_USE', message)
  }
  if (mountPoint(origin) === mountPoint(path)) return
  throw invalid(
    `The brick ${host}:${origin} is a mount point, so no clone can be created beside it.`,
  )
}

/** The f_fsid of the brick's file system as text; '0' if statvfs fails. Each btrfs subvolume has its own. */
export function filesystemId(path: string): string {
  const statfs = statvfs(existsSync(path) ? mountPoint(path) : path)
  return typeof statfs === 'number' ? '0' : String(statfs.fsid)
}

/** The brick's path below its mount point, with a leading slash. */
export function mountDirectory(path: string): string {
  const mount = mountPoint(path)
  return path.slice(mount === '/' ? 0 : mount.length) || '/'
}

/** The highest directory on the path's file system. A btrfs subvolume has a device number of its own. */
export function mountPoint(path: string): string {
  let at = realPathOf(path)
  const mount = mountOf(at)
  if (mount?.type === 'btrfs') return mount.path
  while (!existsSync(at)) at = dirname(at)
  try {
    const { dev } = lstatSync(at)
    while (at !== dirname(at) && lstatSync(dirname(at)).dev === dev) at = dirname(at)
    return at
  } catch (error) {
    // A failed disk must not fail the commands for its volume, such as the one that replaces it.
    if (mount === undefined) throw error
    return mount.path
  }
}
