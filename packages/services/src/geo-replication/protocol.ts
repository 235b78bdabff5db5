/**
 * The commands that a worker sends to a receiver. Each is an RPC call, so many can be in flight. Its
 * arguments and its result are XDR, deflated where that helps.
 */

import { createHash } from 'node:crypto'
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import {
  type Codec,
  defineProgram,
  gfid,
  hyper,
  list,
  nothing,
  opaque,
  optional,
  Reader,
  struct,
  text,
  uhyper,
  uint,
  type ValueOf,
  WireError,
  Writer,
} from '@ashlar/wire'

/** The longest arguments or result, after inflating. */
export const MESSAGE_BYTES_MAX = 2 * 1024 * 1024
/** Entries in one `place`. */
export const ENTRIES_MAX = 128
/** Pieces in one `update`, and ranges in one `digests`. */
export const PIECES_MAX = 1024
/** The data that one `digests` reads. */
export const DIGESTED_BYTES_MAX = 1024 * 1024
export const DIGEST_BYTES = 16
export const PAGE_BYTES = 4096
/** ext4 keeps all xattrs of the root in one block of 4 KiB. */
export const STATE_BYTES_MAX = 2048
/** A worker sends something at least this often. */
export const HEARTBEAT_MS = 5000

const DEFLATED_BYTES_MIN = 256
const SAMPLE_BYTES = 4096
/** Deflating must save this share. */
const SAVING_MIN = 0.1

export const PieceKind = { DATA: 0, HOLE: 1, RESERVED: 2 } as const
/** `MOVED`: the object was there, but not under this entry. */
export const Outcome = { UNCHANGED: 0, CREATED: 1, MOVED: 2, REMOVED: 3, FAILED: 4 } as const

const stamp = struct({
  mode: uint,
  uid: uint,
  gid: uint,
  size: uhyper,
  atime: hyper,
  atimeNsec: uint,
  mtime: hyper,
  mtimeNsec: uint,
  ctime: hyper,
  ctimeNsec: uint,
})
export const attributes = struct({ stamp, xattrs: list(struct({ name: text, value: opaque })) })
export const piece = struct({ kind: uint, offset: uhyper, length: uhyper, data: opaque })
const entry = struct({
  name: text,
  /** Absent: the entry is to be removed. */
  object: optional(struct({ gfid, mode: uint, rdev: uhyper, target: text })),
  /** An object that no longer exists on the primary. It is deleted instead of being staged. */
  deleted: optional(gfid),
})
const listed = struct({ name: text, gfid, stamp })
/** The WORM settings of a secondary. `wholeVolume` is 1 under `features.worm`. */
const worm = struct({ wholeVolume: uint, autoCommitSeconds: uhyper })

/** An Iatt has all its members. */
export type Stamp = ValueOf<typeof stamp>
export type Attributes = ValueOf<typeof attributes>
export type Piece = ValueOf<typeof piece>
export type Entry = ValueOf<typeof entry>
export type Worm = ValueOf<typeof worm>
export type Listed = ValueOf<typeof listed>

