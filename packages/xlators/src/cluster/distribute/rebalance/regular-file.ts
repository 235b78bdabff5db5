/**
 * Moves a regular file in GlusterFS's two phases (formats/migration-marks.ts), under its migration lock:
 *
 *   1. Create the destination as a linkto file, and mark the source (phase 1).
 *   2. Copy and verify the data and xattrs. Sync both files. Let clients copy their POSIX locks.
 *   3. Flag the destination as verified. This is the commit point.
 *   4. Give the destination its mode, and sync it. GlusterFS clients may now write to it alone.
 *   5. Turn the source into a stub (phase 2) and sync it. Clean the destination, and unlink the stub.
 *
 * A failure before step 3 is rolled back. After it the migration is only ever completed, by this
 * attempt or by `recoverRegular`. At every step a synced, complete file is reachable by its name.
 */

import {
  ACL_ACCESS_KEY,
  AWAIT_CLIENTS,
  confirmGuard,
  COPYING_BITS,
  Dict,
  entryLoc,
  exceeds,
  type Fd,
  gfidText,
  hasDataXattr,
  hasLinktoMode,
  type Iatt,
  inodeLoc,
  LINKTO_MODE,
  type Loc,
  OpenFlag,
  SetAttr,
  type Subvolume,
} from '@ashlar/core'
import { FILE_MOVED, markedPhase } from '@ashlar/formats'
import { evenIfNameless } from '../../shared/heal/nameless.ts'
import { ReadFence, fenceXdata } from '../../shared/read-fence.ts'
import { geometryOn } from '../../shared/stripe-geometry.ts'
import type { WholeInodeLock } from '../../shared/whole-inode-lock.ts'
import { lookupXdata } from '../directories/directory-view.ts'
import { PROTECT_WRITES } from '../file-fops.ts'
import { isLinkto, linktoTarget, makeLinkto } from '../linkto.ts'
import {
  lacksMode,
  MODE_KEY,
  originalPermissions,
  PERMISSION_BITS,
} from '../migration/migrating-mode.ts'
import { awaitSize, copyData, type OpenCopies, syncSource, verifyData } from './data.ts'
import {
  copyAcl,
  copyXattrs,
  listXattrs,
  OWNER,
  removeXattrs,
  setAttributes,
  TIMES,
  withPermissions,
} from './metadata.ts'
import { freezeLocks, redirectLocks } from './posix-locks.ts'
import { excludeResizes } from './size-lock.ts'
import { dropStaleLinks } from './stale-links.ts'
import {
  claimName,
  dropDeletedNames,
  hasName,
  hasNamedCopy,
  linkNames,
  removeName,
  requireNames,
} from './names.ts'
import {
  ArrivingError,
  MigrationError,
  type Move,
  must,
  stepError,
  throwIfStopped,
  together,
  unlessGone,
} from './steps.ts'

/** On the destination. The mode cannot be the commit point: a crash may set it on some replicas only. */
const VERIFIED_KEY = 'trusted.ashlar.migration.verified'

/** None for a deleted open file. */
type Names = readonly Loc[]
type SomeNames = readonly [Loc, ...Loc[]]
type Copy = Move & OpenCopies

/** What the commit gives the destination. */
interface Original {
  /** With the permission bits that the file has without marks. */
  readonly stat: Iatt
  readonly xattrs: Dict
}

