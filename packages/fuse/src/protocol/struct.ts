/**
 * C structures as rows of named fields: the decoder, the encoder and the printer of a structure all
 * come from the same rows.
 *
 * The protocol is in host byte order, and the hosts are little-endian.
 */

import { assert, gfidInode, type Iatt, readLatin1 } from '@ashlar/core'
import {
  readI32,
  readI64,
  readU32,
  readU64,
  readUnique,
  write32,
  write64,
  writeUnique,
} from './words.ts'

/** One kind of field: its size and how it is read, written and printed. */
export interface Kind<T> {
  readonly size: number
  read(buffer: Buffer, at: number): T
  write(buffer: Buffer, at: number, value: T): void
  print?(value: T): string
}

export const u16: Kind<number> = {
  size: 2,
  read: (buffer, at) => buffer.readUInt16LE(at),
  write: (buffer, at, value) => void buffer.writeUInt16LE(value, at),
}

export const u32: Kind<number> = { size: 4, read: readU32, write: write32 }
export const i32: Kind<number> = { size: 4, read: readI32, write: write32 }

/** Flags and modes print best in octal or hexadecimal. */
export const hex32: Kind<number> = { ...u32, print: value => `0x${value.toString(16)}` }
export const mode32: Kind<number> = { ...u32, print: value => `0${value.toString(8)}` }

/** An unsigned 64-bit nodeid, handle or size. Exact up to 2^53. */
export const u64: Kind<number> = { size: 8, read: readU64, write: write64 }

export const unique64: Kind<number> = { size: 8, read: readUnique, write: writeUnique }

/** A signed one: times before 1970, offsets. */
export const i64: Kind<number> = { size: 8, read: readI64, write: write64 }

/** All 64 bits: directory cookies and lock ranges. */
export const big64: Kind<bigint> = {
  size: 8,
  read: (buffer, at) => buffer.readBigUInt64LE(at),
  write: (buffer, at, value) => void buffer.writeBigUInt64LE(BigInt.asUintN(64, value), at),
}

/** A lock owner: 8 bytes as they stand, which is how GlusterFS sends them. */
export const owner64: Kind<string> = {
  size: 8,
  read: (buffer, at) => readLatin1(buffer, at, at + 8),
  write: (buffer, at, value) => void buffer.latin1Write(value, at, 8),
  print: value => Buffer.from(value, 'latin1').toString('hex'),
}

/** The block size that GlusterFS shows for every file: its page size. */
const BLOCK_SIZE = 131_072

/** `struct fuse_attr` from an Iatt. The inode number is the tail of the gfid. */
export const attr: Kind<Iatt> = {
  size: 88,
  read() {
    throw new Error('the kernel sends no fuse_attr')
  },
  write(buffer, at, iatt) {
    writeInode(buffer, at, iatt)
    write64(buffer, at + 8, iatt.size)
    write64(buffer, at + 16, iatt.blocks)
    write64(buffer, at + 24, iatt.atime)
    write64(buffer, at + 32, iatt.mtime)
    write64(buffer, at + 40, iatt.ctime)
    write32(buffer, at + 48, iatt.atimeNsec)
    write32(buffer, at + 52, iatt.mtimeNsec)
    write32(buffer, at + 56, iatt.ctimeNsec)
    write32(buffer, at + 60, iatt.mode)
    write32(buffer, at + 64, iatt.nlink)
    write32(buffer, at + 68, iatt.uid)
    write32(buffer, at + 72, iatt.gid)
    // The kernel's encoding of a device number (`new_encode_dev`) is the lower half of makedev's.
    write32(buffer, at + 76, iatt.rdev)
    write32(buffer, at + 80, BLOCK_SIZE)
    write32(buffer, at + 84, 0)
  },
  print: iatt =>
    `ino=${gfidInode(iatt.gfid)} mode=0${iatt.mode.toString(8)} nlink=${iatt.nlink} ` +
    `uid=${iatt.uid} gid=${iatt.gid} size=${iatt.size}`,
}

/** The last 8 bytes of a gfid are the inode number, big-endian. */
export function writeInode(buffer: Buffer, at: number, iatt: Iatt): void {
  if (iatt.ino !== undefined) {
    buffer.writeBigUInt64LE(BigInt.asUintN(64, iatt.ino), at)
    return
  }
  for (let i = 0; i < 8; i++) buffer[at + i] = iatt.gfid.charCodeAt(15 - i)
}

type Fields = Readonly<Record<string, Kind<unknown>>>
type ValueOf<K> = K extends Kind<infer T> ? T : never
/** What a structure decodes to and encodes from. Fields whose name starts with `pad` are left out. */
export type StructValue<F> = {
  [K in keyof F as K extends `pad${string}` ? never : K]: ValueOf<F[K]>
}

/** A structure of fixed size. */
export interface Struct<V> {
  readonly size: number
  decode(buffer: Buffer, at: number): V
  /** Writes all `size` bytes, padding as zeros. */
  encode(buffer: Buffer, at: number, value: V): void
  print(value: V): string
}

interface Row {
  readonly name: string
  readonly at: number
  readonly kind: Kind<unknown>
}

/** Declares a structure. Fields follow each other without gaps: write padding down as `pad…`. */
export function struct<const F extends Fields>(fields: F): Struct<StructValue<F>> {
  const rows: Row[] = []
  const padding: { at: number; size: number }[] = []
  let size = 0
  for (const [name, kind] of Object.entries(fields)) {
    if (name.startsWith('pad')) padding.push({ at: size, size: kind.size })
    else rows.push({ name, at: size, kind: kind as Kind<unknown> })
    size += kind.size
  }
  assert(size % 4 === 0, 'the size of a FUSE structure must be a multiple of 4')
  return {
    size,
    ...straightCode<StructValue<F>>(rows, padding, size),
    print(value) {
      const values = value as Readonly<Record<string, unknown>>
      return rows
        .map(row => `${row.name}=${row.kind.print?.(values[row.name]) ?? String(values[row.name])}`)
        .join(' ')
    },
  }
}

/**
 * Generates a decoder and an encoder with one call site per field, as `wire` does. A generic loop
 * would make every call site megamorphic.
 */
function straightCode<V>(
  rows: readonly Row[],
  padding: readonly { at: number; size: number }[],
  size: number,
): Pick<Struct<V>, 'decode' | 'encode'> {
  for (const { name } of rows) assert(/^[a-z]\w*$/i.test(name), `a field named ${name}`)
  const fits = `assert(at + ${size} <= b.length, 'a structure beyond its buffer');`
  const reads = rows.map(({ name, at }, i) => `${name}: k${i}.read(b, at + ${at})`)
  const writes = rows.map(({ name, at }, i) => `k${i}.write(b, at + ${at}, v.${name});`)
  const zeros = padding.map(
    pad => `for (let i = 0; i < ${pad.size}; i++) b[at + ${pad.at} + i] = 0;`,
  )
  // The names are checked above and come from this package's tables only.
  // oxlint-disable-next-line typescript/no-implied-eval
  const make = new Function(
    'assert',
    ...rows.map((_, i) => `k${i}`),
    `return {
      decode(b, at) { ${fits} return { ${reads.join(', ')} } },
      encode(b, at, v) { ${fits} ${[...zeros, ...writes].join(' ')} },
    }`,
  ) as (...parts: unknown[]) => Pick<Struct<V>, 'decode' | 'encode'>
  return make(assert, ...rows.map(row => row.kind))
}
