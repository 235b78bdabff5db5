/** Gives a local file this brick's data of a snapshot's file. Blocks that are right stay shared. */

import { createHash, type Hash } from 'node:crypto'
import { Errno, extentsIn, type Gfid } from '@ashlar/core'
import { CHUNK_BYTES as STRIPE_SHARE_BYTES } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { BAD_FILE_KEY } from '../bitrot/format.ts'
import { checksumOf, isUnreadable, must } from '../disk.ts'
import { FileReader } from '../file-reader.ts'
import { PUNCH } from '../mirror/destination.ts'
import { copyRange } from '../mirror/local-copy.ts'
import { CHUNK_BYTES } from '../mirror/object-copy.ts'
import { BLOCK_BYTES } from '../mirror/pending-changes.ts'
import type { Tree } from '../posix/tree.ts'
import { fragmentStateOf, xattrOf } from './freshness.ts'
import { largestInStep } from './in-flight.ts'
import { callHolder, ObjectError, type SnapshotHeal, type Source, TornError } from './sources.ts'

const ZEROS = Buffer.alloc(CHUNK_BYTES)

export interface FileFill {
  readonly heal: SnapshotHeal
  readonly gfid: string
  /** The local file. */
  readonly fd: number
  /** Also hash a file whose sources have no signature. */
  readonly hashes?: boolean
  /** Called for each chunk, with the bytes that it may allocate. Throws to end the heal. */
  readonly step: (bytes: number) => void
}

/** Copies a version of the file from this disk, as a reflink if possible. Returns false if that fails. */
export async function seedFile(
  { heal, fd, step }: FileFill,
  from: Tree,
  gfid: Gfid,
  size: number,
): Promise<boolean> {
  try {
    using reader = FileReader.open(from, gfid, false)
    if (reader === undefined) return false
    await copyRange({ source: reader.fd, target: fd, step }, [0, size])
    must(sys.ftruncate(fd, size), 'set the size of a file')
    // The deletion or recycling of a snapshot can truncate the file meanwhile.
    const after = new sys.Stat()
    must(sys.fstat(reader.fd, after), 'stat a file')
    return after.ctime === reader.stat.ctime && after.ctimeNsec === reader.stat.ctimeNsec
  } catch (error) {
    // The other bricks have the data, and an error of the target occurs again.
    heal.env.log.warning('a local file cannot be shared', { reason: (error as Error).message })
    return false
  }
}

/** Needs sources that have received the same writes. Returns the SHA-256 of signed data. */
export async function fillFile(
  fill: FileFill,
  fresh: readonly Source[],
): Promise<string | undefined> {
  const needed = fill.heal.set.fragments ?? 1
  // A fragment that is computed from a torn stripe would make the stripe pass for consistent.
  const size = lengthOf(fill.heal, fresh[0] as Source)
  const inStep = largestInStep(fresh, size)
  if (inStep.length < needed) throw new TornError()
  return fillFromAny(fill, inStep, size)
}

export function isIntact(source: Source): boolean {
  return xattrOf(source, BAD_FILE_KEY) === undefined
}

/** Turns to other sources when one is unreadable or fails its signature. */
export async function fillFromAny(
  fill: FileFill,
  candidates: readonly Source[],
  size: number,
): Promise<string | undefined> {
  const needed = fill.heal.set.fragments ?? 1
  let sources = candidates
    .filter(isIntact)
    .sort((a, b) => Number(a.signed === undefined) - Number(b.signed === undefined))
  let reason = 'it is damaged on the other bricks'
  while (sources.length >= needed) {
    try {
      return await fillFrom(fill, sources.slice(0, needed), size)
    } catch (error) {
      if (!(error instanceof ObjectError) || error.brick === undefined) throw error
      reason = error.message
      sources = sources.filter(({ brick }) => brick !== error.brick)
    }
  }
  throw new ObjectError(reason)
}

/** The bytes that each brick stores of the file. */
export function lengthOf({ set: { fragments } }: SnapshotHeal, source: Source): number {
  if (fragments === undefined) return source.size
  const stripes = Math.ceil(fragmentStateOf(source).size / (fragments * STRIPE_SHARE_BYTES))
  return stripes * STRIPE_SHARE_BYTES
}