/** Returns the size of the file. */
export async function migrateRegular(move: Move, names: Names, stat: Iatt): Promise<number> {
  const { source, destination } = move
  const created: SomeNames = [names[0] ?? temporaryName(move), ...names.slice(1)]
  const reused = (await createDestination(move, created, stat)) || names.length === 0
  let committing = false
  let sizeLock: WholeInodeLock | undefined
  try {
    return await withOpenCopies(move, async copy => {
      if (names.length === 0) await removeName(move, destination, created[0])
      await prepareDestination(copy, stat, reused)
      const marked = await mark(move, stat)
      await copyData(copy, marked)
      await verifyData(copy)
      const xattrs = await copyXattrs(move, () => syncSource(copy))
      // A replica that has missed a write of the copy holds zeros there.
      const everywhere = fenceXdata(ReadFence.ALL_READS)
      const { poststat: there } = await sync(move, destination, copy.destinationFd, everywhere)
      await requireNames(move, names)
      if (hasDataXattr(xattrs.source)) sizeLock = await excludeResizes(move)
      const locked = await freezeLocks(move, copy.sourceFd)
      const now = (await must('stat', source.fstat(move.ctx, { fd: copy.sourceFd }))).stat
      if (there.nlink > names.length) await dropStaleLinks(move)
      requireUndisturbed(marked, now, names.length, there.nlink)
      move.requireStable()
      throwIfStopped(move)
      const commit = { ...copy, ctx: sizeLock?.guard(move.ctx) ?? move.ctx }
      // The destination cannot tell whether the source still has these locks.
      const lost = await confirmGuard(commit.ctx)
      if (lost !== undefined) throw stepError('confirming the locks', lost)
      committing = true
      await setXattrs(commit, destination, new Dict().setString(VERIFIED_KEY, '1'))
      const original = withPermissions(now, stat.mode & PERMISSION_BITS)
      await complete(commit, names, { stat: original, xattrs: xattrs.source })
      if (locked) await redirectLocks(move, copy.sourceFd)
      return now.size
    })
  } catch (error) {
    if (!committing) await rollBack(move, created).catch(() => undefined)
    throw error
  } finally {
    await sizeLock?.release()
  }
}

/** For a source that has a linkto xattr. Completes its migration and returns true, or rolls it back. */
export async function recoverRegular(move: Move, names: Names): Promise<boolean> {
  const { volume, ctx, source, destination, inode } = move
  const args = {
    loc: inodeLoc(inode),
    xdata: lookupXdata(volume, names.length === 0 ? evenIfNameless() : undefined),
  }
  const { stat } = await must('lookup', source.lookup(ctx, args))
  const copy = await unlessGone('lookup of the copy', destination.lookup(ctx, args))
  const verified = copy !== undefined && (await listXattrs(move, destination)).has(VERIFIED_KEY)
  const inUse = copy !== undefined && !isLinkto(volume, copy.stat, copy.xdata)
  if (markedPhase(stat) !== 'copying') {
    // The xattr is a leftover: of a crash before the marks, or of the migration that brought it here.
    if (inUse && markedPhase(copy.stat) === 'copying') {
      throw new ArrivingError(destination)
    }
    if (inUse) throw new MigrationError('failed', `a second copy is on ${destination.name}`)
    await unmark(move)
    return false
  }
  if (!inUse && !(verified && copy?.stat.nlink === stat.nlink)) {
    await rollBack(move, names)
    return false
  }
  if (names[0] !== undefined && !(await hasName(move, destination, names[0]))) {
    throw new MigrationError('failed', `its copy on ${destination.name} has another name`)
  }
  const xattrs = await listXattrs(move, source)
  const original = { stat: withPermissions(stat, originalPermissions(stat, xattrs)), xattrs }
  await withOpenCopies(move, async open => {
    const locked = await freezeLocks(move, open.sourceFd)
    await complete(open, names, original, inUse ? copy.stat : undefined)
    if (locked) await redirectLocks(move, open.sourceFd)
  })
  return true
}

/** For a linkto file: removes it if the file is complete on the subvolume to which it points. */
export async function removeStub(move: Move, names: SomeNames, hashed: Subvolume): Promise<void> {
  const { volume, ctx, source, destination, inode } = move
  const args = { loc: inodeLoc(inode), xdata: lookupXdata(volume, undefined) }
  const copy = await unlessGone('lookup of the copy', destination.lookup(ctx, args))
  if (copy === undefined || isLinkto(volume, copy.stat, copy.xdata)) return
  const isCopying = markedPhase(copy.stat) === 'copying'
  // The marks would outlive this subvolume, and name none or another.
  if (
    isCopying &&
    volume.decommissioned.has(source.name) &&
    linktoTarget(volume, copy.xdata) === source
  )
    throw new ArrivingError(destination)
  if (isCopying || source === hashed) return
  if (copy.xdata?.has(volume.linktoKey) === true) await cleanDestination(move)
  if (await hasName(move, hashed, names[0])) await removeName(move, source, names[0])
}

