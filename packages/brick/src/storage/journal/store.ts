/** JournalStore: where a journal's records and cursors are kept. The simulator has its own. */

import * as sys from '@ashlar/sys'
import * as z from 'zod/mini'
import { attempt, writeAtomically } from '../posix/custody.ts'
import { StateFile } from '../state-file.ts'
import { Segments } from './segments.ts'

export const cursorsFile = new StateFile(
  '.glusterfs/journal/state.json',
  z.object({
    id: z.string(),
    custody: z.optional(z.string()),
    end: z.int(),
    cursors: z.record(z.string(), z.int()),
    notes: z.optional(z.record(z.string(), z.string())),
  }),
)

export interface JournalStore {
  readonly segments: Pick<Segments, keyof Segments>
  /** Runs before the first record. */
  create(): void
  destroy(): void
  /** Throws the error of the disk. */
  readState(): string | undefined
  /** Returns false if the state was not written. */
  writeState(text: string, flush: boolean): boolean
  forgetState(): void
}

/** `.glusterfs/journal` of the brick `root`. */
export function diskStore(root: string, segmentBytes: number): JournalStore {
  const directory = `${root}/.glusterfs/journal`
  const stateFile = cursorsFile.path(root)
  return {
    segments: new Segments(directory, segmentBytes),
    create: () => attempt(() => void sys.mkdirSync(directory, { mode: 0o700, recursive: true })),
    destroy: () => attempt(() => sys.rmSync(directory, { recursive: true, force: true })),
    readState: () => (sys.existsSync(stateFile) ? sys.readFileSync(stateFile, 'utf8') : undefined),
    writeState: (text, flush) =>
      attempt(() => (writeAtomically(stateFile, text, flush), true)) === true,
    forgetState: () => attempt(() => sys.rmSync(stateFile)),
  }
}
