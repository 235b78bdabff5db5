/**
 * Tally: counts what self-heal has stored on a brick that has joined its set empty. The count only
 * shows progress, so it is saved without a sync, and a crash can set it back. It is overwritten in
 * place: after a rename, a power failure could leave the file empty.
 */

import { type Ctx, type FopArgs, type Fops, type Reply, type Xlator } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import * as z from 'zod/mini'
import type { Brick } from '../posix/brick.ts'
import { writeDurably } from '../posix/custody.ts'
import { StateFile } from '../state-file.ts'

const tallySchema = z.object({ id: z.string(), files: z.number(), bytes: z.number() })
/** `id` is that of the job. `files` includes directories and links. */
export type RefillTally = z.infer<typeof tallySchema>

export const TALLY_FILE = new StateFile('.glusterfs/refill.json', tallySchema)
const SAVE_MS = 5000
/** Padded to a fixed size within one sector, so that an overwrite is atomic. */
const FILE_BYTES = 256

/** Call before the empty brick first starts. Throws. */
export function beginRefill(root: string, id: string): void {
  writeDurably(TALLY_FILE.path(root), print({ id, files: 0, bytes: 0 }))
}

function print(tally: RefillTally): string {
  return TALLY_FILE.print(tally).padEnd(FILE_BYTES)
}

export class Tally {
  readonly #brick: Brick
  #tally: RefillTally | undefined
  #savedAt = Number.NEGATIVE_INFINITY

  constructor(brick: Brick) {
    this.#brick = brick
    this.#tally = TALLY_FILE.readIfUsable(brick.root, brick.self.env.log)
  }

  /** The fops of `storage` that count. There are none without a refill. */
  counting(storage: Xlator): Xlator {
    const tally = this.#tally
    if (tally === undefined) return {}
    const below = storage as Fops
    const count = <R extends Reply<'mknod'> | Reply<'writev'>>(
      ctx: Ctx,
      call: Promise<R>,
      files: number,
      bytes = 0,
    ): Promise<R> =>
      ctx.priority !== 'heal'
        ? call
        : call.then(reply => {
            if (reply.ok)
              Object.assign(tally, { files: tally.files + files, bytes: tally.bytes + bytes })
            return reply
          })
    return {
      mknod: (ctx, args: FopArgs['mknod']) =>
        count(ctx, below.mknod(ctx, args), 1, args.whole?.content.length),
      mkdir: (ctx, args) => count(ctx, below.mkdir(ctx, args), 1),
      symlink: (ctx, args) => count(ctx, below.symlink(ctx, args), 1),
      writev: (ctx, args) => count(ctx, below.writev(ctx, args), 0, args.data.length),
    }
  }

  /** Null without a refill. */
  read(): RefillTally | null {
    const now = this.#brick.self.env.clock.monotonic()
    if (now - this.#savedAt >= SAVE_MS && this.#brick.disk.writable() === undefined) {
      this.#savedAt = now
      this.save()
    }
    return this.#tally ?? null
  }

  save(): void {
    const { root, self } = this.#brick
    try {
      if (this.#tally !== undefined)
        sys.writeFileSync(TALLY_FILE.path(root), print(this.#tally), { flag: 'r+' })
    } catch (error) {
      const reason = (error as Error).message
      self.env.log.warning('the progress of the refill cannot be saved', { reason })
    }
  }

  /** Throws. */
  end(): void {
    if (this.#tally !== undefined) sys.rmSync(TALLY_FILE.path(this.#brick.root), { force: true })
    this.#tally = undefined
  }
}
