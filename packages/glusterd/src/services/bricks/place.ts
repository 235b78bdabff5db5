/**
 * Keeps a brick's disk from being served in the place of another. The design is in
 * the README of storage/posix.
 */

import { ManagementError } from '@ashlar/contract'
import { type Env, gfidText } from '@ashlar/core'
import { placeFile, type PlaceRecord, readPlace } from '@ashlar/brick'
import { lastReset } from '../../model/volume/brick-versions.ts'
import { type Brick, brickName, type Volume } from '../../model/volume/volume.ts'
import {
  createHandles,
  inspectDirectory,
  syncBrickDirectory,
} from '../../system/brick-directory.ts'

export interface Misplacement {
  readonly reason: string
  readonly remedy: string
}

/** Why the directory at the brick's path must not be served. Throws if the disk cannot be read. */
export function misplacement(volume: Volume, brick: Brick): Misplacement | undefined {
  const record = readPlace(brick.path)
  const name = brickName(brick)
  if (typeof record === 'string') {
    return {
      reason: `The place of brick ${name} is unknown, because ${record}.`,
      remedy: `Check that the right disk is mounted, and delete ${placeFile.path(brick.path)}.`,
    }
  }
  // GlusterFS leaves the record behind when it gives the directory to a new volume.
  const ownVolume = record?.volume === volume.id
  if (record === undefined || !(ownVolume || hasId(brick, record.volume))) return undefined
  // The brick process rejects the id of another volume by itself.
  if (isAt(record, brick) && (!ownVolume || record.reset >= lastReset(brick))) return undefined
  const home = `${record.host}:${record.path}`
  if (!ownVolume || volume.bricks.some(each => each.id !== brick.id && isAt(record, each))) {
    return {
      reason: `The disk at ${name} belongs at ${home}${ownVolume ? '' : ', in another volume'}.`,
      remedy: `Mount each disk at its own path, and run 'gluster volume start ${volume.name} force'.`,
    }
  }
  return {
    reason: `The disk at ${name} is outdated: it was the brick ${home} before that was replaced, reset or removed.`,
    remedy: `Mount the brick's current disk, and run 'gluster volume start ${volume.name} force'. If that disk is lost, use 'gluster volume reset-brick'.`,
  }
}

/** Throws BRICK_MISMATCH unless the directory may be served as this brick. */
export function requirePlace(volume: Volume, brick: Brick): void {
  let found: Misplacement | undefined
  try {
    found = misplacement(volume, brick)
  } catch (error) {
    const reason = `Brick ${brickName(brick)} cannot be read: ${(error as Error).message}.`
    found = { reason, remedy: 'Check its disk.' }
  }
  if (found !== undefined)
    throw new ManagementError('BRICK_MISMATCH', `${found.reason} ${found.remedy}`)
}

/** Throws BRICK_MISMATCH if the directory is another brick of the volume, which would lose its files. */
export function refuseOtherBrick(volume: Volume, brick: Brick): void {
  const record = readPlace(brick.path)
  if (typeof record !== 'object' || record.volume !== volume.id) return
  if (volume.bricks.some(each => each.id !== brick.id && isAt(record, each)))
    requirePlace(volume, brick)
}

/** Makes a claimed directory durable as this brick. `refilled`: its files are not those that it last served. */
export function assignPlace({ random }: Env, volume: Volume, brick: Brick, refilled = true): void {
  const { id, peer: server, hostname: host, path } = brick
  try {
    const old = refilled ? undefined : readPlace(path)
    const incarnation = typeof old === 'object' ? old.incarnation : gfidText(random.uuid())
    createHandles({ host, path })
    const record = { volume: volume.id, brick: id, server, host, path, incarnation }
    placeFile.write(path, { ...record, reset: lastReset(brick) }, true)
    syncBrickDirectory(path)
  } catch (error) {
    const message = `Brick ${brickName(brick)} cannot be written: ${(error as Error).message}`
    throw new ManagementError('BRICK_INVALID', message)
  }
}

/**
 * Checks the place before a start, and records it for a brick that has no valid record yet. A brick
 * must also start on a full disk, and then gets its record at a later start.
 */
export function adoptPlace(env: Env, volume: Volume, brick: Brick): void {
  requirePlace(volume, brick)
  const record = readPlace(brick.path)
  const isCurrent =
    typeof record === 'object' && record.volume === volume.id && record.brick === brick.id
  if (isCurrent || !hasId(brick, volume.id)) return
  try {
    assignPlace(env, volume, brick)
  } catch (error) {
    env.log.warning("cannot record a brick's place", { reason: (error as Error).message })
  }
}

/** A server can get another name, and a reinstalled one another UUID. */
function isAt({ server, host, path }: PlaceRecord, brick: Brick): boolean {
  return path === brick.path && (server === brick.peer || host === brick.hostname)
}

export function hasId({ path }: Brick, volumeId: string): boolean {
  return inspectDirectory(path).volumeId === volumeId.replaceAll('-', '')
}
