/** The space that provisioned volumes have been promised, and the storage that has room for more. */

import { createHash } from 'node:crypto'
import { posix } from 'node:path'
import { type BrickPlaceView, ManagementError, sizeText } from '@ashlar/contract'
import { brickId } from '../inventory/brick-id.ts'
import type { Filesystem } from '../inventory/capacity.ts'
import type { Snapshot } from '../inventory/snapshot.ts'
import { filesystemAt } from '../inventory/survey.ts'
import { POOL_ID } from '../../pool/sections.ts'
import { dataBricksOf } from '../../model/volume/topology.ts'
import { type Brick, isArbiter, type Volume } from '../../model/volume/volume.ts'
import {
  ARBITER_SHARE,
  bytesPerBrick,
  type Candidate,
  chooseStorage,
  type Demand,
  meetsDemand,
  setWidthOf,
} from './chooser.ts'
import { PROVISIONED, sizesOf, STORAGE, type Storage } from '../inventory/storage-records.ts'

/** Of the volume's name in a brick's directory name, which is part of the names of other files. */
const NAME_CHARACTERS_MAX = 32

type Room = Storage & Candidate & { readonly freeBytes: number }
type NewBrick = BrickPlaceView & { readonly onRoot: boolean }

export class Space {
  readonly #snapshot: Snapshot
  /** Bytes by file system. */
  readonly #allocated = new Map<string, number>()

  constructor(snapshot: Snapshot) {
    this.#snapshot = snapshot
    const provisioned = PROVISIONED.read(snapshot.definition)
    const sizes = sizesOf(provisioned)
    for (const volume of snapshot.definition.volumes.values()) {
      for (const { brick, filesystem, bytes } of this.#shares(volume, sizes[volume.id] ?? 0)) {
        if (filesystem === undefined) continue
        const booked = provisioned.bookings?.[brickId(volume, brick)] ?? 0
        this.#allocated.set(filesystem.key, this.allocated(filesystem) + bytes + booked)
      }
    }
  }

  allocated({ key }: Filesystem): number {
    return this.#allocated.get(key) ?? 0
  }

  available(filesystem: Filesystem): number {
    const unallocated = filesystem.totalBytes - this.allocated(filesystem)
    return Math.max(0, Math.min(filesystem.freeBytes, unallocated))
  }

  /** Undefined unless the storage is online. On the root file system, its disk may be unmounted. */
  usable({ serverId, path, onRoot }: Storage): Filesystem | undefined {
    const { survey } = this.#snapshot
    const server = survey.get(serverId)
    if (server?.current !== true || server.report?.directories[path]?.missing !== false) return
    const filesystem = filesystemAt(survey, serverId, path)
    return filesystem?.isRoot === true && !onRoot ? undefined : filesystem
  }

