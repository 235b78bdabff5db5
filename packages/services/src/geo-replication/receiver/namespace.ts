/**
 * Namespace: creates, moves and deletes the secondary's entries. An object that loses its last entry
 * waits in the staging directory until the worker purges it, because the other half of a rename may
 * arrive later. So a rename copies no data.
 */

import {
  Dict,
  type Env,
  Errno,
  type Gfid,
  gfidText,
  KeyedMutex,
  Mutex,
  ROOT_GFID,
  S_IFDIR,
  S_IFLNK,
  S_IFMT,
  S_IFREG,
  STAGING_DIRECTORY,
} from '@ashlar/core'
import { directoryNames, placeByNames } from '@ashlar/xlators'
import { type Entry, Outcome } from '../protocol.ts'
import { FopError, Found, GEO_CTX, type GfidVolume, isRetention, succeeded } from '../volume.ts'
import { holdsRetainedFile } from './retention.ts'

type EntryObject = NonNullable<Entry['object']>

/** Follows the objects that gain an entry or cease to exist. */
export interface EntryObserver {
  /** `isNew`: the object is about to be created. `replaced` is the object that had the entry. */
  willLink(
    gfid: Gfid,
    isNew: boolean,
    entry: { directory: Gfid; name: string; replaced: Gfid | undefined },
  ): Promise<void>
  finish(gfid: Gfid): void
}

export class Namespace {
  observer: EntryObserver | undefined
  /** Directories whose entries have changed since they were synced. */
  readonly changed = new Set<Gfid>()
  readonly #volume: GfidVolume
  readonly #env: Env
  readonly #hasWorm: boolean
  /** Lock order: an entry, then one object, then `#moves`, then `#stagingMutex`. */
  readonly #entries = new KeyedMutex<string>()
  readonly #objects = new KeyedMutex<Gfid>()
  /** A directory is found by its path, which the move of another could change. */
  readonly #moves = new Mutex()
  readonly #stagingMutex = new Mutex()
  #staging: Found | undefined

  constructor(volume: GfidVolume, env: Env, hasWorm: boolean) {
    this.#volume = volume
    this.#env = env
    this.#hasWorm = hasWorm
  }

  get stagingGfid(): Gfid | undefined {
    return this.#staging?.gfid
  }

  /** Finds the staging directory that an earlier connection has left. */
  async open(root: Found): Promise<void> {
    this.#staging = await this.#volume.child(root, STAGING_DIRECTORY)
  }

  close(): void {
    this.#staging?.[Symbol.dispose]()
    this.#staging = undefined
  }

  /** Removes the staging directory if it is empty. */
  tidy(root: Found): Promise<void> {
    return this.#stagingMutex.run(async () => {
      const staging = this.#staging
      if (staging !== undefined && (await this.#rmdir(root, STAGING_DIRECTORY, staging)))
        this.close()
    })
  }

