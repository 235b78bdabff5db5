/** Changes: a part of the bricks' journals, merged by entry and by object. */

import { type Gfid, NULL_GFID, RangeSet } from '@ashlar/core'

export interface EntryChange {
  /** The object that had the entry before the first change, or NULL_GFID. */
  readonly previous: Gfid
  /** An earlier attempt may have created the entry's object on the secondary, and left it incomplete. */
  repeated: boolean
}

/** Its attributes have changed, and perhaps its data. */
export class ObjectChange {
  /** Ranges that a client has written. */
  readonly send = new RangeSet()
  /** Ranges that the secondary probably has. They are compared by digest first. */
  readonly verify = new RangeSet()
  /** Nothing is known of the object: all its data, or its whole tree, is compared. */
  whole = false
}

export class Changes {
  /** By directory and name. */
  readonly entries = new Map<Gfid, Map<string, EntryChange>>()
  readonly objects = new Map<Gfid, ObjectChange>()
  /** Records that were added, which bounds the memory. */
  records = 0

  get isEmpty(): boolean {
    return this.entries.size + this.objects.size === 0
  }

  entry(directory: Gfid, name: string, previous: Gfid, repeated: boolean): void {
    const names = this.entries.getOrInsertComputed(directory, () => new Map())
    const change = names.getOrInsert(name, { previous, repeated })
    change.repeated ||= repeated
    this.object(directory)
    if (previous !== NULL_GFID) this.object(previous)
  }

  object(gfid: Gfid): ObjectChange {
    return this.objects.getOrInsertComputed(gfid, () => new ObjectChange())
  }
}
