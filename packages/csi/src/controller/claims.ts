/** Creates, expands and deletes claims. A repeated call finishes one that was interrupted at any step. */

import { posix } from 'node:path'
import type { Volume } from '@ashlar/client'
import type { CapacityRange } from '../grpc/services.ts'
import { CsiError, invalid, quoted, tolerate } from '../grpc/status.ts'
import type { Claim } from '../stores.ts'
import {
  DESTINATIONS,
  ensureDirectory,
  type Mark,
  readMark,
  syncDirectory,
  writeMark,
} from './layout.ts'
import { limitOf, removeLimit, setLimit } from './limits.ts'

const BYTES_DEFAULT = 1024 ** 3

export interface Size {
  readonly least: number
  readonly most: number
  readonly wanted: number
}

export function sizeOf(range: CapacityRange | null): Size {
  const { requiredBytes: least = 0, limitBytes = 0 } = range ?? {}
  const most = limitBytes === 0 ? Infinity : limitBytes
  if (least < 0 || most < least)
    throw invalid(`capacity_range from ${least} to ${limitBytes} bytes is not a range of sizes`)
  if (!Number.isSafeInteger(least))
    throw new CsiError('OUT_OF_RANGE', `the size of ${least} bytes is not below 8 PiB`)
  return { least, most, wanted: least === 0 ? Math.min(BYTES_DEFAULT, most) : least }
}

/** Resolves with the size. The limit comes last, so a claim that has one is complete. */
export async function createClaim(
  volume: Volume,
  claim: Claim,
  mark: Mark,
  size: Size,
): Promise<number> {
  const { path, dataPath, store } = claim
  const taken = (how: string): CsiError =>
    new CsiError('ALREADY_EXISTS', `${path} of volume ${store.volume} exists ${how}`)
  await volume.mkdir(store.directory, { recursive: true })
  const isNew = await ensureDirectory(volume, path)
  const found = isNew ? undefined : await readMark(volume, path, claim.name)
  if (found === undefined) {
    // A crash just after the mkdir leaves an empty directory.
    if (!isNew && (await volume.readdir(path)).length > 0) throw taken("without the driver's mark")
    await writeMark(volume, path, mark)
  } else if ((['onDelete', 'mode', 'uid', 'gid'] as const).some(key => found[key] !== mark[key]))
    throw taken('with other parameters')

  const present = (await ensureDirectory(volume, dataPath)) ? undefined : await limitOf(claim)
  if (present !== undefined) {
    if (present < size.least || present > size.most) throw taken(`with a size of ${present} bytes`)
    return present
  }
  try {
    await volume.chown(dataPath, mark.uid, mark.gid)
    await volume.chmod(dataPath, mark.mode)
    await Promise.all([dataPath, path, store.directory].map(each => syncDirectory(volume, each)))
    await setLimit(claim, size.wanted)
  } catch (error) {
    // Kubernetes never deletes a volume whose creation has failed.
    try {
      if (isNew) for (const each of [dataPath, path]) await volume.rmdir(each)
    } catch (rollback) {
      ;(error as Error).message += `; ${path} remains: ${(rollback as Error).message}`
    }
    throw error
  }
  return size.wanted
}

/** Resolves with the size. A claim never shrinks. */
export async function expandClaim(volume: Volume, claim: Claim, size: Size): Promise<number> {
  await requireClaim(volume, claim)
  const present = await limitOf(claim)
  if (present === undefined || present < size.least) {
    await setLimit(claim, size.wanted)
    return size.wanted
  }
  if (present > size.most)
    throw new CsiError(
      'OUT_OF_RANGE',
      `volume ${quoted(claim.id)} has ${present} bytes, and cannot shrink`,
    )
  return present
}

/** Only moves the claim away; the Sweeper removes its files. */
export async function deleteClaim(volume: Volume, claim: Claim): Promise<void> {
  const { path, name, store } = claim
  const stats = await volume.lstat(path).catch(tolerate('ENOENT'))
  // An earlier call may have ended between its rename and its sync.
  if (stats === undefined) return syncDirectory(volume, store.directory).catch(tolerate('ENOENT'))
  const mark = await readMark(volume, path, name)
  if (mark === undefined)
    throw new CsiError(
      'FAILED_PRECONDITION',
      `${path} of volume ${store.volume} lacks the driver's mark, and is not deleted`,
    )
  // glusterd drops the limit of a removed directory by itself, but only while all bricks are up.
  await removeLimit(claim).catch((error: unknown) => {
    if (mark.onDelete === 'archive') throw error
  })
  const destination = posix.join(store.directory, DESTINATIONS[mark.onDelete])
  await ensureDirectory(volume, destination)
  await volume.rename(path, `${destination}/${name}.${stats.gfid}`)
  await Promise.all([destination, store.directory].map(each => syncDirectory(volume, each)))
}

export async function requireClaim(volume: Volume, { id, path, name }: Claim): Promise<void> {
  if ((await readMark(volume, path, name)) === undefined)
    throw new CsiError('NOT_FOUND', `volume ${quoted(id)} does not exist`)
}
