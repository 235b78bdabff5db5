/**
 * Walks: recognizes depth-first tree walks, and predicts the directories that they open next.
 *
 * A walk is a user who opens a subdirectory of a directory that the same user has just listed. It is
 * expected to visit subdirectories in the order of the listing (`find`, `grep -r`, `rm -r`) or of
 * their names (`ls -R`, `rsync`), whichever it was last seen to follow.
 */

import {
  type Clock,
  type Ctx,
  type DirentPlus,
  direntType,
  type Gfid,
  type Inode,
  privilegesKey,
  S_IFDIR,
} from '@ashlar/core'

/** The number of directories that are predicted. It doubles with each prediction that comes true. */
export const WINDOW_FIRST = 4
export const WINDOW_MAX = 16
/** A walk that pauses for longer starts again with an empty window. */
const PAUSE_MS_MAX = 1000
/** Maximum number of visited directories whose subdirectories are remembered. */
const VISITED_MAX = 256
/** Maximum number of remembered subdirectories of one directory, and of all. */
const SUBDIRECTORIES_MAX = 4096
export const UNVISITED_MAX = 16_384
const DT_DIR = direntType(S_IFDIR)

export class Walk {
  /** The credentials of the walker. */
  readonly caller: Ctx
  window = 0
  byName = false
  /** The directory that the walker has opened last, and when it was last active. */
  current: Directory | undefined
  activeAt: number

  constructor(caller: Ctx, now: number) {
    this.caller = { ...caller, lkOwner: '', signal: undefined }
    this.activeAt = now
  }

  /** True if the bricks would treat `ctx` like the walker. Negative pids are internal clients. */
  isOf({ uid, gid, groups, pid, privileges }: Ctx): boolean {
    const { caller } = this
    if (uid !== caller.uid || gid !== caller.gid) return false
    if (privilegesKey(privileges) !== privilegesKey(caller.privileges)) return false
    if (pid !== caller.pid && (pid < 0 || caller.pid < 0)) return false
    return (
      groups.length === caller.groups.length && groups.every((id, i) => id === caller.groups[i])
    )
  }

  /** The unvisited directories in the expected order. `enters`: include this one's subdirectories. */
  *ahead(enters: (directory: Directory) => boolean): Generator<Directory> {
    for (let at = this.current; at !== undefined; at = at.parent) yield* at.below(enters)
  }
}

export class Directory {
  readonly walk: Walk
  readonly parent: Directory | undefined
  readonly name: string
  /** The position in the parent's listing. */
  readonly #position: number
  /** Null if the listing had no attributes for it, until it has been looked up. */
  gfid: Gfid
  /** A prefetch has been started. One that went unused or became stale is not repeated. */
  prefetched = false
  /** The subdirectories that the walker has not opened yet. */
  unvisited = new Map<string, Directory>()
  #byName = false
  #listed = 0

  constructor(walk: Walk, parent: Directory | undefined, name: string, gfid: Gfid) {
    this.walk = walk
    this.parent = parent
    this.name = name
    this.gfid = gfid
    this.#position = parent === undefined ? 0 : parent.#listed++
  }

  /** Adds the subdirectories among `entries`. */
  add(entries: readonly DirentPlus[]): void {
    for (const entry of entries) {
      const { name, stat } = entry
      if (!isSubdirectory(entry) || this.unvisited.has(name)) continue
      if (this.unvisited.size >= SUBDIRECTORIES_MAX) return
      this.#sort(false)
      this.unvisited.set(name, new Directory(this.walk, this, name, stat.gfid))
    }
  }

  *below(enters: (directory: Directory) => boolean): Generator<Directory> {
    this.#sort(this.walk.byName)
    for (const directory of this.unvisited.values()) {
      yield directory
      if (enters(directory)) yield* directory.below(enters)
    }
  }

