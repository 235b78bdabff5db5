/** Decides from the undo records which fragments of a file had received the same changes at the cut. */

import { type Env, errnoText, type Failure, failure, type Gfid } from '@ashlar/core'
import { NO_SESSION } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { openFile } from '../disk.ts'
import type { Tree } from '../posix/tree.ts'
import { Logs } from '../undo-log/logs.ts'
import { FileMedium } from '../undo-log/medium.ts'
import { checkWrites, pageOf } from '../undo-log/pages.ts'

/** One brick's undo log of a file, without the data. */
export interface InFlight {
  readonly session: number
  /** The changes up to this number are on every current brick. */
  readonly expired: number
  /** See `UndoFlag.GAPS`. Undefined without a log, and from a release that cannot serve the records. */
  readonly gaps?: boolean
  readonly changes: readonly Readonly<{ number: number; offset: number; intact: boolean }>[]
}

const NONE: InFlight = { session: NO_SESSION, expired: 0, changes: [] }

/** Of the tree that was read last: the files that have a log. Most dirty files have none, and a log has up to 64 MiB. */
export type LoggedFiles = Map<string, ReadonlySet<Gfid>>

export async function readInFlight(
  env: Env,
  tree: Tree,
  gfid: Gfid,
  cache: LoggedFiles,
): Promise<InFlight> {
  if (cache.get(tree.root)?.has(gfid) === false) return NONE
  return withLogs(env, tree, gfid, ({ files }) => {
    cache.clear()
    cache.set(tree.root, new Set(files.keys()))
    const file = files.get(gfid)
    if (file === undefined) return NONE
    const changes = file.changes.map(({ slot: { number, offset }, intact = false }) => ({
      number,
      offset,
      intact,
    }))
    return { session: file.session, expired: file.expired, gaps: file.gaps, changes }
  })
}

/** The file's records from index `first` on, as an encoded `UndoPage`. */
export function readLogPage(env: Env, tree: Tree, gfid: Gfid, first: number): Promise<Buffer> {
  return withLogs(env, tree, gfid, ({ slots, files }) => {
    const page = pageOf(slots, files.get(gfid), first)
    if ('ok' in page) throw unreadable(page)
    return page
  })
}

/** Loads the tree's log, and checks the writes of one file. */
async function withLogs<T>(env: Env, tree: Tree, gfid: Gfid, use: (logs: Logs) => T): Promise<T> {
  const fd = openFile(tree, tree.handles.path(gfid), sys.O.RDONLY)
  const medium = new FileMedium(tree.root)
  try {
    const logs = new Logs(medium, env)
    const loaded = logs.read()
    if ('ok' in loaded) throw unreadable(loaded)
    const file = logs.files.get(gfid)
    if (file === undefined) return use(logs)
    const failed = await checkWrites(logs.slots, file, async (offset, size) => {
      const buffer = Buffer.allocUnsafe(size)
      const count = await sys.preadFully(fd, buffer, offset)
      return count < 0 ? failure(-count) : { ok: true, data: buffer.subarray(0, count) }
    })
    if (failed !== undefined) throw unreadable(failed)
    return use(logs)
  } finally {
    medium.close()
    sys.close(fd)
  }
}

/** The largest group whose first `bytes` have received the same changes, each in full. */
export function largestInStep<S extends { readonly inFlight?: InFlight }>(
  sources: readonly S[],
  bytes: number,
): S[] {
  const groups = new Map<string, S[]>()
  for (const source of sources) {
    const { session = NO_SESSION, changes = [] } = source.inFlight ?? {}
    const expired = Math.max(
      ...sources.map(({ inFlight }) => (inFlight?.session === session ? inFlight.expired : 0)),
    )
    const open = changes.filter(
      ({ number, offset }) => offset < bytes && (session === NO_SESSION || number > expired),
    )
    // Changes without a session have no numbers to compare.
    if (open.some(({ intact }) => !intact || session === NO_SESSION)) continue
    const key = open
      .map(({ number, offset }) => `${session} ${number} ${offset}`)
      .sort()
      .join()
    groups.getOrInsert(key, []).push(source)
  }
  return [...groups.values()].sort((a, b) => b.length - a.length)[0] ?? []
}

function unreadable({ errno }: Failure): Error {
  return new Error(`cannot check the undo log: ${errnoText(errno)}`)
}
