/**
 * Names: resolves paths, and changes directories. Facts: Linux fs/namei.c and fs/fuse/dir.c. A directory's lock is
 * shared during the first lookup of a name, and exclusive during a change. No path follows a symbolic link.
 */

import { Errno, Iatt } from '@ashlar/core'
import { LINK_IN, MKDIR_IN, Opcode, RENAME_IN } from '@ashlar/fuse'
import type { InodeCache } from './cache.ts'
import { Attributes, type Dentry, FairLock, type KernelInode } from './inode.ts'
import { encode, entryOf, type EntryReply, nameOf } from './messages.ts'
import { type Entry, errnoOf, fail, type Step, type SystemCall } from './process.ts'

export const UMASK = 0o022

/** `walk` takes the directory's lock if it needs it. The others have it, and `target` trusts no dentry. */
type Purpose = 'walk' | 'change' | 'target'

export class Names {
  readonly #cache: InodeCache
  /** Serializes the renames between two directories. */
  readonly #renames = new FairLock()

  constructor(cache: InodeCache) {
    this.#cache = cache
  }

  async resolve(call: SystemCall, path: string): Promise<KernelInode> {
    if (/^\/*$/.test(path)) return this.#cache.root
    return (await this.lookUp(call, await this.parentOf(call, path), 'walk')) ?? fail(Errno.ENOENT)
  }

  async parentOf(call: SystemCall, path: string): Promise<Entry> {
    const names = path.split('/').filter(Boolean)
    const directory = await this.resolve(call, names.slice(0, -1).join('/'))
    if (!directory.isDirectory) fail(Errno.ENOTDIR)
    await call.step({ fop: 'access', on: directory }, () => this.#cache.permit(call, directory))
    return { directory, name: names.at(-1) ?? fail(Errno.EBUSY) }
  }

  /** Undefined if the name is free. */
  async lookUp(call: SystemCall, entry: Entry, purpose: Purpose): Promise<KernelInode | undefined> {
    try {
      const found = await call.step({ fop: 'lookup', on: entry }, async () => {
        const cached = await this.#revalidate(call, entry, purpose)
        return identityOf(cached ?? (await this.#lookUpFirst(call, entry, purpose)))
      })
      return found.inode
    } catch (error) {
      if (errnoOf(error) !== Errno.ENOENT) throw error
      return undefined
    }
  }

  mkdir(call: SystemCall, path: string, mode: number): Promise<void> {
    return this.#create(
      call,
      path,
      on => ({ fop: 'mkdir', on, args: { mode: mode & ~UMASK } }),
      entry =>
        this.#add(
          call,
          entry,
          Opcode.MKDIR,
          encode(MKDIR_IN, { mode, umask: UMASK }),
          nameOf(entry.name),
        ),
    )
  }

  symlink(call: SystemCall, target: string, path: string): Promise<void> {
    return this.#create(
      call,
      path,
      on => ({ fop: 'symlink', on, args: { target } }),
      entry => this.#add(call, entry, Opcode.SYMLINK, nameOf(entry.name), nameOf(target)),
    )
  }

  async link(call: SystemCall, oldPath: string, path: string): Promise<void> {
    const inode = await this.resolve(call, oldPath)
    await this.#create(
      call,
      path,
      to => ({ fop: 'link', on: inode, to }),
      async entry => {
        using _ = await call.lock(inode)
        if (inode.stat.nlink === 0) fail(Errno.ENOENT)
        return await this.#add(
          call,
          entry,
          Opcode.LINK,
          encode(LINK_IN, { oldnodeid: inode.nodeid }),
          nameOf(entry.name),
        )
      },
    )
  }

  async remove(call: SystemCall, fop: 'unlink' | 'rmdir', path: string): Promise<void> {
    const entry = await this.parentOf(call, path)
    const { directory, name } = entry
    using _ = await call.lock(directory)
    const inode = (await this.lookUp(call, entry, 'change')) ?? fail(Errno.ENOENT)
    if (inode.isDirectory !== (fop === 'rmdir'))
      fail(inode.isDirectory ? Errno.EISDIR : Errno.ENOTDIR)
    using _victim = await call.lock(inode)
    await call.step({ fop, on: { ...entry, inode } }, async () => {
      await this.#change(
        call,
        [entry],
        fop === 'rmdir' ? Opcode.RMDIR : Opcode.UNLINK,
        nameOf(name),
      )
      this.#removed(entry, inode)
    })
  }

  async rename(call: SystemCall, oldPath: string, newPath: string): Promise<void> {
    const [from, to] = [await this.parentOf(call, oldPath), await this.parentOf(call, newPath)]
    const isAcross = from.directory !== to.directory
    using _renames = isAcross
      ? await call.wait('directory', this.#renames.take('exclusive'))
      : undefined
    const [first, second] = isAbove(to.directory, from.directory) ? [to, from] : [from, to]
    using _first = await call.lock(first.directory)
    using _second = isAcross ? await call.lock(second.directory) : undefined
    const inode = (await this.lookUp(call, from, 'change')) ?? fail(Errno.ENOENT)
    const dentry = from.directory.children.get(from.name)
    const victim = await this.lookUp(call, to, 'target')
    if (victim === inode) return
    const [one, other] = [isAcross || !inode.isDirectory ? inode : [], victim ?? []]
      .flat()
      .sort((a, b) => a.nodeid - b.nodeid)
    using _one = one && (await call.lock(one))
    using _other = other && (await call.lock(other))
    await call.step(
      { fop: 'rename', on: { ...from, inode }, to: { ...to, inode: victim } },
      async () => {
        const head = encode(RENAME_IN, { newdir: to.directory.nodeid })
        await this.#change(
          call,
          [from, to],
          Opcode.RENAME,
          head,
          nameOf(from.name),
          nameOf(to.name),
        )
        inode.invalid |= Attributes.CTIME
        if (victim !== undefined) this.#removed(to, victim)
        if (dentry !== undefined) this.#cache.move(dentry, to)
      },
    )
  }

  async #create(
    call: SystemCall,
    path: string,
    stepOf: (entry: Entry) => Step,
    add: (entry: Entry) => Promise<KernelInode>,
  ): Promise<void> {
    const entry = await this.parentOf(call, path)
    using _ = await call.lock(entry.directory)
    if ((await this.lookUp(call, entry, 'target')) !== undefined) fail(Errno.EEXIST)
    await call.step(stepOf(entry), async () => identityOf(await add(entry)))
  }

  async #add(
    call: SystemCall,
    entry: Entry,
    opcode: number,
    ...parts: Buffer[]
  ): Promise<KernelInode> {
    return this.#cache.link(
      call,
      entry,
      entryOf(await this.#change(call, [entry], opcode, ...parts)),
    )
  }

  /** Sends a change of these entries to the directory of the first. */
  async #change(
    call: SystemCall,
    entries: readonly [Entry, ...Entry[]],
    opcode: number,
    ...parts: Buffer[]
  ): Promise<Buffer> {
    const cache = this.#cache
    for (const { directory } of entries) {
      if (directory.isDead) fail(Errno.ENOENT)
      await cache.permit(call, directory)
    }
    try {
      const body = await cache.connection.request(
        call,
        opcode,
        entries[0].directory.nodeid,
        ...parts,
      )
      for (const { directory } of entries) directory.entriesChanged()
      return body
    } catch (error) {
      if (errnoOf(error) === Errno.ENOENT || errnoOf(error) === Errno.EINTR)
        for (const entry of entries) this.#drop(entry)
      throw error
    }
  }

  #removed(entry: Entry, inode: KernelInode): void {
    inode.isDead = inode.isDirectory
    inode.stat.nlink = inode.isDirectory ? 0 : Math.max(0, inode.stat.nlink - 1)
    this.#cache.changed(inode, Attributes.CTIME)
    this.#drop(entry)
  }

  #drop({ directory, name }: Entry): void {
    const dentry = directory.children.get(name)
    if (dentry !== undefined) this.#cache.unlink(dentry)
  }

  /** Returns the inode of a dentry that is valid, or that the bridge confirms. Any failure removes the dentry. */
  async #revalidate(
    call: SystemCall,
    entry: Entry,
    purpose: Purpose,
  ): Promise<KernelInode | undefined> {
    const cache = this.#cache
    const dentry: Dentry | undefined = entry.directory.children.get(entry.name)
    if (dentry === undefined) return undefined
    const inode = call.pin(dentry.inode)
    if (purpose !== 'target' && !call.revalidates && cache.clock.monotonic() < dentry.validUntil)
      return inode
    const { version } = cache
    const reply = await this.#request(call, entry).catch((error: unknown) =>
      errnoOf(error) === Errno.EINTR ? fail(Errno.EINTR) : undefined,
    )
    if (reply?.nodeid !== inode.nodeid) {
      if (reply !== undefined) cache.forget(reply.nodeid, 1)
      cache.unlink(dentry)
      return undefined
    }
    inode.nlookup += 1
    await cache.update(call, inode, reply, version)
    dentry.validUntil = cache.clock.monotonic() + reply.entryMs
    return inode
  }

  async #lookUpFirst(call: SystemCall, entry: Entry, purpose: Purpose): Promise<KernelInode> {
    const { directory, name } = entry
    using _ = purpose === 'walk' ? await call.lock(directory, 'shared') : undefined
    if (directory.isDead) fail(Errno.ENOENT)
    while (directory.lookups.has(name) || directory.children.has(name)) {
      await call.wait(
        'lookup',
        Promise.allSettled([directory.lookups.get(name) ?? Promise.resolve()]),
      )
      const inode = await this.#revalidate(call, entry, purpose)
      if (inode !== undefined) return inode
    }
    const { version } = this.#cache
    const found = this.#request(call, entry)
      .then(reply => this.#cache.link(call, entry, reply, version))
      .finally(() => directory.lookups.delete(name))
    directory.lookups.set(name, found)
    return await found
  }

  async #request(call: SystemCall, { directory, name }: Entry): Promise<EntryReply> {
    return entryOf(
      await this.#cache.connection.request(call, Opcode.LOOKUP, directory.nodeid, nameOf(name)),
    )
  }
}

/** The result of a step that leads to an object, and shows none of its attributes. */
export function identityOf(inode: KernelInode): {
  readonly inode: KernelInode
  readonly stat: Iatt
} {
  return { inode, stat: Object.assign(new Iatt(), { gfid: inode.stat.gfid }) }
}

function isAbove(ancestor: KernelInode, inode: KernelInode): boolean {
  // The parents of removed dentries can form a cycle.
  const above = new Set([inode.parent])
  for (const directory of above) above.add(directory?.parent)
  return above.has(ancestor)
}
