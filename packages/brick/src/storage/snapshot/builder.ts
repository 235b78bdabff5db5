/** Builder: creates a snapshot's tree by one method. `taking.ts` calls one step at a time. */

import type { FopArgs, PlainFop } from '@ashlar/core'
import type { LocalStorage } from '../../services.ts'
import type { Omitted } from '../mirror/omissions.ts'

export interface BuilderDeps extends LocalStorage {
  /** Where the tree is built. */
  readonly path: string
  readonly volumeId: string
  /** True if the undo log has records that a recovery needs. */
  hasUndoRecords(): boolean
  /** Call before each step, with the bytes that it needs. Throws if the snapshot must end. */
  readonly step: (bytes: number) => void
}

export interface Builder {
  readonly files: number
  readonly bytes: number
  readonly omitted?: Omitted | undefined
  prepare(): Promise<void>
  /** Lessens the work that `cut` will have. */
  catchUp(): Promise<void>
  /** The caller holds all changes. */
  cut(): Promise<void>
  /** After the cut: resolves when the fop may run, or returns undefined if it may run now. */
  protect?(fop: PlainFop, args: FopArgs[PlainFop]): Promise<unknown> | undefined
  /** Completes and syncs the tree. */
  finish(): Promise<void>
  /** Called in any case, when no step is running. */
  close(): Promise<void>
}