  /** True if the file systems of the volume's bricks can take `sizeBytes` more of it. */
  hasRoom(volume: Volume, sizeBytes: number): boolean {
    const needed = new Map<string, number>()
    return this.#shares(volume, sizeBytes).every(({ filesystem, bytes }) => {
      if (filesystem === undefined) return false
      const total = (needed.get(filesystem.key) ?? 0) + bytes
      needed.set(filesystem.key, total)
      return total <= this.available(filesystem)
    })
  }

  /** New directories for bricks of the volume `name`. Throws SPACE_INSUFFICIENT. */
  place(name: string, demand: Omit<Demand, 'present'>): NewBrick[] {
    const { definition, survey } = this.#snapshot
    const candidates = this.#candidates()
    const present = (definition.volumes.get(name)?.bricks ?? []).map(({ peer, path }) => ({
      serverId: peer,
      filesystem: filesystemAt(survey, peer, path)?.key ?? '',
    }))
    const chosen = chooseStorage(candidates, { ...demand, present })
    if (chosen === undefined) throw insufficient(candidates, demand)
    // The bricks of a deleted volume keep their files, so no directory name may ever recur.
    const unique = [POOL_ID.read(definition), definition.generation, name].join()
    const tag = createHash('sha256').update(unique).digest('hex').slice(0, 8)
    return chosen.map(({ host, path, onRoot }, index) => ({
      host,
      path: posix.join(path, `${name.slice(0, NAME_CHARACTERS_MAX)}-${tag}-${index + 1}`),
      onRoot,
    }))
  }

  /** The bricks of an earlier `place`. Throws PLAN_OUTDATED unless they still meet the demand. */
  confirm(bricks: readonly BrickPlaceView[], demand: Omit<Demand, 'present'>): NewBrick[] {
    const candidates = this.#candidates()
    const chosen = bricks.map(brick => {
      const storage = candidates.find(each => holds(each, brick))
      if (storage !== undefined) return { ...storage, path: brick.path }
      throw outdated(`The storage of ${brick.host}:${brick.path} is not online.`)
    })
    if (!meetsDemand(chosen, demand)) throw outdated('The planned bricks no longer hold the size.')
    return chosen.map(({ host, path, onRoot }) => ({ host, path, onRoot }))
  }

  /** The file systems of the volume's bricks, and then those of the bricks that `place` has chosen. */
  filesystems(volume: Volume, placed: readonly BrickPlaceView[]): (Filesystem | undefined)[] {
    const { definition, survey } = this.#snapshot
    const ofNew = placed.map(brick => {
      const storage = STORAGE.read(definition).find(each => holds(each, brick))
      return storage && this.usable(storage)
    })
    return [...volume.bricks.map(({ peer, path }) => filesystemAt(survey, peer, path)), ...ofNew]
  }

  #candidates(): Room[] {
    return STORAGE.read(this.#snapshot.definition).flatMap(storage => {
      const filesystem = this.usable(storage)
      if (filesystem === undefined) return []
      const { key, freeBytes } = filesystem
      return { ...storage, filesystem: key, freeBytes, availableBytes: this.available(filesystem) }
    })
  }

  /** A size falls on the data bricks in equal parts. */
  #shares(
    volume: Volume,
    sizeBytes: number,
  ): { brick: Brick; filesystem: Filesystem | undefined; bytes: number }[] {
    const dataBytes = sizeBytes / dataBricksOf(volume)
    return volume.bricks.map((brick, index) => ({
      brick,
      filesystem: filesystemAt(this.#snapshot.survey, brick.peer, brick.path),
      bytes: Math.ceil(isArbiter(volume, index) ? dataBytes * ARBITER_SHARE : dataBytes),
    }))
  }
}

export function outdated(cause: string): ManagementError {
  return new ManagementError('PLAN_OUTDATED', `${cause} Nothing was changed. Review the new plan.`)
}

function holds(storage: Storage, brick: BrickPlaceView): boolean {
  return storage.host === brick.host && storage.path === posix.dirname(brick.path)
}

function insufficient(
  candidates: readonly Room[],
  { shape, subvolumes, sizeBytes }: Omit<Demand, 'present'>,
): ManagementError {
  const servers = new Set(candidates.map(({ serverId }) => serverId)).size
  const width = setWidthOf(shape)
  const advice = "Register storage with 'gluster storage add HOST:/DIRECTORY'"
  if (servers < width) {
    const cause =
      servers === 0
        ? 'No storage is online'
        : `Each set needs storage on ${width} different servers; it is online on ${servers}`
    return new ManagementError('SPACE_INSUFFICIENT', `${cause}. ${advice}.`)
  }
  const mebibytes = (bytes: number): string => `${Math.floor(bytes / 1024 ** 2)} MiB`
  const bricks = subvolumes.min * (shape.stripe ?? 1) * width
  const each = mebibytes(bytesPerBrick(shape, subvolumes.min, sizeBytes))
  const largest = candidates
    .toSorted((a, b) => b.availableBytes - a.availableBytes)
    .slice(0, bricks)
    .map(({ host, availableBytes, freeBytes }) => {
      const promised = `, where the rest of ${sizeText(freeBytes)} free is allocated to volumes`
      return `${mebibytes(availableBytes)} on ${host}${availableBytes < freeBytes ? promised : ''}`
    })
  return new ManagementError(
    'SPACE_INSUFFICIENT',
    `The storage lacks room for ${bricks} bricks of ${each}. Available: ${largest.join('; ')}. ` +
      `${advice}, or choose a smaller size${subvolumes.max === 1 ? ' or more subvolumes' : ''}.`,
  )
}