/** The name of a deleted file's destination until that is open. Listings hide it, like any linkto file. */
function temporaryName({ volume, inode }: Move): Loc {
  return entryLoc(volume.self.inodes.root, `.migrating-${gfidText(inode.gfid)}`, inode)
}

/** Returns true if the destination already had a linkto file, which may hold an earlier attempt. */
async function createDestination(move: Move, names: SomeNames, stat: Iatt): Promise<boolean> {
  const { volume, ctx, source, destination } = move
  const [found, isThere] = await together([
    claimName(move, names[0]),
    hasNamedCopy(move, destination),
  ])
  if (found !== undefined && !isLinkto(volume, found.stat, found.xdata)) {
    throw new MigrationError('failed', `a second copy is on ${destination.name}`)
  }
  if (found === undefined) {
    // The new entry would be a hard link of that copy. It may be a stale replica, which a heal removes.
    if (isThere) throw new MigrationError('retry', `${destination.name} has it under another name`)
    const link = { loc: names[0], gfid: stat.gfid, on: destination, to: source }
    const failed = await makeLinkto(volume, ctx, link)
    if (failed !== undefined) throw stepError('creating the copy', failed)
  }
  await requireSameGeometry(move)
  await linkNames(move, names)
  return found !== undefined
}

/** GlusterFS and 0.4.0 have given linkto files the geometry of a new file (shared/stripe-geometry.ts). */
async function requireSameGeometry({ ctx, source, destination, inode }: Move): Promise<void> {
  const read = (on: Subvolume): Promise<{ readonly geometry: string | undefined }> =>
    must('reading the stripe geometry', geometryOn(on, ctx, inodeLoc(inode)))
  const [here, there] = await together([read(source), read(destination)])
  if (here.geometry !== there.geometry)
    throw new MigrationError(
      'skipped',
      'its linkto file is striped differently; replace it with a copy',
    )
}

/** The open fd also keeps clients from removing the destination as a stale linkto file. */
async function withOpenCopies<T>(move: Move, use: (copy: Copy) => Promise<T>): Promise<T> {
  const { volume, ctx, inode } = move
  const flags = OpenFlag.RDWR
  const sourceFd = volume.self.openFd(inode, { flags, pid: ctx.pid })
  const destinationFd = volume.self.openFd(inode, { flags, pid: ctx.pid })
  const open = async (on: Subvolume, fd: Fd): Promise<void> => {
    await must('open', on.open(ctx, { loc: inodeLoc(inode), fd, flags }))
    fd.bind()
  }
  try {
    await together([open(move.source, sourceFd), open(move.destination, destinationFd)])
    return await use({ ...move, sourceFd, destinationFd })
  } finally {
    // Closing the source ends the freeze of its locks.
    sourceFd.unref()
    destinationFd.unref()
  }
}

/** The size is set before the marks: a GlusterFS client repeats an append at the end of the copy. */
async function prepareDestination(copy: Copy, stat: Iatt, reused: boolean): Promise<void> {
  const { volume, ctx, source, destination, destinationFd: fd } = copy
  if (reused) {
    await removeXattrs(copy, destination, [VERIFIED_KEY])
    await setXattrs(copy, destination, new Dict().setString(volume.linktoKey, source.name))
  }
  // The mknod revives an earlier copy on a replica that has kept it without a name. The copy skips holes and zeros.
  await must('truncate', destination.ftruncate(ctx, { fd, offset: 0 }))
  if (reused || stat.uid !== 0 || stat.gid !== 0)
    await setAttributes(copy, destination, stat, OWNER)
  if (stat.size > 0) await must('truncate', destination.ftruncate(ctx, { fd, offset: stat.size }))
}

