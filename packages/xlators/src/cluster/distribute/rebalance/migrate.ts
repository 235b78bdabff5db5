/**
 * One attempt to move a file: takes its locks, checks what the crawl has seen, and chooses between
 * a new migration and the completion of an interrupted one.
 */

import {
  type Ctx,
  Dict,
  hasLinktoMode,
  type Inode,
  inodeLoc,
  type Loc,
  type LookupReply,
  S_IFREG,
  type Subvolume,
} from '@ashlar/core'
import { markedPhase } from '@ashlar/formats'
import { finishAbandoned } from '../migration/abandoned-migration.ts'
import { settleEntry } from '../contested-entries.ts'
import { contestedEntry } from '../contested-mark.ts'
import { parentLoc } from '../directories/directories.ts'
import { lookupXdata } from '../directories/directory-view.ts'
import { acquire } from '../locks/held-locks.ts'
import { isLinkto, linktoTarget } from '../linkto.ts'
import { entryLock, migrateLock } from '../locks/locks.ts'
import { type Distribution, newInodeLoc } from '../volume.ts'
import { awaitGrace, requireMovableLocks } from './posix-locks.ts'
import { migrateRegular, recoverRegular, removeStub } from './regular-file.ts'
import { migrateSpecial } from './special-file.ts'
import {
  ArrivingError,
  MigrationError,
  MissingLinksError,
  type Move,
  stepError,
  unlessGone,
} from './steps.ts'

const POSIX_LOCK_COUNT = 'glusterfs.posixlk-count'

export interface MigrationRequest
  extends Pick<Move, 'inode' | 'source' | 'signal' | 'requireStable' | 'copied'> {
  /** Every known name of the file. */
  readonly names: readonly [Loc, ...Loc[]]
  /** The hashed subvolume of the first name, where clients lock it. */
  readonly hashed: Subvolume
  /** Returns the source itself if the file is to stay. Throws MigrationError to skip the file. */
  readonly destinationFor: (found: LookupReply) => Subvolume
}

/** Returns the size of the file, or undefined if there was nothing to move. Throws MigrationError. */
export async function migrate(
  volume: Distribution,
  caller: Ctx,
  request: MigrationRequest,
): Promise<number | undefined> {
  try {
    return await lockAndMigrate(volume, caller, request)
  } catch (error) {
    if (error instanceof ArrivingError) await finishArrival(volume, caller, request, error.from)
    throw error
  }
}

/**
 * A job that does not crawl `source` would never see its abandoned migration. This runs without the
 * other locks, because a client takes the source's migration lock first.
 */
async function finishArrival(
  volume: Distribution,
  caller: Ctx,
  request: MigrationRequest,
  source: Subvolume,
): Promise<void> {
  const { inode, names, source: destination } = request
  const ctx = { ...caller, lkOwner: volume.transactionOwner() }
  const loc = inodeLoc(inode)
  const lock = await acquire(volume, ctx, [migrateLock(source, loc)])
  if (!lock.ok) return
  using _held = lock
  const found = await source.lookup(ctx, { loc, xdata: lookupXdata(volume, undefined) })
  if (!found.ok || markedPhase(found.stat) !== 'copying') return
  const move = { ...request, volume, ctx: lock.guard(ctx), source, destination }
  const finished = await finishAbandoned(volume, move.ctx, move, found)
  if (finished === undefined && linktoTarget(volume, found.xdata) === destination)
    await recoverRegular(move, names)
}

async function lockAndMigrate(
  volume: Distribution,
  caller: Ctx,
  request: MigrationRequest,
): Promise<number | undefined> {
  const { inode, source, hashed, names } = request
  const [name] = names
  const ctx = { ...caller, lkOwner: volume.transactionOwner() }
  if (inode.type === S_IFREG) await awaitGrace({ volume, ctx, source, inode })
  using locks = await unlessGone(
    'locking',
    acquire(volume, ctx, [
      migrateLock(source, inodeLoc(inode)),
      entryLock(hashed, parentLoc(name), name.name),
    ]),
  )
  if (locks === undefined) return undefined
  const found = await lookupName(volume, ctx, source, name, inode)
  if (found === undefined) return undefined
  const contested = contestedEntry(volume, source, found.stat, found.xdata)
  if (contested !== undefined) {
    // A migration would drop the mark, and could bring a replaced file back.
    locks.release()
    const failed = await settleEntry(volume, caller, contested, { wait: true })
    if (failed !== undefined) throw stepError('repairing an interrupted rename', failed)
    throw new MigrationError('retry', 'a rename of the file was interrupted')
  }
  const to = (destination: Subvolume): Move => ({
    ...request,
    volume,
    ctx: locks.guard(ctx),
    destination,
  })
  return await migrateLocked(request, found, to)
}

async function migrateLocked(
  request: MigrationRequest,
  first: LookupReply,
  to: (destination: Subvolume) => Move,
): Promise<number | undefined> {
  const { source, names, inode } = request
  const { volume, ctx } = to(source)
  let found: LookupReply | undefined = first
  const former = linktoTarget(volume, found.xdata)
  if (former !== undefined && former !== source) {
    if (hasLinktoMode(found.stat)) {
      await removeStub(to(former), names, request.hashed)
      return undefined
    }
    if (await recoverRegular(to(former), names)) return found.stat.size
    found = await lookupName(volume, ctx, source, names[0], inode)
  }
  if (found === undefined || isLinkto(volume, found.stat, found.xdata)) return undefined
  const move = to(request.destinationFor(found))
  if (move.destination === source) return undefined
  if ((found.xdata?.getNumber(POSIX_LOCK_COUNT) ?? 0) > 0) await requireMovableLocks(move)
  await requireAllNames(move, names, found.stat.nlink)
  if (!found.stat.isRegular) return migrateSpecial(move, names, found.stat)
  return migrateRegular(move, names, found.stat)
}

async function requireAllNames(move: Move, names: readonly Loc[], nlink: number): Promise<void> {
  const { volume, ctx, source, inode } = move
  if (names.length !== nlink) throw new MissingLinksError()
  for (const name of names.slice(1)) {
    if ((await lookupName(volume, ctx, source, name, inode)) === undefined)
      throw new MissingLinksError()
  }
}

/** Returns undefined unless `name` leads to `inode` on that subvolume. */
async function lookupName(
  volume: Distribution,
  ctx: Ctx,
  on: Subvolume,
  name: Loc,
  inode: Inode,
): Promise<LookupReply | undefined> {
  const xdata = lookupXdata(volume, new Dict().setUint(POSIX_LOCK_COUNT, 0))
  const found = await unlessGone('lookup', on.lookup(ctx, { loc: newInodeLoc(name), xdata }))
  return found?.stat.gfid === inode.gfid ? found : undefined
}
