/**
 * Claims: the brick directories that this server has taken for operations that are not complete.
 * A journal records the previous state of each before it is touched. When the operation's record
 * disappears from the definition, a directory that did not become a brick is restored, also after a
 * crash of either glusterd.
 */

import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { ManagementError } from '@ashlar/contract'
import { type Env, Mutex } from '@ashlar/core'
import { placeFile, removeTree } from '@ashlar/brick'
import { isSubvolume, nextTurn } from '@ashlar/sys'
import * as z from 'zod'
import type { Definition, Operation } from '../../model/definition/definition.ts'
import { isClone } from '../../model/definition/snapshot-loss.ts'
import { incomingBricks } from '../../model/definition/wanted-bricks.ts'
import { type Brick, brickName, setWidth, type Volume } from '../../model/volume/volume.ts'
import type { LocalState } from '../../store/local-state.ts'
import {
  claimBrick,
  directoryState,
  inspectDirectory,
  mountDirectory,
  prepareBrick,
  requireCloneSite,
  restoreDirectory,
} from '../../system/brick-directory.ts'
import { contains, locate, realPathOf } from '../../system/brick-location.ts'
import { commitFile, readIfPresent, StoreError } from '../../system/files.ts'
import { countPendingHeals } from '../../system/heal-index.ts'
import type { Settings } from '../../system/settings.ts'
import {
  discardCopy,
  inspectDestination,
  isIncoming,
  markIncoming,
  rootAttributes,
} from './move-directory.ts'
import { requireNewDisk } from './new-disk.ts'
import { OfflineBricks } from './offline-bricks.ts'
import { hasEntries, hasOldFiles, oldFilesDirectory, putBack, setAside } from './old-files.ts'
import { adoptPlace, assignPlace, refuseOtherBrick, requirePlace } from './place.ts'

/** Ends well before the coordinator stops waiting for the claim. */
const TREE_CHECK_MS_MAX = 60_000

/** Where a claimed brick really is. */
export const claimedBrick = z.object({
  id: z.string(),
  realPath: z.string(),
  mountDirectory: z.string(),
  /** Where the directory's old files have been set aside. */
  oldFiles: z.string().optional(),
  /** The claim has created the directory as a btrfs subvolume. */
  subvolume: z.boolean().optional(),
})

type Claimed = z.infer<typeof claimedBrick>[]

const journalSchema = z.array(
  z.object({
    operation: z.string(),
    volume: z.string(),
    volumeId: z.string(),
    path: z.string(),
    before: directoryState,
    /** The text of the directory's earlier record of its place. */
    place: z.string().optional(),
    /** Where the directory's old files are set aside. */
    oldFiles: z.string().optional(),
    /** The directory did not exist, and a clone of a snapshot is built in its place. */
    clone: z.boolean().optional(),
    /** Set for the destination of a brick move, whose claim lasts as long as the job. */
    move: z
      .object({ sourcePeer: z.string(), sourcePath: z.string(), root: rootAttributes.nullable() })
      .optional(),
  }),
)
type Claim = z.infer<typeof journalSchema>[number]

export class Claims {
  readonly #state: LocalState
  readonly #settings: Settings
  readonly #env: Env
  readonly #file: string
  readonly #offline: OfflineBricks
  /** An operation can be undone while its claim still moves files. */
  readonly #mutex = new Mutex()
  #claims: readonly Claim[]

  /** Throws StoreError when the journal is damaged. */
  constructor(state: LocalState, settings: Settings, env: Env) {
    this.#state = state
    this.#settings = settings
    this.#env = env
    this.#offline = new OfflineBricks(join(state.copyFile.directory, 'offline.json'), env.log)
    this.#file = join(state.copyFile.directory, 'claims.json')
    try {
      this.#claims = journalSchema.parse(JSON.parse(readIfPresent(this.#file) ?? '[]'))
    } catch (error) {
      throw new StoreError(`${this.#file} is truncated or damaged`, { cause: error })
    }
  }