/** Phase 1. Returns the attributes from which on clients repeat their changes. */
async function mark(move: Move, stat: Iatt): Promise<Iatt> {
  const { volume, source, destination } = move
  const permissions = stat.mode & PERMISSION_BITS
  const record = new Dict().setString(MODE_KEY, permissions.toString(8))
  const linkto = new Dict().setString(volume.linktoKey, destination.name)
  // A user's file of mode 01000 would be a linkto file between the xattr and the marks.
  const late = hasLinktoMode(stat)
  await setXattrs(
    move,
    source,
    late ? record : record.merge(linkto),
    fenceXdata(ReadFence.OWN_READS),
  )
  // From here on Ashlar's bricks refuse a chmod. The marks would overwrite an earlier one.
  const now = await must('stat', source.stat(move.ctx, { loc: inodeLoc(move.inode) }))
  if (now.stat.mode !== stat.mode) throw new MigrationError('retry', 'its mode changed')
  const marked = withPermissions(stat, permissions | COPYING_BITS)
  const before = await setAttributes(move, source, marked, SetAttr.MODE)
  // Replicate repeats a setattr after lock contention, so `before` can already have the marks.
  if (!before.isEmpty && before.mode !== stat.mode && before.mode !== marked.mode) {
    await setXattrs(
      move,
      source,
      record.setString(MODE_KEY, (before.mode & PERMISSION_BITS).toString(8)),
    )
    await setAttributes(move, source, before, SetAttr.MODE)
    throw new MigrationError('retry', 'its mode changed')
  }
  if (late) await setXattrs(move, source, linkto)
  const { size, blocks } = before.isEmpty ? stat : before
  return Object.assign(marked, { size, blocks })
}

/** GlusterFS's clients change the mode, owner and links without waiting for the migration lock. */
function requireUndisturbed(marked: Iatt, now: Iatt, names: number, linksOfCopy: number): void {
  if (now.mode !== marked.mode || now.uid !== marked.uid || now.gid !== marked.gid) {
    throw new MigrationError('retry', 'its mode or owner changed')
  }
  if (now.nlink !== names) throw new MigrationError('retry', 'its links changed')
  if (linksOfCopy > names) {
    throw new MigrationError('retry', 'the destination has a stale linkto file under another name')
  }
}

/** Clients of GlusterFS and 0.4.0 can change the times, mode and ACL of a committed copy (`used`) without its source. */
async function giveMode(move: Move, { stat, xattrs }: Original, used?: Iatt): Promise<void> {
  const { volume, destination } = move
  // The ACL makes the copy usable, and no recovery changes the times of a usable copy.
  if (used === undefined && xattrs.has(ACL_ACCESS_KEY))
    await setAttributes(move, destination, stat, TIMES)
  if (used === undefined || lacksMode(used, stat, xattrs)) {
    await copyAcl(move, xattrs)
    await setAttributes(move, destination, stat, SetAttr.MODE | (used === undefined ? TIMES : 0))
    if (hasLinktoMode(stat)) await removeXattrs(move, destination, [volume.linktoKey])
    return
  }
  // A crash may have left the mode on some replicas only.
  const before = await setAttributes(move, destination, used, SetAttr.MODE)
  if (before.isEmpty || hasLinktoMode(before) || lacksMode(before, stat, xattrs)) return
  if (before.mode !== used.mode) await setAttributes(move, destination, before, SetAttr.MODE)
}

/** Steps 4 and 5. Each of them can be repeated. */
async function complete(copy: Copy, names: Names, original: Original, used?: Iatt): Promise<void> {
  const { ctx, source, destination, sourceFd } = copy
  const { stat } = original
  await giveMode(copy, original, used)
  const awaiting = new Dict().setUint(AWAIT_CLIENTS, 1)
  // Without a name, the destination would not survive a crash of this process.
  const { poststat } = await sync(
    copy,
    destination,
    copy.destinationFd,
    names.length === 0 ? awaiting : undefined,
  )

  const stub = { fd: sourceFd, stat: withPermissions(stat, LINKTO_MODE), valid: SetAttr.MODE }
  const last = (await unlessGone('setattr', source.fsetattr(ctx, stub)))?.prestat
  if (last !== undefined && !last.isEmpty) await catchUp(copy, stat, last, poststat)
  // Clients now write to the destination alone. A power failure must not bring the source back.
  const moved = new Dict().setUint(FILE_MOVED, 1)
  const synced = await unlessGone(
    'fsync',
    source.fsync(ctx, { fd: sourceFd, datasync: false, xdata: moved }),
  )
  const replies = [synced?.xdata]
  // A client unlinks a file's last name without taking the migration lock.
  if (last?.nlink !== names.length) await dropDeletedNames(copy, names)
  await cleanDestination(copy).catch((error: unknown) => {
    if (last?.nlink === names.length) throw error
  })
  if (exceeds(copy.volume.self.env, 'migrationStubBytes', stat.size))
    await source.ftruncate(ctx, { fd: sourceFd, offset: 0 })
  for (const name of names) replies.push((await removeName(copy, source, name, moved))?.xdata)
  if (replies.some(xdata => xdata?.has(FILE_MOVED) === true))
    await sync(copy, destination, copy.destinationFd, awaiting)
}