  /** Makes an entry lead to its object, or removes it. Returns an `Outcome`. */
  place(directory: Found, { name, object, deleted }: Entry): Promise<number> {
    return this.#entries.run(directory.gfid + name, async () => {
      using present = await this.#volume.child(directory, name)
      if (present?.gfid === object?.gfid) {
        if (present !== undefined && object !== undefined) requireType(present, object)
        return Outcome.UNCHANGED
      }
      if (present !== undefined && object === undefined) await this.#requireUnretained(present)
      this.changed.add(directory.gfid)
      if (present !== undefined)
        await this.#objects.run(present.gfid, () => this.#evict(directory, name, deleted))
      if (object === undefined) return Outcome.REMOVED
      return await this.#objects.run(object.gfid, () =>
        this.#attach(directory, name, object, present?.gfid),
      )
    })
  }

  async isStaged(gfid: Gfid): Promise<boolean> {
    using staged = await this.findStaged(gfidText(gfid))
    return staged !== undefined
  }

  async findStaged(name: string): Promise<Found | undefined> {
    return this.#staging && (await this.#volume.child(this.#staging, name))
  }

  async stagedNames(): Promise<string[]> {
    const names = new Set<string>()
    const add = (name: string): void => void names.add(name)
    for await (const page of this.#staging ? this.#volume.list(this.#staging, add) : [])
      for (const { name } of page) add(name)
    return [...names]
  }

  /** Creates a file of the receiver's own in the staging directory, and syncs its entry. */
  async createStaged(name: string): Promise<Found> {
    const staging = await this.#requireStaging()
    const object = { gfid: this.#env.random.uuid(), mode: S_IFREG, rdev: 0, target: '' }
    using file = await this.#create(staging, name, object)
    await Promise.all([ROOT_GFID, staging.gfid].map(gfid => this.#volume.syncDirectory(gfid)))
    return new Found(file.inode, file.stat, file.xdata)
  }

  /** Deletes such a file durably. */
  async removeStaged(name: string): Promise<void> {
    const staging = this.#staging
    if (staging === undefined) return
    using file = await this.findStaged(name)
    if (file !== undefined) await this.#unlink(staging, name, file)
    await this.#volume.syncDirectory(staging.gfid)
  }

  /** File-level WORM lets a directory be staged, which would take its retained files from their paths. */
  async #requireUnretained({ gfid, stat }: Found): Promise<void> {
    if (!this.#hasWorm || !stat.isDirectory) return
    if (await holdsRetainedFile(this.#volume, this.#env.clock, gfid))
      throw new FopError(Errno.EROFS, 'WORM retains a file in the directory')
  }

  async #attach(
    directory: Found,
    name: string,
    object: EntryObject,
    replaced: Gfid | undefined,
  ): Promise<number> {
    using found = await this.#volume.find(object.gfid)
    const entry = { directory: directory.gfid, name, replaced }
    await this.observer?.willLink(object.gfid, found === undefined, entry)
    if (found === undefined) {
      using _created = await this.#create(directory, name, object).catch((error: unknown) => {
        // After a disconnect the object may exist. The next connection looks for it.
        if (error instanceof FopError && error.errno !== Errno.ENOTCONN)
          this.observer?.finish(object.gfid)
        throw error
      })
      return Outcome.CREATED
    }
    requireType(found, object)
    if (found.stat.isDirectory) {
      await this.#moves.run(() => this.#moveDirectory(found, directory, name))
      return Outcome.MOVED
    }
    const args = { oldloc: found.loc, newloc: directory.entry(name, found) }
    succeeded(await this.#volume.top.link(GEO_CTX, args), 'link the file')
    const staging = this.#staging
    using staged = staging && (await this.#volume.child(staging, gfidText(found.gfid)))
    if (staging && staged) await this.#unlink(staging, gfidText(found.gfid), staged)
    return Outcome.MOVED
  }

  /** The object is root's and private until it gets its attributes. */
  async #create(directory: Found, name: string, object: EntryObject): Promise<Found> {
    const { top } = this.#volume
    const type = object.mode & S_IFMT
    const loc = directory.entry(name)
    const args = { loc, umask: 0, xdata: new Dict().setGfid('gfid-req', object.gfid) }
    const reply = await (type === S_IFDIR
      ? top.mkdir(GEO_CTX, { ...args, mode: 0o700 })
      : type === S_IFLNK
        ? top.symlink(GEO_CTX, { ...args, target: object.target })
        : top.mknod(GEO_CTX, { ...args, mode: type | 0o600, rdev: object.rdev }))
    return this.#volume.remember(loc, succeeded(reply, 'create the entry'))
  }

  /** Fails with EINVAL while `to` is inside the directory. */
  async #moveDirectory(moved: Found, to: Found, name: string): Promise<void> {
    const { top } = this.#volume
    const names = await directoryNames(top, GEO_CTX, moved.inode)
    const place = await placeByNames(top, GEO_CTX, moved.inode, names)
    if ('ok' in place) return void succeeded(place, "find the directory's entry")
    using from = await this.#volume.find(place.parent)
    if (from === undefined) throw new FopError(Errno.ESTALE, "cannot find the directory's parent")
    await this.#rename(moved, [from, place.name], [to, name])
  }

  /** The lookup is repeated under the object's lock, because its other links may be changing. */
  async #evict(directory: Found, name: string, deleted: Gfid | undefined): Promise<void> {
    using file = await this.#volume.child(directory, name)
    if (file === undefined) return
    if (!file.stat.isDirectory) {
      if (file.gfid === deleted || file.stat.nlink > 1) await this.#unlink(directory, name, file)
      else
        await this.#stage(directory, name, file).catch((error: unknown) => {
          if (!isRetention(error)) throw error
          // After its retention a file can be deleted, but still not renamed.
          return this.#unlink(directory, name, file)
        })
      return
    }
    await this.#moves.run(async () => {
      if (file.gfid !== deleted || !(await this.#rmdir(directory, name, file)))
        await this.#stage(directory, name, file)
    })
  }

  async #stage(directory: Found, name: string, object: Found): Promise<void> {
    if (directory.gfid === this.stagingGfid) return
    const staging = await this.#requireStaging()
    await this.#rename(object, [directory, name], [staging, gfidText(object.gfid)])
  }

  #requireStaging(): Promise<Found> {
    return this.#stagingMutex.run(async () => {
      using root = this.#staging ? undefined : await this.#volume.find(ROOT_GFID)
      const created = { gfid: this.#env.random.uuid(), mode: S_IFDIR, rdev: 0, target: '' }
      return (this.#staging ??= await this.#create(root as Found, STAGING_DIRECTORY, created))
    })
  }

  async #rename(object: Found, [from, old]: [Found, string], [to, name]: [Found, string]) {
    const args = { oldloc: from.entry(old, object), newloc: to.entry(name) }
    this.changed.add(from.gfid).add(to.gfid)
    succeeded(await this.#volume.top.rename(GEO_CTX, args), 'move the entry')
    this.#volume.graph.inodes.unlink(from.inode, old)
    this.#volume.graph.inodes.link(object.inode, object.stat, to.inode, name)
  }

  async #unlink(directory: Found, name: string, file: Found): Promise<void> {
    const args = { loc: directory.entry(name, file), xflags: 0 }
    succeeded(await this.#volume.top.unlink(GEO_CTX, args), 'remove the entry')
    this.#volume.graph.inodes.unlink(directory.inode, name)
    if (file.stat.nlink === 1) this.observer?.finish(file.gfid)
  }

  /** Returns false if the directory is not empty. */
  async #rmdir(parent: Found, name: string, directory: Found): Promise<boolean> {
    const args = { loc: parent.entry(name, directory), xflags: 0 }
    const reply = await this.#volume.top.rmdir(GEO_CTX, args)
    if (!reply.ok && reply.errno === Errno.ENOTEMPTY) return false
    succeeded(reply, 'remove the directory')
    this.#volume.graph.inodes.unlink(parent.inode, name)
    this.observer?.finish(directory.gfid)
    return true
  }
}

function requireType({ stat }: Found, { mode }: EntryObject): void {
  if (stat.type !== (mode & S_IFMT))
    throw new FopError(Errno.EEXIST, 'the gfid belongs to a file of another type')
}