  /** Checks and claims the local bricks that the volume's operation adds. Throws ManagementError. */
  claim(name: string, force: boolean, move = false): Promise<Claimed> {
    return this.#mutex.run(() => this.#claim(name, force, move))
  }

  /** Throws what the claim would throw for a dead local brick that still has its own directory. Changes nothing. */
  async checkReset(volume: Volume, id: string, force: boolean): Promise<void> {
    const brick = this.#state.localBricks(volume).find(each => each.id === id)
    if (brick === undefined) return
    if (!force) requireNewDisk(brick, this.#settings.rootPath)
    await refuseLastCopies(volume, volume, [brick])
  }

  async #claim(name: string, force: boolean, move: boolean): Promise<Claimed> {
    const state = this.#state
    const operation = state.definition.operations.get(name)
    if (operation === undefined) {
      throw new ManagementError('BUSY', `The operation on volume ${name} was undone meanwhile`)
    }
    const { pending } = operation
    const current = state.volume(name)
    const bricks = incomingBricks(current, pending).filter(({ peer }) => peer === state.serverId)
    if (bricks.length === 0) return []
    this.#refuseOverlap(operation.id, current, bricks)
    if (isClone(state.definition, pending)) return this.#claimForClone(operation, bricks)
    const { workDirectory, rootPath } = this.#settings
    const reset = current?.bricks.find(old =>
      bricks.some(({ peer, path }) => peer === old.peer && path === old.path),
    )
    if (reset !== undefined && !force) requireNewDisk(reset, rootPath)
    const unchanged = await this.#unchanged(bricks)
    if (!move)
      await refuseLastCopies(
        current,
        pending,
        bricks.filter(brick => !unchanged.includes(brick)),
      )
    const { sec, nsec } = this.#env.clock.wall()
    const now = new Date(sec * 1000 + nsec / 1e6)
    const claims = await mapWithPauses(bricks, (brick): Claim => {
      const { id, hostname: host, path } = brick
      const claim = {
        operation: operation.id,
        volume: name,
        volumeId: pending.id,
        path,
        before: inspectDirectory(path),
        place: existsSync(placeFile.path(path)) ? readIfPresent(placeFile.path(path)) : undefined,
      }
      const isHealed = !move && !unchanged.includes(brick) && joinsSet(current, pending)
      if (isHealed && hasOldFiles(path, id))
        return { ...claim, oldFiles: oldFilesDirectory(path, now) }
      if (current !== undefined && claim.place !== undefined) refuseOtherBrick(current, brick)
      const source = current?.bricks.find(old => old.id === id)
      if (!move || source === undefined) return claim
      const root = inspectDestination({ host, path })
      return { ...claim, move: { sourcePeer: source.peer, sourcePath: source.path, root } }
    })
    this.#save([...this.#claims, ...claims])
    const claimed = await mapWithPauses(bricks, ({ id, hostname: host, path }, n) => {
      // A brick that has been a mount point may stay one.
      prepareBrick({ host, path }, { force: force || reset !== undefined, workDirectory, rootPath })
      claimBrick({ host, path }, pending.id)
      const replaced = current?.bricks.find(old => old.id === id && old.peer === state.serverId)
      if (move) markIncoming(path)
      else if (replaced !== undefined) state.setPort(path, state.port(replaced.path))
      const realPath = realPathOf(path)
      return {
        id,
        realPath,
        mountDirectory: mountDirectory(realPath),
        oldFiles: claims[n]?.oldFiles,
        subvolume: claims[n]?.before.existed === false && isSubvolume(path),
      }
    })
    for (const claim of claims) await this.#setAside(claim)
    await mapWithPauses(bricks, brick =>
      assignPlace(this.#env, pending, brick, !unchanged.includes(brick)),
    )
    // The claim has changed the fingerprint, and the command may be repeated after a failure.
    for (const { path } of unchanged) this.#offline.record(path)
    return claimed
  }

  #claimForClone({ id: operation, pending }: Operation, bricks: readonly Brick[]): Claimed {
    const claims = bricks.map(({ hostname: host, path }): Claim => {
      const origin = path.slice(0, -`-${pending.name}`.length)
      requireCloneSite({ host, path }, origin)
      const source = this.#brickAt(origin)
      if (source !== undefined) requirePlace(...source)
      const before = inspectDirectory(path)
      return { operation, volume: pending.name, volumeId: pending.id, path, before, clone: true }
    })
    this.#save([...this.#claims, ...claims])
    return bricks.map(({ id, path }) => {
      const realPath = realPathOf(path)
      return { id, realPath, mountDirectory: mountDirectory(realPath) }
    })
  }

