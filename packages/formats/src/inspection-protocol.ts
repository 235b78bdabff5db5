/**
 * The commands by which `volume check` and the self-heal daemon inspect and repair one brick. They
 * travel as JSON in `ipc` fops, and only a client with the volume's password may send them. Gfids are
 * in text form.
 */

import { confined, extensionKey, type Iatt } from '@ashlar/core'
import * as z from 'zod/mini'
import { commandResult, JsonCall } from './json-call.ts'

export const inspectionCall = new JsonCall(
  'CHEK',
  { key: 'inspection.request', schema: z.object({ name: z.string(), args: z.unknown() }) },
  { key: 'inspection.result', schema: commandResult },
)
/** In a lookup's reply: the file has failed its signature, and cannot be read on this brick. */
export const BAD_INODE = 'glusterfs.bad-inode'
/** The xattr of a signed file. storage/bitrot/format.ts has its format. */
export const SIGNATURE_KEY = 'trusted.bit-rot.signature'
/** The xattr of a file that has failed its signature. */
export const BAD_FILE_KEY = 'trusted.bit-rot.bad-file'
/** In a heal's readv: no other brick has the data, so read it even if it fails a foreign signature. */
export const READ_SUSPECT = extensionKey(
  'read-suspect',
  confined('a heal sends it to single bricks'),
)
/** In an rchecksum: read the disk. After a failed writeback, Linux keeps the lost page as clean. */
export const FROM_DISK = extensionKey('from-disk', confined('a heal sends it to single bricks'))

/** A scan includes the digest of a file up to this size. */
export const SMALL_FILE_BYTES = 64 * 1024
export const WINDOW_BYTES = 4 * 1024 * 1024
export const NAMES_MAX = 128

export interface Place {
  readonly directory: string
  readonly name: string
}

/** Equal summaries on all bricks of a set mean that the object needs no closer inspection. */
export interface Summary {
  readonly gfid: string
  /** The `S_IFMT` bits. */
  readonly type: number
  readonly size: number
  /** A digest of the owner, the mode, and the xattrs that self-heal makes equal. */
  readonly attributes: string
  /** A digest of a directory's entries, or of a small file's data. Null if that is unreadable. */
  readonly content?: string | null | undefined
  /** No entry leads to the handle. */
  readonly orphan?: boolean | undefined
  /** An entry of this directory lacks its gfid or its handle. */
  readonly brokenEntry?: boolean | undefined
  /** A scrub has found that the file fails its signature. */
  readonly damaged?: boolean | undefined
  /** Why the brick cannot read the object. The other members are then empty. */
  readonly failure?: string | undefined
  readonly linkto?: boolean | undefined
  /** The recorded entries of a file. */
  readonly places: readonly Place[]
}

export interface EntryView {
  /** Empty if the entry has none. */
  readonly gfid: string
  readonly type: number
  /** The gfid, the type, and the target of a symbolic link or the number of a device. */
  readonly identity: string
  /** `taken`: the handle leads to another object that has an entry. */
  readonly handle: 'ok' | 'missing' | 'taken'
  readonly linkto: boolean
}

export interface WindowDigest {
  /** Null if the disk cannot read the window. */
  readonly digest: string | null
  readonly size: number
  /** The first offset with data after the window, or the size. */
  readonly next: number
}

export interface Verification {
  /** `unsigned` also covers a file that has changed since it was signed. */
  readonly verdict: 'good' | 'bad' | 'unsigned'
  /** The SHA-256 of the data and the one in the signature, as far as they are known. */
  readonly hash?: string | undefined
  readonly signed?: string | undefined
  /** Another program has served the brick since the signing, and may have changed the file. */
  readonly foreign?: boolean | undefined
}

type Nothing = Record<never, never>
type OfGfid = { readonly gfid: string }
/** `fold`: the digest of a fragment, which is itself a fragment of one stripe. */
type Digesting = { readonly fold: boolean }

/** Arguments and result of each command. A null result means that the gfid is unknown. */
export interface Inspections {
  /** The page of objects after a gfid, ascending. `last` is null at the end. */
  scan: [
    Digesting & { readonly after: string | null },
    { readonly objects: readonly Summary[]; readonly last: string | null },
  ]
  /** The same for the gfids whose ctime is not before the second `since`. */
  recent: [
    { readonly after: string | null; readonly since: number },
    { readonly gfids: readonly string[]; readonly last: string | null },
  ]
  entries: [
    { readonly directory: string; readonly names: readonly string[] },
    readonly (EntryView | null)[] | null,
  ]
  digest: [
    OfGfid & Digesting & { readonly offset: number; readonly evict: boolean },
    WindowDigest | null,
  ]
  verify: [OfGfid, Verification]
  path: [OfGfid, string | null]
  /** The damaged files that are due for a repair, and `Custody.uncheckedSince`. */
  needs: [Nothing, { readonly damaged: readonly string[]; readonly uncheckedSince: number | null }]
  /** The recent changes have been compared. */
  checked: [Nothing, true]
  /** The file's data is right: removes its mark and its signature. */
  release: [OfGfid & { readonly repaired: boolean }, true]
  /** `differs`: a heal has freed the file, but its data is still wrong. The brick marks it again. */
  unrepaired: [OfGfid & { readonly reason: string; readonly differs?: boolean }, true]
  linkHandle: [Place, true]
  /** The gfids of the deleted open files that can migrate. */
  nameless: [Nothing, readonly string[]]
  /** The next gfids, in ascending order, of the inodes that are open or await a client. `hasOldClients`: the clients' volfiles differ in their bricks. */
  openInodes: [
    { readonly after: string },
    { readonly gfids: readonly string[]; readonly hasOldClients: boolean },
  ]
  /** These files must outlive their last names until their clients have had time to open them. */
  awaitClients: [{ readonly gfids: readonly string[] }, true]
  /** Creates the heal sink of a deleted open file. The values of `xattrs` are hexadecimal. */
  createNameless: [
    OfGfid &
      Pick<Iatt, 'mode' | 'uid' | 'gid'> & { readonly xattrs: Readonly<Record<string, string>> },
    true,
  ]
  /** These three return where the object is now, or null if nothing had to be kept. */
  setAside: [Place & { readonly identity: string }, string | null]
  setOrphanAside: [OfGfid, string | null]
  copyAside: [OfGfid, string | null]
}

export type InspectionName = keyof Inspections

/** The share of a brick's handles up to `gfid`, from 0 to 1. Gfids are random, so they are spread evenly. */
export function shareUpTo(gfid: string): number {
  return Number.parseInt(gfid.slice(0, 8), 16) / 2 ** 32
}
