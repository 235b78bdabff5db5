/** Metadata: md-cache's entry for one inode. Its caller stores only what the `ReplyGate` admits. */

import type { DictValue, Gfid, Iatt } from '@ashlar/core'

export class Metadata {
  #stat: Iatt | undefined
  #statAt = -Infinity
  /** For a directory: when a file in it was last locked. Older dentries are invalid. */
  lockedAt = -Infinity
  /** The name under which the inode was last found, and when. */
  #parent: Gfid | undefined
  #name = ''
  #namedAt = -Infinity
  /** undefined as a value: the file has no such xattr. */
  #xattrs: Map<string, DictValue | undefined> | undefined
  #xattrsAt = -Infinity

  /** The attributes, when they are younger than `since`. */
  statSince(since: number): Iatt | undefined {
    return this.#statAt > since ? this.#stat : undefined
  }

  /** The attributes last seen, however old; undefined after a change whose outcome is not known. */
  get lastStat(): Iatt | undefined {
    return this.#stat
  }

  /**
   * Stores attributes from a reply, unless their ctime is older than that of fresh cached ones,
   * which means that the replies were reordered.
   */
  store(stat: Iatt, now: number, since: number): void {
    const held = this.statSince(since)
    if (held !== undefined && isOlder(stat, held)) return
    this.#stat = stat
    this.#statAt = now
  }

  invalidate(): void {
    this.#stat = undefined
    this.#statAt = -Infinity
  }

  /** Caches the dentry that a reply has confirmed. */
  named(parent: Gfid, name: string, now: number): void {
    this.#parent = parent
    this.#name = name
    this.#namedAt = now
  }

  unname(): void {
    this.#namedAt = -Infinity
  }

  isNamed(parent: Gfid, name: string, since: number): boolean {
    if (this.#namedAt <= since) return false
    return this.#name === name && this.#parent === parent
  }

  /** True when it is known whether the xattr is there. */
  knowsXattr(name: string, since: number): boolean {
    return this.#xattrsAt > since && this.#xattrs?.has(name) === true
  }

  /** Only after `knowsXattr`. */
  xattr(name: string): DictValue | undefined {
    return this.#xattrs?.get(name)
  }

  /** Stores an xattr from a reply, unless the cached xattrs are newer. */
  storeXattr(name: string, value: DictValue | undefined, now: number, since: number): void {
    if (now < this.#xattrsAt) return
    if (this.#xattrs === undefined || this.#xattrsAt <= since) {
      this.#xattrs = new Map()
      this.#xattrsAt = now
    }
    this.#xattrs.set(name, value)
  }

  invalidateXattrs(): void {
    this.#xattrs = undefined
    this.#xattrsAt = -Infinity
  }
}

export function isOlder(stat: Iatt, than: Iatt): boolean {
  return stat.ctime < than.ctime || (stat.ctime === than.ctime && stat.ctimeNsec < than.ctimeNsec)
}

/** True if mtime and size are equal. */
export function sameContent(one: Iatt, other: Iatt): boolean {
  return one.mtime === other.mtime && one.mtimeNsec === other.mtimeNsec && one.size === other.size
}
