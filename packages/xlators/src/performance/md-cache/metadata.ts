/**
 * Metadata: md-cache's entry for one inode, and its validity.
 *
 * Invariant: a reply requested before an invalidation is never stored after it. The caller takes a
 * `ticket` (a generation number) before the request and passes it with the reply.
 */

import type { DictValue, Gfid, Iatt } from '@ashlar/core'

export class Metadata {
  /** The attributes that were stored last, even if they have been invalidated since. */
  everStored: Iatt | undefined = undefined
  #stat: Iatt | undefined
  #statAt = -Infinity
  #ticket = 0
  /** This client's changes in flight. Their effects must not be attributed to another client. */
  changing = 0
  /** Fops in flight that remove a dentry of the inode. Meanwhile lookups go to the bricks. */
  removals = 0
  /** The argument of the last `unname`. */
  unnamedBy = 0
  /** The cache's serial when this client's last change of the attributes ended. */
  changedBy = 0
  /** For a directory: when a file in it was last locked. Older dentries are invalid. */
  lockedAt = -Infinity
  /** The name under which the inode was last found, and when. */
  #parent: Gfid | undefined
  #name = ''
  #namedAt = -Infinity
  /** undefined as a value: the file has no such xattr. */
  #xattrs: Map<string, DictValue | undefined> | undefined
  #xattrsAt = -Infinity
  #xattrTicket = 0

  /** To be taken before a request is sent whose reply is to be stored. */
  get ticket(): number {
    return this.#ticket
  }

  get xattrTicket(): number {
    return this.#xattrTicket
  }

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
  store(stat: Iatt, now: number, since: number, ticket: number): void {
    if (stat.isEmpty) {
      this.invalidate()
      return
    }
    if (ticket !== this.#ticket) return
    const held = this.statSince(since)
    if (held !== undefined && isOlder(stat, held)) return
    this.#stat = stat
    this.everStored = stat
    this.#statAt = now
  }

  /** Stores the result of this client's change, and invalidates the replies in flight. */
  changed(stat: Iatt, now: number, since: number): void {
    this.store(stat, now, since, this.#ticket)
    this.#ticket += 1
  }

  /** Drops the attributes, and invalidates the replies in flight. */
  invalidate(): void {
    this.#ticket += 1
    this.#stat = undefined
    this.#statAt = -Infinity
  }

  /** Caches the dentry that a reply has confirmed. */
  named(parent: Gfid, name: string, now: number): void {
    this.#parent = parent
    this.#name = name
    this.#namedAt = now
  }

  /** `serial` counts these calls for all inodes, because a lookup may not know its inode in advance. */
  unname(serial: number): void {
    this.#namedAt = -Infinity
    this.unnamedBy = serial
  }

  isNamed(parent: Gfid, name: string, since: number): boolean {
    if (this.removals > 0 || this.#namedAt <= since) return false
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
  storeXattr(
    name: string,
    value: DictValue | undefined,
    now: number,
    since: number,
    ticket: number,
  ): void {
    if (ticket !== this.#xattrTicket || now < this.#xattrsAt) return
    if (this.#xattrs === undefined || this.#xattrsAt <= since) {
      this.#xattrs = new Map()
      this.#xattrsAt = now
    }
    this.#xattrs.set(name, value)
  }

  invalidateXattrs(): void {
    this.#xattrTicket += 1
    this.#xattrs = undefined
    this.#xattrsAt = -Infinity
  }
}

function isOlder(stat: Iatt, than: Iatt): boolean {
  return stat.ctime < than.ctime || (stat.ctime === than.ctime && stat.ctimeNsec < than.ctimeNsec)
}

/** True if mtime and size are equal. */
export function sameContent(one: Iatt, other: Iatt): boolean {
  return one.mtime === other.mtime && one.mtimeNsec === other.mtimeNsec && one.size === other.size
}
