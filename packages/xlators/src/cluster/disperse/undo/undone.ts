/**
 * The xattr by which a recovery tells the interrupted writer what it has undone. A recovery without all bricks can undo
 * an acknowledged write that only one brick has lost. The writer cannot infer that from the power failures that it sees.
 */

import { Dict, UNDONE_KEY } from '@ashlar/core'
import { decodeNumbers, encodeNumbers } from '@ashlar/formats'
import type { AbandonedLock } from '../../shared/abandoned-writes.ts'

export interface Undone {
  /** The file's data version before the recovery. */
  readonly version: number
  /** Of the first change that is undone. */
  readonly number: number
  /** The size that remains. */
  readonly size: number
}

export function undoneXattr({ version, number, size }: Undone): Dict {
  return new Dict().setBytes(UNDONE_KEY, encodeNumbers([version, number, size]))
}

export function undoes(xattr: Buffer | undefined, lock: AbandonedLock): boolean {
  if (xattr === undefined) return false
  const [version = lock.lastVersion, number = 0, size = 0] = decodeNumbers(xattr, 3) ?? []
  if (version < lock.firstVersion) return false
  // A later recovery may have replaced the xattr of this lock's.
  return version > lock.lastVersion || number <= lock.number || size < lock.size
}
