/**
 * Removals: deletes the blocks of removed files in the background. A marker in `/.shard/.remove_me`
 * is created before the last link is removed, so any client's sweep can finish the work.
 */

import {
  Backoff,
  type Ctx,
  Dict,
  EntrylkCommand,
  EntrylkType,
  entryLoc,
  Errno,
  type Failure,
  type Gfid,
  gfidText,
  type Inode,
  inodeLoc,
  internalFop,
  isGone,
  listDirectory,
  type Loc,
  LockHandle,
  type LookupReply,
  onBug,
  parseGfid,
  ROOT_CTX,
  S_IFREG,
  type Timer,
  unguarded,
  UNLINKED_LOOKUP,
} from '@ashlar/core'
import {
  blockCount,
  decodeShardXattrs,
  SHARD_MARKER_DIRECTORY,
  SHARD_MARKER_DIRECTORY_GFID,
  type ShardXattrs,
  withShardXattrs,
} from '@ashlar/formats'
import { syncBricks } from '../../barriers.ts'
import type { Blocks } from './blocks.ts'
import { hold, isFailure } from './calls.ts'
import { InternalDirectory } from './directory.ts'
import type { Self } from './options.ts'
import { requestingXattrs } from './sharded-file.ts'
import { newLockOwner } from './tenure.ts'

/** A sweep that has to leave a marker is repeated after this time, doubled up to the maximum. */
const RETRY_MS = 250
const RETRY_MS_MAX = 60_000
const SWEEP_MS = 600_000

export class Removals {
  readonly #self: Self
  readonly #blocks: Blocks
  readonly #directory: InternalDirectory
  #timer: Timer | undefined
  readonly #backoff = new Backoff(RETRY_MS, RETRY_MS_MAX)
  #sweeping = false
  #again = false
  #stopped = false

