/**
 * Moves a symbolic link, FIFO, socket or device. It has no data and cannot carry migration marks,
 * so it is created complete on the destination and then unlinked on the source. An attempt that
 * finds it on both subvolumes continues from there.
 */

import { hasLinktoMode, type Iatt, inodeLoc, internalFop, type Loc, SetAttr } from '@ashlar/core'
import { parentLoc } from '../directories/directories.ts'
import { isLinkto } from '../linkto.ts'
import { ownTimesOnly } from '../volume.ts'
import { copyAcl, copyXattrs, OWNER, setAttributes, TIMES } from './metadata.ts'
import { claimName, dropDeletedNames, linkNames, removeName } from './names.ts'
import { dropStaleLinks } from './stale-links.ts'
import { type Move, must, syncBricks, unlessGone } from './steps.ts'

const TARGET_BYTES_MAX = 4096

export async function migrateSpecial(
  move: Move,
  names: readonly [Loc, ...Loc[]],
  stat: Iatt,
): Promise<number> {
  try {
    await copy(move, names, stat)
  } finally {
    move.requireStable()
    // GlusterFS's clients unlink without the migration lock, which can also be why the copy has failed.
    await dropDeletedNames(move, names)
  }
  for (const name of names) await removeName(move, move.source, name)
  return stat.size
}

async function copy(move: Move, names: readonly [Loc, ...Loc[]], stat: Iatt): Promise<void> {
  const { volume, destination } = move
  let exists = false
  // The linkto files have the gfid too, and are regular files.
  for (const name of names) {
    const found = await claimName(move, name)
    if (found === undefined) continue
    if (isLinkto(volume, found.stat, found.xdata)) await removeName(move, destination, name)
    else exists ||= name === names[0]
  }
  if (!exists) {
    const other = await unlessGone(
      'lookup',
      destination.lookup(move.ctx, { loc: inodeLoc(move.inode) }),
    )
    if (other !== undefined && hasLinktoMode(other.stat)) await dropStaleLinks(move)
    await create(move, names[0], stat)
  }
  await linkNames(move, names)
  await setAttributes(move, destination, stat, OWNER | (stat.isSymlink ? 0 : SetAttr.MODE))
  await copyAcl(move, (await copyXattrs(move)).source)
  await setAttributes(move, destination, stat, TIMES)
  // Such a file cannot be opened for an fsync, and that of its directory need not store its attributes.
  for (const name of names) await syncBricks(move, destination, parentLoc(name))
}

async function create(move: Move, loc: Loc, stat: Iatt): Promise<void> {
  const { volume, source, destination } = move
  const ctx = { ...move.ctx, time: ownTimesOnly(volume) }
  const xdata = internalFop().setGfid('gfid-req', stat.gfid)
  if (!stat.isSymlink) {
    const args = { loc, mode: stat.mode, rdev: stat.rdev, umask: 0, xdata }
    await must('mknod', destination.mknod(ctx, args))
    return
  }
  const link = { loc: inodeLoc(move.inode), size: TARGET_BYTES_MAX }
  const { target } = await must('readlink', source.readlink(move.ctx, link))
  await must('symlink', destination.symlink(ctx, { loc, target, umask: 0, xdata }))
}