  async #unchanged(bricks: readonly Brick[]): Promise<Brick[]> {
    const deadline = this.#env.clock.monotonic() + TREE_CHECK_MS_MAX
    const timeIsUp = (): boolean => this.#env.clock.monotonic() > deadline
    const found = await Promise.all(
      bricks.map(({ path }) => this.#offline.isUnchanged(path, timeIsUp)),
    )
    return bricks.filter((_, n) => found[n])
  }

  async #setAside({ path, oldFiles }: Claim): Promise<void> {
    if (oldFiles === undefined) return
    try {
      await setAside(path, oldFiles)
    } catch (error) {
      throw new ManagementError(
        'BRICK_INVALID',
        `The old files in ${path} cannot be set aside: ${(error as Error).message}. Use an empty directory.`,
      )
    }
    this.#env.log.warning('the old files of a new brick are set aside', { path, oldFiles })
  }

  /** True while a command adds this brick of `pending` to a set, from which self-heal will fill it. */
  joinsSet(pending: Volume, { path }: Brick): boolean {
    const state = this.#state
    const operation = state.definition.operations.get(pending.name)
    const claim = this.#claims.find(each => each.path === path && each.operation === operation?.id)
    return (
      claim !== undefined &&
      claim.move === undefined &&
      joinsSet(state.volume(pending.name), pending)
    )
  }

  /** Call before bricks are stopped. */
  followOffline(): void {
    const state = this.#state
    const bricks = state.volumes().flatMap(volume => state.localBricks(volume))
    this.#offline.follow(bricks.filter(({ offline }) => offline === true).map(({ path }) => path))
  }

  /** Ends the claims of operations that are over. No process may be serving an unused directory. */
  settle(definition: Definition): Promise<void> {
    return this.#mutex.run(() => this.#settle(definition))
  }

  async #settle(definition: Definition): Promise<void> {
    this.followOffline()
    // The definition may be older than a claim that was made while the caller stopped bricks.
    const running = [definition, this.#state.definition].flatMap(each => [
      ...each.operations.values(),
      ...each.jobs.values(),
    ])
    const over = this.#claims.filter(claim => !running.some(({ id }) => id === claim.operation))
    if (over.length === 0) return
    for (const claim of over.toReversed()) {
      const isBrick = this.#becameBrick(claim)
      try {
        if (claim.oldFiles !== undefined) await putBack(claim.path, claim.oldFiles, isBrick)
        const clone = isBrick && claim.clone === true ? this.#brickAt(claim.path) : undefined
        if (clone !== undefined) adoptPlace(this.#env, ...clone)
        if (isBrick) continue
        await nextTurn()
        if (claim.clone === true) await removeTree(claim.path)
        if (this.#holdsAbortedCopy(claim)) await discardCopy(claim.path, claim.move?.root ?? null)
        restorePlace(claim)
        restoreDirectory(claim.path, claim.before)
      } catch (error) {
        const reason = (error as Error).message
        this.#env.log.warning('cannot restore an unused brick directory', {
          path: claim.path,
          reason,
        })
      }
    }
    this.#claims = this.#claims.filter(claim => !over.includes(claim))
    this.#save(this.#claims)
  }

  /** A sealed copy is deleted only while its source is still the brick: else it may be the only one. */
  #holdsAbortedCopy({ move, path, volumeId }: Claim): boolean {
    if (move === undefined || !existsSync(join(path, '.glusterfs'))) return false
    const bricks = this.#volumeWithId(volumeId)?.bricks ?? []
    const isSource = (brick: Brick): boolean =>
      brick.peer === move.sourcePeer && brick.path === move.sourcePath
    return isIncoming(path) || bricks.some(isSource)
  }

  #brickAt(path: string): [Volume, Brick] | undefined {
    for (const volume of this.#state.volumes()) {
      const brick = this.#state.localBricks(volume).find(each => each.path === path)
      if (brick !== undefined) return [volume, brick]
    }
    return undefined
  }

  #volumeWithId(id: string): Volume | undefined {
    return this.#state.volumes().find(volume => volume.id === id)
  }

  #becameBrick({ volumeId, path }: Claim): boolean {
    const volume = this.#volumeWithId(volumeId)
    return volume !== undefined && this.#state.localBricks(volume).some(b => b.path === path)
  }

  /** A brick that is being reset keeps its own directory. */
  #refuseOverlap(operation: string, current: Volume | undefined, bricks: readonly Brick[]): void {
    const state = this.#state
    const isReset = (old: Brick): boolean =>
      current?.bricks.includes(old) === true &&
      bricks.some(({ id, path }) => id === old.id && path === old.path)
    const existing = state.volumes().flatMap(volume => state.localBricks(volume))
    const claimed = this.#claims.filter(claim => claim.operation !== operation)
    const taken = [...existing.filter(old => !isReset(old)), ...claimed].map(b => locate(b.path))
    for (const brick of bricks) {
      const location = locate(brick.path)
      if (taken.some(other => contains(other, location) || contains(location, other))) {
        throw notAvailable(brick)
      }
      taken.push(location)
    }
  }

  #save(claims: readonly Claim[]): void {
    try {
      if (claims.length === 0) rmSync(this.#file, { force: true })
      else commitFile(this.#file, JSON.stringify(claims))
    } catch (error) {
      throw new ManagementError('STATE_NOT_SAVED', (error as Error).message)
    }
    this.#claims = claims
  }
}

