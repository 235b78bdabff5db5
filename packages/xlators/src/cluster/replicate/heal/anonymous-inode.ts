/**
 * The anonymous inode directory, `/.glusterfs-anonymous-inode-<volume id>/<gfid>`. An entry heal
 * parks an inode there that it removes from one place and will need in another, such as a renamed
 * directory. It is hidden from users.
 * Source: xlators/cluster/afr/src/afr.c (`anon_inode_name`), afr-self-heal-common.c.
 */

import {
  ANONYMOUS_INODE_PREFIX,
  type Ctx,
  Dict,
  entryLoc,
  Errno,
  type Failure,
  type Gfid,
  gfidFromBytes,
  gfidText,
  gfidToBytes,
  type Inode,
  inodeLoc,
  isGone,
  parseGfid,
  S_IFDIR,
  type Subvolume,
} from '@ashlar/core'
import type { ReplicaSet } from '../replica-set.ts'

const MODE = 0o755

/** The directory's name and gfid; undefined if the volume does not use it. */
export function anonymousDirectoryOf(
  set: ReplicaSet,
): { readonly name: string; readonly gfid: Gfid } | undefined {
  const id = parseGfid(set.options['volume-id'] ?? '')
  if (!set.options['use-anonymous-inode'] || id === undefined) return undefined
  const bytes = gfidToBytes(id)
  // The volume id with one bit flipped: the same on all bricks, and distinct from the volume id.
  bytes[0] = (bytes[0] as number) ^ 1
  return { name: `${ANONYMOUS_INODE_PREFIX}-${gfidText(id)}`, gfid: gfidFromBytes(bytes) }
}

export class AnonymousInodeDirectory {
  readonly #set: ReplicaSet
  readonly #ctx: Ctx
  readonly #name: string
  readonly #directory: Inode
  readonly #discarded: { readonly child: Subvolume; readonly name: string }[] = []

  private constructor(set: ReplicaSet, ctx: Ctx, at: { name: string; gfid: Gfid }) {
    const { inodes } = set.self
    this.#set = set
    this.#ctx = ctx
    this.#name = at.name
    this.#directory = inodes.ref(inodes.link(inodes.create(), { gfid: at.gfid, type: S_IFDIR }))
  }

  static of(set: ReplicaSet, ctx: Ctx): AnonymousInodeDirectory | undefined {
    const at = anonymousDirectoryOf(set)
    return at === undefined ? undefined : new AnonymousInodeDirectory(set, ctx, at)
  }

  get directory(): Inode {
    return this.#directory
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // If an unlink fails, `cleanAnonymousInodes` deletes the file later.
    await Promise.all(this.#discarded.map(({ child, name }) => this.remove(child, name)))
    this.#set.self.inodes.unref(this.#directory)
  }

  /** Undefined if the brick fails the lookup. */
  async has(child: Subvolume, gfid: Gfid): Promise<boolean | undefined> {
    const loc = entryLoc(this.#directory, gfidText(gfid), this.#set.self.inodes.create())
    const reply = await child.lookup(this.#ctx, { loc })
    return reply.ok || isGone(reply) ? reply.ok : undefined
  }

  /** Returns true if the entry has been unlinked. */
  async remove(child: Subvolume, name: string): Promise<boolean> {
    const loc = entryLoc(this.#directory, name, this.#set.self.inodes.create())
    return (await child.unlink(this.#ctx, { loc, xflags: 0 })).ok
  }

  /** Moves an entry into the anonymous directory. */
  async put(
    child: Subvolume,
    parent: Inode,
    name: string,
    gfid: Gfid,
  ): Promise<Failure | undefined> {
    return this.#withDirectory(child, () =>
      this.#move(child, [parent, name], [this.#directory, gfidText(gfid)]),
    )
  }

  /**
   * Moves a file's entry here, to be unlinked at disposal, after the locks have been released. This
   * avoids a deadlock: a GlusterFS brick blocks an unlink while a client has locked the file
   * (`pl_unlink`, features/locks), and that client may be waiting for the heal's locks.
   */
  async discard(child: Subvolume, parent: Inode, name: string): Promise<Failure | undefined> {
    const parked = gfidText(this.#set.env.random.uuid())
    const failed = await this.#withDirectory(child, () =>
      this.#move(child, [parent, name], [this.#directory, parked]),
    )
    if (failed === undefined) this.#discarded.push({ child, name: parked })
    return failed
  }

  /** Adds a hard link here, so that the file survives the removal of all its other links. */
  async keep(child: Subvolume, inode: Inode): Promise<Failure | undefined> {
    return this.#withDirectory(child, async () => {
      const newloc = entryLoc(this.#directory, gfidText(inode.gfid), inode)
      const reply = await child.link(this.#ctx, { oldloc: inodeLoc(inode), newloc })
      return reply.ok || reply.errno === Errno.EEXIST ? undefined : reply
    })
  }

  /** Runs `action`; if the directory is missing, creates it and retries. */
  async #withDirectory(
    child: Subvolume,
    action: () => Promise<Failure | undefined>,
  ): Promise<Failure | undefined> {
    const first = await action()
    if (first === undefined || (first.errno !== Errno.ESTALE && first.errno !== Errno.ENOENT))
      return first
    return (await this.#createInode(child)) ?? action()
  }

  /** Moves a parked inode to its new name. Returns true if it was there. */
  async take(child: Subvolume, gfid: Gfid, parent: Inode, name: string): Promise<boolean> {
    const moved = await this.#move(child, [this.#directory, gfidText(gfid)], [parent, name])
    return moved === undefined
  }

  async #createInode(child: Subvolume): Promise<Failure | undefined> {
    const { inodes } = this.#set.self
    const loc = entryLoc(inodes.root, this.#name, inodes.create())
    const xdata = new Dict().setGfid('gfid-req', this.#directory.gfid)
    const make = async (): Promise<Failure | undefined> => {
      const reply = await child.mkdir(this.#ctx, { loc, mode: MODE, umask: 0, xdata })
      return reply.ok ? undefined : reply
    }
    const failed = await make()
    if (failed?.errno !== Errno.EEXIST) return failed
    // After a power failure, only a lookup by name restores its handle, or removes it if it has no gfid.
    const found = await child.lookup(this.#ctx, { loc, xdata })
    if (found.ok) return undefined
    return found.errno === Errno.ENOENT ? make() : found
  }

  async #move(
    child: Subvolume,
    from: readonly [Inode, string],
    to: readonly [Inode, string],
  ): Promise<Failure | undefined> {
    const { inodes } = this.#set.self
    const reply = await child.rename(this.#ctx, {
      oldloc: entryLoc(from[0], from[1], inodes.create()),
      newloc: entryLoc(to[0], to[1], inodes.create()),
    })
    return reply.ok ? undefined : reply
  }
}