  /** Infers the walk's order from its choice of this directory among the unvisited ones. */
  inferOrder(siblings: Iterable<Directory>): void {
    let firstByName = true
    let firstListed = true
    for (const sibling of siblings) {
      if (sibling.name < this.name) firstByName = false
      if (sibling.#position < this.#position) firstListed = false
    }
    if (firstByName !== firstListed) this.walk.byName = firstByName
  }

  #sort(byName: boolean): void {
    if (byName === this.#byName) return
    this.#byName = byName
    const sorted = [...this.unvisited].sort(([, one], [, other]) =>
      byName ? (one.name < other.name ? -1 : 1) : one.#position - other.#position,
    )
    this.unvisited = new Map(sorted)
  }
}

export class Walks {
  readonly #clock: Clock
  /** The directories that walkers have listed, least recently used first. */
  readonly #visited = new Map<Gfid, Directory>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The unvisited subdirectory that the caller's walk knows by this name. */
  find(ctx: Ctx, parent: Inode, name: string): Directory | undefined {
    const directory = this.#visited.get(parent.gfid)?.unvisited.get(name)
    return directory?.walk.isOf(ctx) === true ? directory : undefined
  }

  /** Records an opendir. Returns the directory if that is the next step of a walk. */
  opened(ctx: Ctx, inode: Inode): Directory | undefined {
    const dentry = inode.firstDentry
    const directory = dentry === undefined ? undefined : this.find(ctx, dentry.parent, dentry.name)
    if (directory?.parent === undefined) return undefined
    const { walk, parent } = directory
    parent.unvisited.delete(directory.name)
    if (!directory.prefetched) directory.inferOrder(parent.unvisited.values())
    const wider = directory.prefetched ? walk.window * 2 : walk.window
    walk.window = this.#isActive(walk) ? Math.min(Math.max(wider, WINDOW_FIRST), WINDOW_MAX) : 0
    if (walk.current?.unvisited.size === 0) this.#visited.delete(walk.current.gfid)
    if (parent.unvisited.size > 0) this.#remember(parent)
    else this.#visited.delete(parent.gfid)
    directory.gfid = inode.gfid
    walk.current = directory
    walk.activeAt = this.#clock.monotonic()
    this.#remember(directory)
    return directory
  }

  /** Records a page of a listing. Returns the walk that it belongs to, or may begin. */
  listed(
    ctx: Ctx,
    { gfid }: Inode,
    first: boolean,
    entries: readonly DirentPlus[],
  ): Walk | undefined {
    const now = this.#clock.monotonic()
    let directory = this.#visited.get(gfid)
    const continues =
      directory?.walk.isOf(ctx) === true &&
      (!first || (directory.walk.current === directory && this.#isActive(directory.walk)))
    if (directory === undefined || !continues) {
      if (!entries.some(isSubdirectory)) return undefined
      directory = new Directory(new Walk(ctx, now), undefined, '', gfid)
      directory.walk.current = directory
      this.#remember(directory)
    }
    directory.add(entries)
    directory.walk.activeAt = now
    this.#trim()
    return directory.walk
  }

  clear(): void {
    this.#visited.clear()
  }

  #isActive(walk: Walk): boolean {
    return this.#clock.monotonic() - walk.activeAt < PAUSE_MS_MAX
  }

  #remember(directory: Directory): void {
    this.#visited.delete(directory.gfid)
    this.#visited.set(directory.gfid, directory)
    this.#trim()
  }

  #trim(): void {
    let unvisited = 0
    for (const each of this.#visited.values()) unvisited += each.unvisited.size
    for (const [gfid, oldest] of this.#visited) {
      if (this.#visited.size <= VISITED_MAX && unvisited <= UNVISITED_MAX) return
      this.#visited.delete(gfid)
      unvisited -= oldest.unvisited.size
      // Its subdirectories may still refer to it as their parent.
      oldest.unvisited.clear()
    }
  }
}

function isSubdirectory({ type, name }: DirentPlus): boolean {
  return type === DT_DIR && name !== '.' && name !== '..'
}
