/** Verifies the signed files of a restored brick before it serves them. */

import { createHash } from 'node:crypto'
import { dirname } from 'node:path'
import { type Env, type Gfid, gfidText } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { closing } from '../../closing.ts'
import { isUnreadable, must, openFile } from '../disk.ts'
import { handlesAfter } from '../handle-crawl.ts'
import type { Tree } from '../posix/tree.ts'
import { BAD_FILE_KEY, BAD_FILE_VALUE, readSigning } from './format.ts'
import { listDamaged, QUARANTINE_DIRECTORY, SUSPECTS_DIRECTORY } from './marks.ts'

const CHUNK_BYTES = 1024 * 1024

export interface RestoredBrick {
  readonly env: Env
  readonly tree: Tree
  /** From before the restore. A file that fails a signature with another stamp is only a suspect. */
  readonly stamp: string | undefined
  /** Called before each read. */
  readonly step: () => void
}

/** Puts the files that fail into quarantine, from where the self-heal daemon repairs them. Throws. */
export async function verifyRestored(brick: RestoredBrick): Promise<void> {
  const { env, tree } = brick
  // Bitrot detection has never run here.
  if (!sys.existsSync(`${tree.root}/${dirname(SUSPECTS_DIRECTORY)}`)) return
  const buffer = Buffer.allocUnsafe(CHUNK_BYTES)
  for (let page: Gfid[] = []; (page = await handlesAfter(tree, page.at(-1))).length > 0;) {
    for (const gfid of page) {
      const path = tree.handles.path(gfid)
      const { signed, stamp } = readSigning(tree.xattrs, path)
      if (signed === undefined || signed === (await hashOf(brick, path, buffer))) continue
      env.log.error('a restored file does not match its signature', { gfid: gfidText(gfid) })
      const marks = stamp === brick.stamp
      if (marks) must(tree.xattrs.set(path, BAD_FILE_KEY, BAD_FILE_VALUE, 0), 'mark a file')
      listDamaged(
        tree,
        gfidText(gfid),
        env.random,
        marks ? QUARANTINE_DIRECTORY : SUSPECTS_DIRECTORY,
      )
    }
  }
}

/** Undefined if the disk cannot read the file. */
async function hashOf(
  { tree, step }: RestoredBrick,
  path: string,
  buffer: Buffer,
): Promise<string | undefined> {
  const hash = createHash('sha256')
  const fd = openFile(tree, path, sys.O.RDONLY)
  using _fd = closing(fd)
  for (let offset = 0; ; offset += buffer.length) {
    step()
    const count = await sys.preadFully(fd, buffer, offset)
    if (isUnreadable(count)) return undefined
    hash.update(buffer.subarray(0, must(count, `read ${path}`)))
    if (count < buffer.length) return hash.digest('hex')
  }
}