  constructor(self: Self, blocks: Blocks) {
    this.#self = self
    this.#blocks = blocks
    this.#directory = new InternalDirectory(
      self,
      SHARD_MARKER_DIRECTORY,
      SHARD_MARKER_DIRECTORY_GFID,
      blocks.directory,
    )
  }

  /** Creates the marker of a file, or raises the size that it records. */
  mark(caller: Ctx, base: Gfid, xattrs: ShardXattrs): Promise<Failure | undefined> {
    return this.#directory.repairing(unguarded(caller), () => this.#mark(caller, base, xattrs))
  }

  async #mark(caller: Ctx, base: Gfid, xattrs: ShardXattrs): Promise<Failure | undefined> {
    const { child, env } = this.#self
    const directory = await this.#directory.obtain(unguarded(caller))
    if (isFailure(directory)) return directory
    return this.#withName(caller, directory, base, EntrylkCommand.LOCK, async ctx => {
      const xdata = withShardXattrs(internalFop(), xattrs).setGfid('gfid-req', env.random.uuid())
      const loc = this.#markerLoc(directory, base)
      const reply = await child.mknod(ctx, { loc, mode: S_IFREG, rdev: 0, umask: 0, xdata })
      if (reply.ok || reply.errno !== Errno.EEXIST) return reply.ok ? undefined : reply
      return this.#withMarker(ctx, directory, base, async (marker, found) => {
        if ((decodeShardXattrs(found.xdata)?.size ?? 0) >= xattrs.size) return undefined
        const dict = withShardXattrs(new Dict(), xattrs)
        const set = await child.setxattr(ctx, { loc: marker, dict, flags: 0, xdata: internalFop() })
        return set.ok ? undefined : set
      })
    })
  }

  /** Starts a sweep, or another one after the one that is running. */
  wake(): void {
    this.#backoff.reset()
    this.#run()
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }

  #run(): void {
    this.#again = this.#sweeping
    if (this.#sweeping || this.#stopped) return
    const { env } = this.#self
    this.#timer?.cancel()
    this.#sweeping = true
    this.#sweep(ROOT_CTX)
      .then(complete => {
        this.#sweeping = false
        if (this.#again || this.#stopped) return this.#run()
        this.#timer = env.clock.after(complete ? SWEEP_MS : this.#backoff.next(), () => this.#run())
      })
      .catch(onBug(env, 'deleting the blocks of removed files'))
  }

  /** Returns true if no marker is left. */
  async #sweep(ctx: Ctx): Promise<boolean> {
    const self = this.#self
    const directory = await this.#directory.find(ctx)
    if (directory === undefined || isFailure(directory)) return directory === undefined
    let complete = true
    const loc = inodeLoc(directory)
    for await (const page of listDirectory({ self, child: self.child, ctx, loc })) {
      if (isFailure(page)) return false
      const removed: Gfid[] = []
      for (const base of page.flatMap(({ name }) => parseGfid(name) ?? [])) {
        if (this.#stopped) return false
        if (await this.#isDeleted(ctx, base)) removed.push(base)
        else complete = false
      }
      // A power failure can bring a file back until its removal is synced, so it is then looked up again.
      if (removed.length > 0 && (await syncBricks(self, ctx, self.child)) !== undefined)
        return false
      for (const base of removed) {
        if (this.#stopped) return false
        const deleted =
          (await this.#isDeleted(ctx, base)) && (await this.#delete(ctx, directory, base))
        complete &&= deleted
      }
    }
    return complete
  }

  /** False while the file has a link or is open, or if a subvolume that may have it is down. */
  async #isDeleted(ctx: Ctx, gfid: Gfid): Promise<boolean> {
    const { child, inodes } = this.#self
    const inode = hold(inodes, inodes.create(), { gfid, type: S_IFREG })
    const xdata = new Dict().setUint(UNLINKED_LOOKUP, 1)
    const reply =
      inode.fdCount > 0 ? undefined : await child.lookup(ctx, { loc: inodeLoc(inode), xdata })
    inodes.unref(inode)
    return reply?.ok === false && isGone(reply)
  }

  async #delete(ctx: Ctx, directory: Inode, base: Gfid): Promise<boolean> {
    const failed = await this.#withName(ctx, directory, base, EntrylkCommand.LOCK_NB, guarded =>
      this.#withMarker(ctx, directory, base, async (loc, found) => {
        const xattrs = decodeShardXattrs(found.xdata)
        const to = xattrs ? blockCount(xattrs.size, xattrs.blockSize) : Number.POSITIVE_INFINITY
        const left = await this.#blocks.remove(ctx, { base, from: 1, to })
        const reply = left ?? (await this.#self.child.unlink(guarded, { loc, xflags: 0 }))
        return reply.ok ? undefined : reply
      }),
    )
    if (failed === undefined || failed.errno === Errno.ENOENT) return true
    // Another client's sweep holds the lock, or this client may not write.
    if (failed.errno !== Errno.EAGAIN && failed.errno !== Errno.EROFS)
      this.#self.env.log.warning("a deleted file's blocks stay", {
        gfid: gfidText(base),
        errno: failed.errno,
      })
    return false
  }

  async #withMarker(
    ctx: Ctx,
    directory: Inode,
    base: Gfid,
    work: (marker: Loc, found: LookupReply) => Promise<Failure | undefined>,
  ): Promise<Failure | undefined> {
    const { child, inodes } = this.#self
    const loc = this.#markerLoc(directory, base)
    const found = await child.lookup(ctx, { loc, xdata: requestingXattrs(undefined) })
    if (!found.ok) return found
    const inode = hold(inodes, loc.inode, found.stat)
    const failed = await work({ ...loc, gfid: inode.gfid, inode }, found)
    inodes.unref(inode)
    return failed
  }

  /** Runs `work` under the entrylk of a marker. */
  async #withName(
    ctx: Ctx,
    directory: Inode,
    base: Gfid,
    command: number,
    work: (guarded: Ctx) => Promise<Failure | undefined>,
  ): Promise<Failure | undefined> {
    const { child, name: domain } = this.#self
    const handle = new LockHandle('volume', newLockOwner(this.#self, ctx))
    const { owner } = handle
    const lock = { loc: inodeLoc(directory), domain, name: gfidText(base), type: EntrylkType.WRLCK }
    const locked = await child.entrylk(owner, { command, ...lock })
    if (!locked.ok) return locked
    const failed = await work(handle.guard(ctx))
    await child.entrylk(owner, { command: EntrylkCommand.UNLOCK, ...lock })
    return failed
  }

  #markerLoc(directory: Inode, base: Gfid): Loc {
    return entryLoc(directory, gfidText(base), this.#self.inodes.create())
  }
}
