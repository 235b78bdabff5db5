/**
 * Batches: many small files of one directory in one request, with a result for each. A brick that
 * offers them runs each file through all its translators. docs/protocol-extensions.md has the rules.
 *
 * Self-heal is the only caller. It locks the directory, reads the files on the good bricks, writes
 * them to the brick that lacks them, and releases them.
 */

import type { Dict } from '../base/dict.ts'
import type { Ctx, Failure } from './fops.ts'
import type { Gfid } from '../base/gfid.ts'
import type { Iatt } from '../base/iatt.ts'

export const BATCH_FILES_MAX = 256
/** Of a file's content, and of its xattrs. */
export const BATCH_FILE_BYTES_MAX = 256 * 1024

/** A regular file with one link. `stat` has its gfid, owner, mode and times. */
export interface WholeFile {
  readonly stat: Iatt
  readonly xattrs: Dict | undefined
  readonly content: Buffer
}

export interface BatchRead {
  readonly directory: Gfid
  readonly names: readonly string[]
  /** Each file that is returned stays locked in this domain, for `ctx.lkOwner`. */
  readonly domain: string
  /** Larger files are left out. */
  readonly sizeMax: number
  /** If false, every `content` is empty. */
  readonly withContent: boolean
  /** The xdata of each lookup. The reply's becomes the file's `xattrs`. */
  readonly xdata: Dict | undefined
}

export interface BatchWrite {
  readonly directory: Gfid
  readonly files: readonly (WholeFile & { readonly name: string })[]
}

export interface BatchRelease {
  readonly domain: string
  /** How `counters` are added (`Xattrop`). */
  readonly op: number
  /** The brick syncs a file that has `counters`, and adds them before it unlocks the file. */
  readonly files: readonly { readonly gfid: Gfid; readonly counters: Dict | undefined }[]
}

/** An errno for each file, or 0. */
export type BatchResults = { readonly ok: true; readonly errnos: readonly number[] } | Failure

/** Implemented by protocol/client. */
export interface BatchLink {
  /** The connected brick offers batches. */
  isOffered(): boolean
  /**
   * Returns a file for each of the first names: undefined if it is missing, locked, too large,
   * unreadable or no regular file with one link. The brick stops at its limits of size and time.
   */
  read(
    ctx: Ctx,
    request: BatchRead,
  ): Promise<{ readonly ok: true; readonly files: readonly (WholeFile | undefined)[] } | Failure>
  /**
   * Creates the files, or fails one with EEXIST if the brick has its name or its gfid. The last files
   * fail with EAGAIN if time runs out. A file that succeeds is on the disk. Any other is whole or
   * absent, also after a power failure. The caller must hold the directory's lock on this brick.
   */
  write(ctx: Ctx, request: BatchWrite): Promise<BatchResults>
  release(ctx: Ctx, request: BatchRelease): Promise<BatchResults>
}
