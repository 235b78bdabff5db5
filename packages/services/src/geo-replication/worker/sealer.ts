/**
 * Sealer: hands the files of a WORM secondary over to its retention. That cannot be undone, so a file
 * must be final on the primary before a round begins, and that round must read the journals to their
 * end. The secondary then has the file's last data and names, however far it had fallen behind.
 */

import { forEachConcurrently, type Gfid, type Iatt } from '@ashlar/core'
import { RETENTION_KEY, WORM_FILE_KEY } from '@ashlar/formats'
import type { Worm } from '../protocol.ts'
import { type Found, GEO_CTX, succeeded } from '../volume.ts'
import { ObjectChange } from './changes.ts'
import type { MirrorDeps, Objects } from './objects.ts'

/** Beyond this the files are forgotten, and a comparison finds them again. */
const UNSEALED_MAX = 1_000_000
const LOOKUPS_AT_ONCE = 16
/** Before another attempt at a file whose hard links are incomplete. */
const RETRY_SECONDS = 60
/** The primary's bricks commit an idle file by their own clocks. */
const SKEW_SECONDS = 3
const WRITE_BITS = 0o222
const OPEN_FD_COUNT = 'glusterfs.open-fd-count'

/** A worker keeps it between connections. */
export class Unsealed {
  /** The second at which each file is examined next. */
  readonly files = new Map<Gfid, number>()
  /** The commit at which `files` was complete. */
  serial: number | undefined
}

export class Sealer {
  /** Undefined unless the secondary has WORM. */
  worm: Worm | undefined
  readonly #deps: Pick<MirrorDeps, 'volume' | 'link' | 'failures'>
  readonly #files: Unsealed['files']

  constructor(deps: Pick<MirrorDeps, 'volume' | 'link' | 'failures'>, { files }: Unsealed) {
    this.#deps = deps
    this.#files = files
  }

  /** The file is unsealed and is being updated. `whole`: not only by a record's ranges. */
  note(gfid: Gfid, whole: boolean): void {
    const known = this.#files.has(gfid)
    if (this.worm === undefined || !(known || whole)) return
    if (known || this.#files.size < UNSEALED_MAX) this.#files.set(gfid, 0)
    else this.#deps.failures.overflowed = true
  }

  /** Call before the journals are polled. `frozen`: the primary is a snapshot, taken at `now`. */
  async findFinal(now: number, frozen: boolean): Promise<Iatt[]> {
    const { volume, failures } = this.#deps
    const final: Iatt[] = []
    const due = [...this.#files].filter(([, at]) => at <= now)
    await forEachConcurrently(due, LOOKUPS_AT_ONCE, ([gfid]) =>
      failures.attempt({ gfid }, async () => {
        using file = await volume.find(gfid)
        if (file === undefined) return void this.#files.delete(gfid)
        const at = await this.#finalAt(file, frozen)
        if (at === undefined) return
        if (at <= now) final.push(file.stat)
        else this.#files.set(gfid, at)
      }),
    )
    return final
  }

  /** Compares each file in full, and seals it unless it has changed since `findFinal`. */
  async seal(final: readonly Iatt[], objects: Objects, now: number): Promise<void> {
    const { volume, link, failures } = this.#deps
    const whole = Object.assign(new ObjectChange(), { whole: true })
    await forEachConcurrently(
      final,
      objects.concurrency,
      async ({ gfid, ctime, ctimeNsec, size }) => {
        if (!failures.has({ gfid })) await objects.sync(gfid, whole)
        if (failures.has({ gfid })) return
        await failures.attempt({ gfid }, async () => {
          using file = await volume.find(gfid)
          const stat = file?.stat
          if (stat?.ctime !== ctime || stat.ctimeNsec !== ctimeNsec || stat.size !== size) return
          if ((await link.call('seal', { gfid, links: stat.nlink })) === 1) this.#files.delete(gfid)
          else this.#files.set(gfid, now + RETRY_SECONDS)
        })
      },
    )
  }

  /** The second from which the file is final. Undefined while a client has it open. */
  async #finalAt(file: Found, frozen: boolean): Promise<number | undefined> {
    const { volume } = this.#deps
    const { wholeVolume, autoCommitSeconds } = this.worm as Worm
    const { stat, loc } = file
    const names = (await volume.xattrs(file)).map(({ name }) => name)
    if (names.includes(RETENTION_KEY)) return 0
    const reply = await volume.top.getxattr(GEO_CTX, { loc, name: OPEN_FD_COUNT })
    if (succeeded(reply, 'count the open descriptors').dict.getNumber(OPEN_FD_COUNT) !== 0)
      return undefined
    const idleAt = stat.ctime + autoCommitSeconds
    // A snapshot does not show whether the file was still open.
    if (frozen || names.includes(WORM_FILE_KEY)) return idleAt + SKEW_SECONDS
    return wholeVolume !== 0 || (stat.mode & WRITE_BITS) === 0 ? 0 : idleAt
  }
}
