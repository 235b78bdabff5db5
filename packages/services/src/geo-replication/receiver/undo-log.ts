/**
 * UndoLog: knows which objects of the secondary are partly written, and what they were before. If the
 * primary is lost during a transfer, `promote` rolls those objects back (`rollback.ts`).
 */

import {
  type Env,
  Errno,
  extentsIn,
  extentsOf,
  forEachConcurrently,
  type Gfid,
  KeyedMutex,
  OpenFlag,
  type Range,
  RangeSet,
  seekerOf,
} from '@ashlar/core'
import { type Attributes, type Piece, PieceKind } from '../protocol.ts'
import { FopError, type Found, GEO_CTX, type GfidVolume } from '../volume.ts'
import type { EntryObserver, Namespace } from './namespace.ts'
import { LoggedTransfer, type Placement, type UndoRecord, UndoSegments } from './undo-segments.ts'

/** The data of one record. */
const SAVED_BYTES_MAX = 256 * 1024
const LOOKUPS_AT_ONCE = 16
const NO_DATA = Buffer.alloc(0)

export interface Unfinished {
  readonly transfer: LoggedTransfer
  /** The file's last complete state. Undefined for a new object. */
  base: Attributes | undefined
  /** The entries of a new object. */
  readonly entries: Placement[]
  /** The ranges whose earlier data is in the log. */
  saved: RangeSet
}

export class UndoLog implements EntryObserver {
  readonly segments: UndoSegments
  readonly #volume: GfidVolume
  readonly #env: Env
  readonly #unfinished = new Map<Gfid, Unfinished>()
  readonly #begins = new KeyedMutex<Gfid>()

  constructor(env: Env, volume: GfidVolume, namespace: Namespace, epoch: string) {
    this.#env = env
    this.#volume = volume
    this.segments = new UndoSegments(volume, namespace, epoch)
  }

  get unfinished(): Unfinished[] {
    return [...this.#unfinished.values()]
  }

  isUnfinished(gfid: Gfid): boolean {
    return this.#unfinished.has(gfid)
  }

  /**
   * Takes over the transfers that earlier connections have left unfinished. `mayDiscard`: a worker
   * will repeat them, so an unreadable log must not keep that worker out.
   */
  async open(mayDiscard: boolean): Promise<void> {
    try {
      await this.segments.load((transfer, record) => this.#replay(transfer, record))
    } catch (error) {
      if (!mayDiscard || !(error instanceof FopError) || error.errno !== Errno.EIO) throw error
      this.#env.log.warning('the undo log is unreadable, and is deleted', { reason: error.message })
      this.#unfinished.clear()
      await this.segments.discard()
    }
    await forEachConcurrently([...this.#unfinished.keys()], LOOKUPS_AT_ONCE, async gfid => {
      const exists = await this.#volume.exists(gfid).catch((error: unknown) => {
        // The worker lists an object that cannot be looked up as a failure, and goes on.
        if (error instanceof FopError) return true
        throw error
      })
      if (!exists) this.finish(gfid)
    })
  }

  async willLink(
    gfid: Gfid,
    isNew: boolean,
    { directory, name, replaced }: Placement,
  ): Promise<void> {
    const known = this.#unfinished.get(gfid)
    if (known === undefined ? !isNew : known.base !== undefined) return
    // A rollback must not bring back an object that was never complete itself.
    const earlier = replaced && this.#unfinished.get(replaced)
    const isHere = (each: Placement): boolean => each.directory === directory && each.name === name
    const wasNew = earlier && earlier.base === undefined
    const entry = {
      directory,
      name,
      replaced: wasNew ? earlier.entries.find(isHere)?.replaced : replaced,
    }
    const unfinished = known ?? this.#track(this.#newTransfer(gfid))
    await this.#logging(unfinished, known === undefined, { entry })
    unfinished.entries.push(entry)
  }

