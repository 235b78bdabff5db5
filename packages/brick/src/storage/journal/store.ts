/** JournalStore: where a journal's records and cursors are kept. The simulator has its own. */

import { mkdirSync, rmSync } from 'node:fs'
import { attempt, readText, writeAtomically } from '../posix/custody.ts'
import { Segments } from './segments.ts'

export interface JournalStore {
  readonly segments: Pick<Segments, keyof Segments>
  /** Runs before the first record. */
  create(): void
  destroy(): void
  readState(): string | undefined
  /** Returns false if the state was not written. */
  writeState(text: string, flush: boolean): boolean
  forgetState(): void
}

/** `.glusterfs/journal` of the brick `root`. */
export function diskStore(root: string, segmentBytes: number): JournalStore {
  const directory = `${root}/.glusterfs/journal`
  const stateFile = `${directory}/state.json`
  return {
    segments: new Segments(directory, segmentBytes),
    create: () => attempt(() => void mkdirSync(directory, { mode: 0o700, recursive: true })),
    destroy: () => attempt(() => rmSync(directory, { recursive: true, force: true })),
    readState: () => readText(stateFile),
    writeState: (text, flush) =>
      attempt(() => (writeAtomically(stateFile, text, flush), true)) === true,
    forgetState: () => attempt(() => rmSync(stateFile)),
  }
}
