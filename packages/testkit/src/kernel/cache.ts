/**
 * InodeCache: the kernel's inodes and dentries, with their timeouts and the bridge's notifications. Facts: Linux
 * fs/fuse/inode.c and dir.c, for a mount with `default_permissions` and FUSE_AUTO_INVAL_DATA.
 */

import { assert, type Clock, Errno, Iatt, ROOT_GFID, S_IFDIR } from '@ashlar/core'
import {
  EXPIRE_ONLY,
  FORGET_IN,
  GETATTR_FH,
  GETATTR_IN,
  INVAL_ENTRY_OUT,
  INVAL_INODE_OUT,
  Notify,
  Opcode,
  PRUNE_OUT,
  ROOT_NODEID,
} from '@ashlar/fuse'
import type { Connection } from './connection.ts'
import { Attributes, type Dentry, type KernelFile, KernelInode } from './inode.ts'
import { attributesOf, type AttributesReply, encode, type EntryReply, longAt } from './messages.ts'
import { type Entry, Process, SystemCall } from './process.ts'

export class InodeCache {
  readonly connection: Connection
  readonly clock: Clock
  readonly root = new KernelInode(
    ROOT_NODEID,
    Object.assign(new Iatt(), { gfid: ROOT_GFID, mode: S_IFDIR }),
  )
  /** Stands for the bridge's threads, and has the waits of their notifications. */
  readonly notifier: SystemCall
  /** Counts the changes of attributes. Read it before a request that returns some. */
  version = 0
  readonly #inodes = new Map([[ROOT_NODEID, this.root]])
  /** The `version` at which an inode was last forgotten. */
  #evicted = 0

  constructor(connection: Connection, clock: Clock) {
    this.connection = connection
    this.clock = clock
    this.notifier = new SystemCall(new Process(0), clock)
    this.root.references = 1
  }

  /** Returns the attributes, from the bridge if one of `needed` is no longer valid. */
  async attributes(
    call: SystemCall,
    inode: KernelInode,
    needed: number,
    file?: KernelFile,
  ): Promise<Iatt> {
    if ((inode.invalid & needed) === 0 && this.clock.monotonic() < inode.validUntil)
      return inode.stat.clone()
    const { version } = this
    const head = encode(GETATTR_IN, file === undefined ? {} : { flags: GETATTR_FH, fh: file.fh })
    const reply = attributesOf(
      await this.connection.request(call, Opcode.GETATTR, inode.nodeid, head),
    )
    await this.update(call, inode, reply, version)
    return reply.stat
  }

  /** The check of permissions, which root always passes. */
  async permit(call: SystemCall, inode: KernelInode): Promise<void> {
    await this.attributes(call, inode, Attributes.MODE)
  }

  /** Takes a reply's attributes unless they have changed since `version`. A new size or mtime drops the pages. */
  async update(
    call: SystemCall,
    inode: KernelInode,
    reply: AttributesReply,
    version: number,
  ): Promise<void> {
    if (inode.version > version || inode.isResizing) return
    const { stat, contentVersion } = inode
    this.setAttributes(inode, reply)
    if (
      stat.isRegular &&
      (stat.size !== reply.stat.size || contentVersion !== inode.contentVersion)
    )
      await call.wait('page', inode.dropPages())
  }

  setAttributes(inode: KernelInode, { stat, attributesMs }: AttributesReply): void {
    assert(
      stat.gfid === inode.stat.gfid && stat.type === inode.stat.type,
      'a node keeps its object',
    )
    inode.stat = stat.clone()
    inode.validUntil = this.clock.monotonic() + attributesMs
    inode.invalid = 0
    inode.version = ++this.version
  }

  /** Invalidates some attributes, and those of every reply that is on its way. */
  changed(inode: KernelInode, attributes: number): void {
    inode.invalid |= attributes
    inode.version = ++this.version
  }