/** Applies what a client has changed between `seen` and `last`, the source just before phase 2. */
async function catchUp(copy: Copy, seen: Iatt, last: Iatt, there: Iatt): Promise<void> {
  if (last.size > there.size) await awaitSize(copy, last.size)
  let valid = 0
  if (last.uid !== seen.uid || last.gid !== seen.gid) valid |= OWNER
  // As in `mark`, `last` can already show the stub's mode.
  if (last.mode !== (seen.mode | COPYING_BITS) && !hasLinktoMode(last)) valid |= SetAttr.MODE
  // The commit may have overwritten times that the client had already repeated.
  const touched = last.mtime !== seen.mtime || last.mtimeNsec !== seen.mtimeNsec
  if (touched && there.mtime === seen.mtime && there.mtimeNsec === seen.mtimeNsec) valid |= TIMES
  const like = withPermissions(last, originalPermissions(last, new Dict()))
  if (valid === 0) return
  await setAttributes(copy, copy.destination, like, valid)
  await sync(copy, copy.destination, copy.destinationFd)
}

/** The linkto xattr goes last: it tells a later attempt that there is something to clean. */
async function cleanDestination(move: Move): Promise<void> {
  const keys = [VERIFIED_KEY, PROTECT_WRITES, move.volume.linktoKey]
  await removeXattrs(move, move.destination, keys)
}

/** The destination stays as an empty linkto file, unless the file has been deleted. */
async function rollBack(move: Move, names: Names): Promise<void> {
  const { ctx, destination, inode } = move
  const [unmarked] = await Promise.allSettled([unmark(move)])
  await dropDeletedNames(move, names)
  if (unmarked.status === 'rejected') throw unmarked.reason
  const loc = inodeLoc(inode)
  const there = await unlessGone('stat of the copy', destination.stat(ctx, { loc }))
  if (there !== undefined && hasLinktoMode(there.stat)) {
    await must('truncate', destination.truncate(ctx, { loc, offset: 0 }))
  }
}

/** Keeps a mode that a client has set meanwhile. */
async function unmark(move: Move): Promise<void> {
  const { volume, ctx, source, inode } = move
  const { stat } = await must('stat', source.stat(ctx, { loc: inodeLoc(inode) }))
  const xattrs = await listXattrs(move, source)
  const original = withPermissions(stat, originalPermissions(stat, xattrs))
  if (hasLinktoMode(original)) await removeXattrs(move, source, [volume.linktoKey])
  // A crash may have left the marks on other replicas than the one that has replied.
  if (xattrs.has(MODE_KEY) || original.mode !== stat.mode) {
    await setAttributes(move, source, original, SetAttr.MODE)
  }
  await removeXattrs(move, source, [volume.linktoKey, MODE_KEY, VERIFIED_KEY])
}

async function setXattrs(
  { ctx, inode }: Move,
  on: Subvolume,
  dict: Dict,
  xdata?: Dict,
): Promise<void> {
  await must('setxattr', on.setxattr(ctx, { loc: inodeLoc(inode), dict, flags: 0, xdata }))
}

function sync(
  { ctx }: Move,
  on: Subvolume,
  fd: Fd,
  xdata?: Dict,
): Promise<{ readonly poststat: Iatt }> {
  return must('fsync', on.fsync(ctx, { fd, datasync: false, xdata }))
}