async function fillFrom(
  fill: FileFill,
  sources: readonly Source[],
  size: number,
): Promise<string | undefined> {
  const { heal, gfid, fd, step } = fill
  const { fragments } = heal.set
  const isReplica = fragments === undefined
  // An append extends the fragments before it stores the file's size.
  const odd = sources.find(source =>
    fragmentStateOf(source).dirty[0] === 0 ? source.size !== size : source.size < size,
  )
  if (odd !== undefined)
    throw new ObjectError(`its fragment on ${odd.brick} has the wrong length`, odd.brick)
  const hashes = sources.map(({ signed }) =>
    signed === undefined ? undefined : createHash('sha256'),
  )
  const own = fill.hashes === true || hashes.some(Boolean) ? createHash('sha256') : undefined
  must(sys.ftruncate(fd, size), 'set the size of a file')
  for (let offset = 0; offset < size;) {
    const length = Math.min(CHUNK_BYTES, size - offset)
    step(length)
    const local = await readLocal(fd, offset, length)
    const request = {
      action: 'read',
      gfid,
      offset,
      unless: isReplica && local ? checksumOf(local) : undefined,
    } as const
    const replies = await Promise.all(sources.map(({ brick }) => callHolder(heal, brick, request)))
    const holeEnd = Math.min(size, ...replies.map(({ value }) => value.holeEnd))
    if (holeEnd > offset) {
      punch(fd, offset, holeEnd - offset)
      for (const hash of [own, ...hashes]) if (hash) addZeros(hash, holeEnd - offset)
      offset = holeEnd
      continue
    }
    const chunks = new Map<string, Buffer>()
    for (const [n, { value, data = local }] of replies.entries()) {
      const { brick } = sources[n] as Source
      const chunk = (value.holeEnd > offset ? ZEROS : data)?.subarray(0, length)
      if (chunk?.length !== length) throw new ObjectError(`a read on ${brick} was short`, brick)
      hashes[n]?.update(chunk)
      chunks.set(brick, chunk)
    }
    const wanted = isReplica
      ? ([...chunks.values()][0] as Buffer)
      : heal.recode(heal.set.bricks.map(brick => chunks.get(brick)))
    own?.update(wanted)
    await writeDifferences(fd, offset, local, wanted)
    offset += length
  }
  const rotten = sources.find(({ signed }, n) => hashes[n]?.digest('hex') !== signed)
  if (rotten !== undefined)
    throw new ObjectError(`it does not match its signature on ${rotten.brick}`, rotten.brick)
  return own?.digest('hex')
}

/** Undefined if the range shares a bad sector with its seed. */
async function readLocal(fd: number, offset: number, length: number): Promise<Buffer | undefined> {
  const buffer = Buffer.alloc(length)
  const count = await sys.preadFully(fd, buffer, offset)
  if (isUnreadable(count)) return undefined
  must(count, 'read a file')
  return buffer
}

export async function writeDifferences(
  fd: number,
  offset: number,
  local: Buffer | undefined,
  wanted: Buffer,
): Promise<void> {
  for (let at = 0; at < wanted.length; at += BLOCK_BYTES) {
    const block = wanted.subarray(at, at + BLOCK_BYTES)
    if (local?.subarray(at, at + BLOCK_BYTES).equals(block) === true) continue
    for (const { kind, offset: start, length } of extentsIn(block)) {
      if (kind === 'hole') punch(fd, offset + at + start, length)
      else
        for (let done = start; done < start + length;)
          done += must<number>(
            await sys.pwriteAsync(fd, block.subarray(done, start + length), offset + at + done),
            'write a file',
          )
    }
  }
}

function punch(fd: number, offset: number, length: number): void {
  const next = sys.lseek(fd, offset, sys.SEEK_DATA)
  if (next !== -Errno.ENXIO && next < offset + length)
    must(sys.fallocate(fd, PUNCH, offset, length), 'punch a hole')
}

function addZeros(hash: Hash, length: number): void {
  for (let left = length; left > 0; left -= ZEROS.length) hash.update(ZEROS.subarray(0, left))
}
