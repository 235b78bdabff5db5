/**
 * The xattrs of bitrot detection. A signature is valid only while it has the file's version.
 * Facts: xlators/features/bit-rot/src/stub/bit-rot-object-version.h. GlusterFS stores versions in
 * the host's byte order, which is little-endian wherever Ashlar runs.
 */

import { SIGNATURE_KEY } from '@ashlar/formats'
import { isReadError, type Subject, type XattrSpace } from '../posix/xattr-space.ts'

/** The version (8 bytes), then a time in seconds and microseconds (4 bytes each, big-endian). */
export const VERSION_KEY = 'trusted.bit-rot.version'
/** The type (1 byte), the signed version (8 bytes), and the SHA-256. */
export { SIGNATURE_KEY }
export { BAD_FILE_KEY } from '@ashlar/formats'
export const BAD_FILE_VALUE: Buffer = Buffer.from('1\0')

const VERSION_BYTES = 16
const SIGNATURE_BYTES = 41
const TYPE_SHA256 = 1
export const FIRST_VERSION = 2n

export interface Signing {
  readonly version: bigint
  /** The time in the version, in hex. It identifies the custody under which the file was signed. */
  readonly stamp: string
  /** In hex. Undefined without a valid signature. */
  readonly signed: string | undefined
  /** −errno if the disk cannot tell whether the file is signed, or 0. */
  readonly error: number
}

export function readSigning(xattrs: XattrSpace, file: Subject): Signing {
  const stored = xattrs.get(file, VERSION_KEY)
  if (typeof stored === 'number' || stored.length !== VERSION_BYTES)
    return { version: FIRST_VERSION, stamp: '', signed: undefined, error: errorOf(stored) }
  const version = stored.readBigUInt64LE(0)
  const signature = xattrs.get(file, SIGNATURE_KEY)
  const valid =
    typeof signature !== 'number' &&
    signature.length === SIGNATURE_BYTES &&
    signature[0] === TYPE_SHA256 &&
    signature.readBigUInt64LE(1) === version
  const signed = valid ? signature.toString('hex', 9) : undefined
  return { version, stamp: stored.toString('hex', 8), signed, error: errorOf(signature) }
}

function errorOf(value: Buffer | number): number {
  return isReadError(value) ? value : 0
}

export function encodeVersion(version: bigint, stamp: string): Buffer {
  const bytes = Buffer.alloc(VERSION_BYTES)
  bytes.writeBigUInt64LE(BigInt.asUintN(64, version), 0)
  bytes.write(stamp, 8, 'hex')
  return bytes
}

export function encodeSignature(version: bigint, hash: string): Buffer {
  const bytes = Buffer.alloc(SIGNATURE_BYTES, TYPE_SHA256)
  bytes.writeBigUInt64LE(version, 1)
  bytes.write(hash, 9, 'hex')
  return bytes
}

export function stampAt({ sec, nsec }: { sec: number; nsec: number }): string {
  const bytes = Buffer.alloc(8)
  bytes.writeUInt32BE(sec >>> 0, 0)
  bytes.writeUInt32BE(Math.floor(nsec / 1000), 4)
  return bytes.toString('hex')
}