  /** Adds the dentry of a reply. The reply to a change has no `version`, and always counts. */
  async link(
    call: SystemCall,
    entry: Entry,
    reply: EntryReply,
    version = Number.POSITIVE_INFINITY,
  ): Promise<KernelInode> {
    const known = this.#inodes.get(reply.nodeid)
    const inode = call.pin(known ?? new KernelInode(reply.nodeid, reply.stat))
    this.#inodes.set(inode.nodeid, inode)
    inode.nlookup += 1
    await this.update(call, inode, reply, version)
    // The forgotten inode may have been this one, with a later change.
    if (known === undefined && this.#evicted > version) inode.invalid = Attributes.ALL
    // A directory has one name.
    const alias = inode.isDirectory ? [...inode.dentries][0] : undefined
    const present = entry.directory.children.get(entry.name)
    const dentry =
      alias ?? (present?.inode === inode ? present : { ...entry, inode, validUntil: 0 })
    dentry.validUntil = this.clock.monotonic() + reply.entryMs
    this.move(dentry, entry)
    return inode
  }

  move(dentry: Dentry, { directory, name }: Entry): void {
    const replaced = directory.children.get(name)
    if (replaced === dentry) return
    if (replaced !== undefined) this.unlink(replaced)
    if (dentry.inode.dentries.has(dentry)) dentry.directory.children.delete(dentry.name)
    directory.children.set(name, Object.assign(dentry, { directory, name }))
    dentry.inode.dentries.add(dentry)
    if (dentry.inode.isDirectory) dentry.inode.parent = directory
  }

  /** Removes a dentry with all below it. */
  unlink(dentry: Dentry): void {
    const { inode, directory, name } = dentry
    if (!inode.dentries.delete(dentry)) return
    directory.children.delete(name)
    for (const child of inode.children.values()) this.unlink(child)
    this.#evictUnused(inode)
  }

  release(inode: KernelInode): void {
    inode.references -= 1
    this.#evictUnused(inode)
  }

  forget(nodeid: number, nlookup: number): void {
    this.connection.post(Opcode.FORGET, nodeid, encode(FORGET_IN, { nlookup }))
  }

  /** Frees what is not in use, as a shortage of memory does. */
  shrink(): void {
    for (const inode of [...this.#inodes.values()].reverse()) {
      for (const [index, { locked }] of inode.pages)
        if (locked === undefined) inode.pages.delete(index)
      this.#prune(inode)
    }
  }

  /** Returns 0 or −errno, and a promise of that if the notification takes a lock. */
  notified(code: number, body: Buffer): number | Promise<number> {
    if (code === Notify.INVAL_ENTRY) return this.#invalidateEntry(body)
    if (code === Notify.PRUNE) {
      for (let at = PRUNE_OUT.size; at < body.length; at += 8)
        this.#prune(this.#inodes.get(longAt(body, at)))
      return 0
    }
    assert(code === Notify.INVAL_INODE, `the model lacks the notification ${code}`)
    const { nodeid, offset } = INVAL_INODE_OUT.decode(body, 0)
    const inode = this.#inodes.get(nodeid)
    if (inode === undefined) return -Errno.ENOENT
    this.changed(inode, Attributes.ALL)
    return offset < 0 ? 0 : this.notifier.wait('page', inode.dropPages()).then(() => 0)
  }

  /** A STORE whose byte the kernel cannot read. */
  async raiseSize(nodeid: number, size: number): Promise<number> {
    const inode = this.#inodes.get(nodeid)
    if (inode === undefined) return -Errno.ENOENT
    if (size > inode.stat.size) {
      inode.stat.size = size
      this.changed(inode, Attributes.SIZE)
    }
    await this.notifier.wait(
      'page',
      Promise.resolve(inode.pages.get(Math.max(...inode.pages.keys()))?.locked),
    )
    return 0
  }

  async #invalidateEntry(body: Buffer): Promise<number> {
    const { parent, flags } = INVAL_ENTRY_OUT.decode(body, 0)
    const directory = this.#inodes.get(parent)
    if (directory === undefined) return -Errno.ENOENT
    using _ = await this.notifier.lock(directory)
    const dentry = directory.children.get(
      body.toString('utf8', INVAL_ENTRY_OUT.size, body.length - 1),
    )
    if (dentry === undefined) return -Errno.ENOENT
    directory.entriesChanged()
    dentry.validUntil = 0
    if ((flags & EXPIRE_ONLY) === 0) this.unlink(dentry)
    return 0
  }

  #prune(inode: KernelInode | undefined): void {
    if (inode?.references === 0 && inode.children.size === 0)
      for (const dentry of inode.dentries) this.unlink(dentry)
  }

  #evictUnused(inode: KernelInode): void {
    if (inode.references > 0 || inode.dentries.size > 0) return
    for (const child of inode.children.values()) this.unlink(child)
    this.#inodes.delete(inode.nodeid)
    if (inode.stat.nlink > 0) this.#evicted = ++this.version
    this.forget(inode.nodeid, inode.nlookup)
  }
}
