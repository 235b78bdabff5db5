/** Batches: serves the program "Ashlar batch" (core/batches.ts), and checks its callers and limits. */

import {
  BATCH_FILES_MAX,
  type BatchRead,
  type BatchRelease,
  type BatchWrite,
  Errno,
  type Failure,
  failure,
  LIMITS,
  SpecialPid,
} from '@ashlar/core'
import { type AnyProcedure, batchProgram } from '@ashlar/wire'
import type { Brick as Storage } from '../../storage/posix/brick.ts'
import type { BatchRequest } from './request.ts'
import { readBatch, releaseBatch } from './source.ts'
import { BatchWriter } from './writer.ts'

const { READ, WRITE } = batchProgram.procedures
const TOO_LARGE = failure(Errno.E2BIG)
/** The files that were being read when a batch became full belong to it. */
const WRITE_BYTES_MAX = 2 * LIMITS.batchBytes

export class Batches {
  readonly #storage: Storage
  readonly #writer: BatchWriter

  constructor(storage: Storage) {
    this.#storage = storage
    this.#writer = new BatchWriter(storage)
  }

  async run(
    caller: Omit<BatchRequest, 'storage'>,
    row: AnyProcedure,
    args: unknown,
  ): Promise<object | Failure> {
    const { session, ctx } = caller
    // A batch sets any owner and any xattr. An outsider has no special pid, and a squashed root no uid 0.
    const isHealer = ctx.pid === SpecialPid.SELF_HEALD && ctx.uid === 0
    if (!isHealer || session.readOnly || session.rootGfid !== undefined) return failure(Errno.EPERM)
    const request = { ...caller, storage: this.#storage }
    if (row === READ) {
      const read = args as BatchRead
      if (read.names.length > BATCH_FILES_MAX) return TOO_LARGE
      return { ret: 0, errno: 0, files: await readBatch(request, read) }
    }
    if ((args as BatchWrite | BatchRelease).files.length > BATCH_FILES_MAX) return TOO_LARGE
    if (row !== WRITE)
      return { ret: 0, errno: 0, errnos: await releaseBatch(request, args as BatchRelease) }
    const write = args as BatchWrite
    const bytes = write.files.reduce((sum, { content }) => sum + content.length, 0)
    if (bytes > WRITE_BYTES_MAX) return TOO_LARGE
    return { ret: 0, errno: 0, errnos: await this.#writer.write(request, write) }
  }
}
