/** The commands by which a mirror changes its destination. A brick move sends them as JSON. Gfids are in text form. */

import * as z from 'zod/mini'

export interface Attributes {
  readonly mode: number
  readonly uid: number
  readonly gid: number
  readonly atime: number
  readonly atimeNsec: number
  readonly mtime: number
  readonly mtimeNsec: number
  /** Names and base64 values. */
  readonly xattrs: readonly (readonly [string, string])[]
}

export interface EntryObject {
  readonly gfid: string
  readonly mode: number
  readonly rdev: number
  /** Of a symbolic link. */
  readonly target: string
}

/** Without `object` the entry must not exist. */
export interface Entry {
  readonly name: string
  readonly object?: EntryObject | undefined
}

/** `retry`: a directory would become its own descendant; a rename that is still to come resolves it. */
export type EntryResult =
  | { readonly outcome: 'removed' | 'created' | 'retry' }
  | { readonly outcome: 'existed'; readonly stamp: string }

export interface Update {
  readonly gfid: string
  /** It is one of the files of the command `unlinked`. */
  readonly unlinked?: true | undefined
  /** Of a regular file. */
  readonly size?: number | undefined
  /** Offsets and lengths. */
  readonly holes?: readonly (readonly [number, number])[] | undefined
  /** Likewise; they are preallocated after the holes have been punched. */
  readonly reserved?: readonly (readonly [number, number])[] | undefined
  /** Where the command's data belongs. */
  readonly offset?: number | undefined
  readonly attributes?: Attributes | undefined
}

export const checkpointSchema = z.object({
  /** The id of the source's journal, and the position up to which it was replayed. */
  journal: z.string(),
  position: z.int(),
  /** The last finished directory of the first crawl, or `done`. */
  crawled: z.union([z.readonly(z.array(z.string())), z.literal(['done', null])]),
  /** The roots of other trees that are still to be crawled. */
  trees: z.array(z.string()),
  files: z.number(),
  bytes: z.number(),
})
export type Checkpoint = Readonly<z.infer<typeof checkpointSchema>>

export interface Begun {
  /** Files whose ctime is before this second may be compared by stamp. */
  readonly since: number
  readonly checkpoint?: Checkpoint | undefined
  /** Only a source of 0.5.0 reads this member, and sends no open deleted files without it. */
  readonly takesUnlinked?: true
}

type Nothing = Record<never, never>

/** Arguments and result of each command. A null result means that the gfid is unknown. */
export interface Commands {
  /**
   * Opens a session. A local mirror returns only `since`: it stores no checkpoints, and takes no open
   * deleted files. Only a destination of 0.5.0 reads `resumes`.
   */
  begin: [{ readonly now: number; readonly resumes?: true }, number | Begun]
  /** Makes the copy durable, and stores where a later session may go on. */
  checkpoint: [Checkpoint, true]
  entries: [
    { readonly directory: string; readonly entries: readonly Entry[] },
    readonly EntryResult[] | null,
  ]
  /** The next page of a directory's entries, after `first` of them. An empty page is the last. */
  names: [{ readonly directory: string; readonly first: number }, readonly string[] | null]
  update: [Update, true | null]
  checksum: [
    { readonly gfid: string; readonly offset: number; readonly length: number },
    string | null,
  ]
  /** The file has lost its last link. */
  remove: [{ readonly gfid: string }, true]
  /** Deletes a file that is unlinked but open, and creates it empty if it `exists`. */
  unlinked: [{ readonly gfid: string; readonly exists: boolean }, true]
  /** Deletes some of the objects that have no entry any more. Returns true if none is left. */
  purge: [Nothing, boolean]
  /** Also removes the undo log. A source of 0.5.0 sends the undo log only after this reply. */
  clearIndices: [Nothing, 'undoLog']
  undoLog: [{ readonly offset: number }, true]
  addToIndex: [
    { readonly kind: string; readonly folder: string; readonly names: readonly string[] },
    true,
  ]
  sync: [Nothing, true]
  /** Makes the copy durable and ends the session. */
  /** `clients`: the connected ones, by token. They may reclaim their locks on the destination. */
  seal: [
    {
      readonly clients?: readonly (readonly [string, 'idle' | 'holder'])[]
      readonly timesLostAt?: number
      /** The source has lost power, and has not caught up with its set. */
      readonly behind?: boolean
    },
    true,
  ]
}

export type CommandName = keyof Commands

/** The heal indices that are copied. `unsynced-names` describes the source's own disk cache. */
export const INDEX_KINDS: readonly string[] = [
  'xattrop',
  'dirty',
  'entry-changes',
  'recently-changed',
  'torn',
]

/** The session is broken, but a new one may succeed. */
export class SessionError extends Error {
  override name = 'SessionError'
}

/** Rejects with SessionError if the destination is down or has restarted. */
export type Send = <N extends CommandName>(
  name: N,
  args: Commands[N][0],
  data?: Buffer,
) => Promise<Commands[N][1]>

export type Handlers = {
  readonly [N in CommandName]: (
    args: Commands[N][0],
    data: Buffer | undefined,
  ) => Commands[N][1] | Promise<Commands[N][1]>
}