/** Each brick costs several syncs, and peers skip a server that is silent for 3 s. */
async function mapWithPauses<T>(
  bricks: readonly Brick[],
  step: (brick: Brick, index: number) => T,
): Promise<T[]> {
  const results: T[] = []
  for (const [index, brick] of bricks.entries()) {
    if (index > 0) await nextTurn()
    results.push(step(brick, index))
  }
  return results
}

function restorePlace({ path, place }: Claim): void {
  const file = placeFile.path(path)
  if (!existsSync(file)) return
  if (place === undefined) rmSync(file)
  else if (readIfPresent(file) !== place) commitFile(file, place)
}

/** True if the incoming bricks join sets that hold data, rather than forming new sets. */
function joinsSet(current: Volume | undefined, pending: Volume): boolean {
  if (current?.status !== 'started' || setWidth(pending) === 1) return false
  return pending.bricks.length / setWidth(pending) === current.bricks.length / setWidth(current)
}

/** A reset brick that still blames other bricks may have data that no heal could bring back. */
async function refuseLastCopies(
  current: Volume | undefined,
  pending: Volume,
  changed: readonly Brick[],
): Promise<void> {
  if (current === undefined || !joinsSet(current, pending)) return
  for (const brick of changed) {
    const isReset = current.bricks.some(
      ({ id, peer, path }) => id === brick.id && peer === brick.peer && path === brick.path,
    )
    // An empty brick lists its own root.
    const hasFiles = isReset && hasOldFiles(brick.path) && hasEntries(brick.path)
    const entries = hasFiles ? ((await countPendingHeals(brick.path)) ?? 0) : 0
    if (entries === 0) continue
    throw new ManagementError(
      'BRICK_INVALID',
      `${brickName(brick)} cannot be shown to be unchanged since it stopped, and it may have the only good copy of ${entries} entries that are not healed yet. ` +
        `If it still has the brick's own files, run 'gluster volume start ${current.name} force'. Otherwise empty it.`,
    )
  }
}

export function notAvailable(brick: Brick): ManagementError {
  return new ManagementError(
    'BRICK_IN_USE',
    `Brick: ${brickName(brick)} not available. ` +
      'Brick may be containing or be contained by an existing brick.',
  )
}