/** An absent result means that the secondary has no object with the gfid. */
const COMMANDS = {
  /** Locks the volume against other workers. Returns the state of the last `commit`, and a digest of the bricks. */
  hello: {
    args: struct({ worker: text }),
    result: struct({ state: opaque, bricks: text, worm: trailing(worm) }),
  },
  ping: { args: nothing, result: nothing },
  /** The xattrs of an unsealed file include UNSEALED_KEY. A partly written object has the ctime 0. */
  stat: { args: gfid, result: optional(attributes) },
  /** Returns the next page of the listing `id`. An entry that needs the worker's attention has the ctime 0. */
  list: {
    args: struct({ id: uint, directory: gfid }),
    result: optional(struct({ entries: list(listed), more: uint })),
  },
  place: {
    args: struct({ directory: gfid, entries: list(entry) }),
    result: optional(list(struct({ outcome: uint, errno: uint }))),
  },
  /** For each range, the digests of its blocks up to the end of the file. */
  digests: {
    args: struct({
      gfid,
      blockBytes: uint,
      ranges: list(struct({ offset: uhyper, length: uint })),
    }),
    result: list(opaque),
  },
  /** Updates of one object are applied in order. One with `attributes` also syncs the object. */
  update: {
    args: struct({ gfid, pieces: list(piece), attributes: optional(attributes) }),
    result: nothing,
  },
  /** Removes the staging directory if it is empty, and otherwise returns its gfid. */
  staging: { args: nothing, result: optional(gfid) },
  /** Syncs all earlier changes, and then stores the worker's state. */
  commit: { args: opaque, result: nothing },
  /** Hands a file over to WORM. Returns 0 instead if the file does not have `links` entries yet. */
  seal: { args: struct({ gfid, links: uint }), result: uint },
  /** The latest `TIMES_LOST_KEY` of the secondary's bricks. */
  timesLostAt: { args: nothing, result: uhyper },
}

/** A last member that takes no bytes when it is absent. */
function trailing<T>(codec: Codec<T>): Codec<T | undefined> {
  return {
    encode(writer, value) {
      if (value !== undefined) codec.encode(writer, value)
    },
    decode: reader => (reader.remaining === 0 ? undefined : codec.decode(reader)),
    zero: undefined,
  }
}

export type CommandName = keyof typeof COMMANDS
export type ArgsOf<N extends CommandName> = ValueOf<(typeof COMMANDS)[N]['args']>
export type ResultOf<N extends CommandName> = ValueOf<(typeof COMMANDS)[N]['result']>
export const COMMAND_NAMES = Object.keys(COMMANDS) as readonly CommandName[]

const packed = struct({ deflated: uint, bytes: opaque })
export type Packed = ValueOf<typeof packed>

/** "GEOR" in ASCII. `command` is an index into `COMMAND_NAMES`; a failure's body is its message. */
export const geoProgram = defineProgram(
  { number: 0x47454f52, version: 1, name: 'Ashlar geo-replication' },
  {
    CALL: {
      num: 1,
      name: 'CALL',
      request: struct({ command: uint, body: packed }),
      reply: struct({ errno: uint, body: packed }),
    },
  },
)

type Part = 'args' | 'result'

export function pack(name: CommandName, part: Part, value: unknown, compress: boolean): Packed {
  const writer = new Writer(PAGE_BYTES / 4)
  ;(COMMANDS[name][part] as Codec<unknown>).encode(writer, value)
  const bytes = writer.toBuffer()
  const middle = bytes.length >>> 1
  const promising =
    compress &&
    bytes.length >= DEFLATED_BYTES_MIN &&
    (middle < 2 * SAMPLE_BYTES ||
      deflate(bytes.subarray(middle, middle + SAMPLE_BYTES)) !== undefined)
  const smaller = promising ? deflate(bytes) : undefined
  return { deflated: Number(smaller !== undefined), bytes: smaller ?? bytes }
}

/** Throws WireError. */
export function unpack(name: CommandName, part: Part, { deflated, bytes }: Packed): unknown {
  let plain = bytes
  try {
    if (deflated !== 0) plain = inflateRawSync(bytes, { maxOutputLength: MESSAGE_BYTES_MAX })
  } catch {
    throw new WireError('a message is damaged, or too long')
  }
  return COMMANDS[name][part].decode(Reader.of(plain))
}

function deflate(bytes: Buffer): Buffer | undefined {
  const deflated = deflateRawSync(bytes, { level: 1 })
  return deflated.length <= bytes.length * (1 - SAVING_MIN) ? deflated : undefined
}

export function digestsOf(data: Buffer, blockBytes: number): Buffer {
  const digests: Buffer[] = []
  for (let at = 0; at < data.length; at += blockBytes) {
    const block = data.subarray(at, at + blockBytes)
    digests.push(createHash('sha256').update(block).digest().subarray(0, DIGEST_BYTES))
  }
  return Buffer.concat(digests)
}
