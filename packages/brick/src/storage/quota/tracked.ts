/** What the ledger remembers of the objects that fops change. */

import type { ByteRange, Gfid } from '@ashlar/core'
import type { Usage } from './protocol.ts'

export interface TrackedFile {
  readonly kind: 'file'
  readonly gfid: Gfid
  readonly ino: number | bigint
  /** One for each hard link; a deleted file that is open keeps the last. */
  parents: readonly Gfid[]
  size: number
  usage: Usage
  /** Preallocated beyond the size. Undefined until it is needed, and after any change but a write. */
  reserved: readonly ByteRange[] | undefined
}

export interface TrackedDirectory {
  readonly kind: 'directory'
  readonly gfid: Gfid
  readonly ino: number | bigint
  readonly parent: Gfid
}

export type Tracked = TrackedFile | TrackedDirectory
