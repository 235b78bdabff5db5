/** Rewrites the files of a brick's snapshot that have failed their signatures, from the other bricks. */

import { type Gfid, gfidText } from '@ashlar/core'
import { ChangeKind } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { closing } from '../../closing.ts'
import { BAD_FILE_KEY, SIGNATURE_KEY } from '../bitrot/format.ts'
import { damagedFiles, markDamaged, unlistDamaged } from '../bitrot/marks.ts'
import { hashOf } from '../bitrot/signatures.ts'
import { locate, must, openFile, pathOf } from '../disk.ts'
import { ALIGN_BYTES, FileReader } from '../file-reader.ts'
import { writeAttributes } from '../mirror/attributes.ts'
import { copyRange } from '../mirror/local-copy.ts'
import { Omissions, type Omitted } from '../mirror/omissions.ts'
import { openTree } from '../posix/setup.ts'
import type { Tree } from '../posix/tree.ts'
import { requireSnapshot } from '../snapshot/layout.ts'
import { requireSpace } from '../snapshot/space.ts'
import { type FileFill, fillFile, seedFile } from './file-fill.ts'
import { freshAmong, xattrOf } from './freshness.ts'
import { describe } from './reader.ts'
import { describeAll, ObjectError, type SnapshotHeal } from './sources.ts'

const STAGED = '.glusterfs/repair.tmp'

export async function repairSnapshot(
  heal: SnapshotHeal,
): Promise<{ repaired: number; failed: Omitted }> {
  using tree = openTree(requireSnapshot(heal.brickPath, heal.id))
  const failed = new Omissions()
  const staged = `${tree.root}/${STAGED}`
  let repaired = 0
  const step = (bytes: number): void => {
    requireSpace(tree.root, bytes)
    heal.onProgress({ files: repaired, bytes: 0 })
  }
  for (const gfid of damagedFiles(tree)) {
    const flags = sys.O.CREAT | sys.O.TRUNC | sys.O.RDWR | sys.O.CLOEXEC
    const fd = must<number>(sys.openat(sys.AT_FDCWD, staged, flags, 0o600), `create ${staged}`)
    try {
      sys.rmSync(staged)
      await repairFile({ heal, gfid: gfidText(gfid), fd, hashes: true, step }, tree, gfid)
      unlistDamaged(tree, gfid)
      repaired += 1
    } catch (error) {
      if (!(error instanceof ObjectError)) throw error
      failed.add({
        parent: gfid,
        name: '',
        path: pathOf(tree, gfid) ?? `<gfid:${gfidText(gfid)}>`,
        reason: error.message,
      })
    } finally {
      sys.close(fd)
    }
  }
  return { repaired, failed: failed.report() }
}

async function repairFile(staged: FileFill, tree: Tree, gfid: Gfid): Promise<void> {
  const { heal, step } = staged
  const object = locate(tree, gfid)
  if (object === undefined) return
  const own = describe(tree, object)
  const fresh = freshAmong(heal.set, await describeAll(heal, staged.gfid), ChangeKind.DATA)
  if (fresh[0] === undefined) throw new ObjectError('too few other bricks have it')
  using live = openTree(heal.brickPath)
  await seedFile(staged, live, gfid, fresh[0].size)
  const hash = await fillFile(staged, fresh)
  // A heal that was rewriting a marked file at the cut has invalidated its signature.
  if (own.signed !== undefined && hash !== own.signed) {
    using reader = FileReader.open(tree, gfid, true)
    // GlusterFS can change a file without invalidating its signature. The bricks then agree.
    const isStale =
      xattrOf(own, BAD_FILE_KEY) === undefined &&
      reader &&
      hash === (await hashOf(reader, () => (step(0), false)))
    if (!isStale) throw new ObjectError('the data of the other bricks does not match its signature')
    return void must(tree.xattrs.remove(object.path, SIGNATURE_KEY), 'remove a signature')
  }
  const stat = new sys.Stat()
  must(sys.fstat(staged.fd, stat), 'stat a file')
  // No client may read a suspect while it is rewritten.
  markDamaged(tree, gfid, heal.env.random)
  const target = openFile(tree, object.path, sys.O.RDWR)
  using _target = closing(target)
  // A write to a part of the last block would have to read it, and it may be unreadable.
  must(sys.ftruncate(target, stat.size - (stat.size % ALIGN_BYTES)), 'set the size of a file')
  must(sys.ftruncate(target, stat.size), 'set the size of a file')
  await copyRange({ source: staged.fd, target, step }, [0, stat.size])
  writeAttributes(tree, object, own, BAD_FILE_KEY)
  must(await sys.fsyncAsync(target), 'sync a file')
}
