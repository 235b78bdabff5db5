/**
 * ReplyGate: the one rule that admits a reply to a client's caches. A reply can be older than a change
 * that it has overtaken, or that has overtaken it, and would then hide that change (stale read).
 *
 * A part of an object is cached only if no change of that part is pending, and none has ended since the
 * request was sent. The gfid is that of the reply, because a name can lead to another object than its
 * caller expected. A granted lock and a notification count as changes.
 */

import {
  assert,
  type Change,
  ChangeRecord,
  type Clock,
  type Gfid,
  type Loc,
  NULL_GFID,
  SetAttr,
} from '@ashlar/core'

/** Taken before a request is sent. */
export interface Sent {
  readonly serial: number
  /** Monotonic. The reply may be as old as this, however late it arrives. */
  readonly at: number
  /** The file whose queued writes the request cannot overtake. */
  readonly behind: Gfid
}

/** Numbers the changes of all parts. */
interface Counter {
  serial: number
}

/** The changes of one part of all objects. Those that it has forgotten count for every gfid. */
export class Part {
  readonly #pending = new Map<Gfid, number>()
  readonly #ended = new ChangeRecord()
  readonly #counter: Counter

  constructor(counter: Counter) {
    this.#counter = counter
  }

  admits(gfid: Gfid, { serial }: Sent): boolean {
    return !this.isPending(gfid) && !this.#ended.hasSince(gfid, serial)
  }

  isPending(gfid: Gfid): boolean {
    return this.#pending.has(gfid)
  }

  begin(gfid: Gfid): void {
    this.#pending.set(gfid, (this.#pending.get(gfid) ?? 0) + 1)
  }

  /** `changed` must follow in the same tick. Between the two, the change's own reply can be admitted. */
  end(gfid: Gfid): void {
    const count = this.#pending.get(gfid)
    assert(count !== undefined, 'a change ends once')
    if (count === 1) this.#pending.delete(gfid)
    else this.#pending.set(gfid, count - 1)
  }

  changed(gfid: Gfid): void {
    this.#ended.add(gfid, this.#counter.serial++)
  }

  allChanged(): void {
    this.#ended.addAll(this.#counter.serial++)
  }
}

export interface ObjectPart {
  readonly part: Part
  readonly gfid: Gfid
}

/** The parts are separate so that writes leave a file's xattrs cached, and creates their directory's name. */
export class ReplyGate {
  readonly #clock: Clock
  readonly #counter: Counter = { serial: 0 }
  readonly attributes = new Part(this.#counter)
  readonly content = new Part(this.#counter)
  readonly xattrs = new Part(this.#counter)
  /** The dentries that lead to the object. */
  readonly names = new Part(this.#counter)
  /** The entries of a directory, and with them its times. */
  readonly entries = new Part(this.#counter)
  /** Pending while write-behind has writes of the file, which it may have acknowledged. */
  readonly queued = new Part(this.#counter)

  constructor(clock: Clock) {
    this.#clock = clock
  }

  send(behind = NULL_GFID): Sent {
    return { serial: this.#counter.serial, at: this.#clock.monotonic(), behind }
  }

  /** For a changing fop. A write and a create do not wait for queued writes. */
  sendChange(change: Change, isWrite: boolean): Sent {
    const gfid = change.kind === 'create' ? NULL_GFID : subjectOf(change)
    return this.send(isWrite && this.queued.isPending(gfid) ? NULL_GFID : gfid)
  }

  /** An Iatt depends on three parts. */
  admitsStat(gfid: Gfid, sent: Sent): boolean {
    if (gfid !== sent.behind && !this.queued.admits(gfid, sent)) return false
    return this.attributes.admits(gfid, sent) && this.entries.admits(gfid, sent)
  }

  /** Any part of the object may have changed. */
  changed(gfid: Gfid): void {
    for (const part of [this.attributes, this.content, this.xattrs, this.names]) part.changed(gfid)
  }

  /** Any part of any object may have changed. */
  allChanged(): void {
    for (const part of [this.attributes, this.content, this.xattrs, this.names]) part.allChanged()
  }

  /** The parts that a fop changes, if it acts on the object `gfid`. The object's attributes come first. */
  partsOf(change: Change, gfid = subjectOf(change)): ObjectPart[] {
    const parts: ObjectPart[] = [{ part: this.attributes, gfid }]
    if (changesContent(change)) parts.push({ part: this.content, gfid })
    if (changesXattrs(change)) parts.push({ part: this.xattrs, gfid })
    if (change.kind === 'remove' || change.kind === 'rename') parts.push({ part: this.names, gfid })
    if ('loc' in change) parts.push({ part: this.entries, gfid: parentGfid(change.loc) })
    if (change.kind === 'rename') {
      const victim = change.loc.inode.gfid
      parts.push({ part: this.attributes, gfid: victim }, { part: this.names, gfid: victim })
      parts.push({ part: this.entries, gfid: parentGfid(change.oldloc) })
    }
    return parts
  }
}

/** The object that the caller expects a fop to change. NULL_GFID for a new one. */
export function subjectOf(change: Change): Gfid {
  if ('inode' in change) return change.inode.gfid
  return (change.kind === 'rename' ? change.oldloc : change.loc).inode.gfid
}

/** A create can truncate an existing file. A setattr can set the mtime back, which would hide a write. */
export function changesContent({ kind }: Change): boolean {
  return kind === 'data' || kind === 'attributes' || kind === 'create'
}

/** A mode is a part of the ACL. */
export function changesXattrs(change: Change): boolean {
  if (change.kind === 'attributes') return (change.valid & SetAttr.MODE) !== 0
  return 'dict' in change || change.kind === 'removed-xattrs'
}

export function parentGfid(loc: Loc): Gfid {
  return loc.parent?.gfid ?? loc.pargfid
}