  /** Call before the pieces are written. The calls for the chunks of one transfer may overlap. */
  async willWrite(gfid: Gfid, pieces: readonly Piece[]): Promise<void> {
    const changing = pieces.filter(({ kind }) => kind !== PieceKind.RESERVED)
    if (changing.length === 0) return
    const unfinished = await this.#begins.run(gfid, async () => {
      return this.#unfinished.get(gfid) ?? (await this.#begin(gfid))
    })
    const size = unfinished?.base?.stamp.size ?? 0
    const ranges = new RangeSet()
    for (const { offset, length } of changing) ranges.add(offset, Math.min(offset + length, size))
    const unsaved = ranges.list().flatMap(range => unfinished?.saved.gaps(...range) ?? [])
    if (unfinished === undefined || unsaved.length === 0) return
    using file = await this.#volume.find(gfid)
    if (file === undefined) throw new FopError(Errno.ESTALE, 'the file is missing')
    await this.#save(unfinished, file, unsaved)
    unfinished.saved.addAll(unsaved)
  }

  /**
   * Call before a file that has all its new data is cut to its final size. The tail would be too
   * large to save, so a rollback completes the transfer from here on. `sync` makes the data durable.
   */
  async willShrink(gfid: Gfid, base: Attributes, sync: () => Promise<void>): Promise<void> {
    const unfinished = this.#unfinished.get(gfid)
    if (unfinished?.base === undefined || unfinished.base.stamp.size <= base.stamp.size) return
    await sync()
    unfinished.saved = new RangeSet()
    await this.segments.append(unfinished.transfer, { base })
    unfinished.base = base
  }

  /** The object is complete and synced, or it no longer exists. */
  finish(gfid: Gfid): void {
    const unfinished = this.#unfinished.get(gfid)
    if (unfinished === undefined) return
    this.#unfinished.delete(gfid)
    this.segments.end(unfinished.transfer)
  }

  /** Undefined for an object without data, whose update fails by itself. */
  async #begin(gfid: Gfid): Promise<Unfinished | undefined> {
    using file = await this.#volume.find(gfid)
    if (file?.stat.isRegular !== true) return undefined
    const base = { stamp: file.stat, xattrs: await this.#volume.xattrs(file) }
    const unfinished = Object.assign(this.#track(this.#newTransfer(gfid)), { base })
    await this.#logging(unfinished, true, { base })
    return unfinished
  }

  /** Appends a record. A transfer whose first record fails has not begun. */
  async #logging(
    { transfer }: Unfinished,
    isFirst: boolean,
    facts: Parameters<UndoSegments['append']>[1],
  ): Promise<void> {
    try {
      await this.segments.append(transfer, facts)
    } catch (error) {
      if (isFirst) this.finish(transfer.object)
      throw error
    }
  }

  async #save({ transfer }: Unfinished, file: Found, ranges: readonly Range[]): Promise<void> {
    let [pieces, bytes]: [Piece[], number] = [[], 0]
    const flush = async (): Promise<void> => {
      await Promise.all(pieces.map(piece => this.segments.append(transfer, { piece })))
      ;[pieces, bytes] = [[], 0]
    }
    for await (const piece of this.#piecesOf(file, ranges)) {
      pieces.push(piece)
      bytes += piece.data.length
      if (bytes >= SAVED_BYTES_MAX) await flush()
    }
    await flush()
  }

  /** The present content of the ranges. A piece that punches a hole can span terabytes. */
  async *#piecesOf(file: Found, ranges: readonly Range[]): AsyncGenerator<Piece> {
    const volume = this.#volume
    using fd = volume.graph.anonymousFd(file.inode, OpenFlag.RDONLY)
    const query = { stat: file.stat, maxBytes: SAVED_BYTES_MAX }
    const hole = { kind: PieceKind.HOLE, data: NO_DATA }
    for (const [start, end] of ranges) {
      const extents =
        end - start <= SAVED_BYTES_MAX
          ? [{ kind: 'data', offset: start, length: end - start }]
          : extentsOf({ ...query, files: [seekerOf(volume.top, GEO_CTX, fd)], start, end })
      for await (const { kind, offset, length } of extents) {
        if (kind === 'hole') yield { ...hole, offset, length }
        const data = kind === 'data' ? await volume.read(file, offset, length) : NO_DATA
        for (const part of extentsIn(data)) {
          const range = { offset: offset + part.offset, length: part.length }
          const saved = data.subarray(part.offset, part.offset + part.length)
          yield part.kind === 'hole'
            ? { ...hole, ...range }
            : { kind: PieceKind.DATA, data: saved, ...range }
        }
      }
    }
  }

  #replay(transfer: LoggedTransfer, { begin, base, entry, piece }: UndoRecord): void {
    // The object's earlier transfer has ended, although a crash has lost that.
    if (begin !== undefined) this.finish(transfer.object)
    const unfinished = this.#unfinished.get(transfer.object) ?? this.#track(transfer)
    if (base !== undefined)
      Object.assign(unfinished, { base: detached(base), saved: new RangeSet() })
    if (entry !== undefined) unfinished.entries.push(entry)
    if (piece !== undefined) unfinished.saved.add(piece.offset, piece.offset + piece.length)
  }

  #newTransfer(gfid: Gfid): LoggedTransfer {
    return new LoggedTransfer(this.#env.random.uuid(), gfid)
  }

  #track(transfer: LoggedTransfer): Unfinished {
    const unfinished = { transfer, base: undefined, entries: [], saved: new RangeSet() }
    this.#unfinished.set(transfer.object, unfinished)
    return unfinished
  }
}

/** A decoded value would keep its whole segment in memory. */
function detached({ stamp, xattrs }: Attributes): Attributes {
  return { stamp, xattrs: xattrs.map(({ name, value }) => ({ name, value: Buffer.from(value) })) }
}
