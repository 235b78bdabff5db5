/** ReplicaSet: the bricks of one replica set, their changelog keys, the arbiter and the quorum. */

import { Dict, type OptionValues, type Subvolume, type XlatorSelf } from '@ashlar/core'
import {
  type BrickChangelog,
  ChangeKind,
  CHANGELOG_BYTES,
  type Changelogs,
  type ChildMask,
  first,
  has,
  judgeReplicas,
  majority,
  NO_CHILDREN,
  only,
  readChangelog,
  reporters,
  size,
  without,
} from '@ashlar/formats'
import { ChildSet } from '../shared/child-set.ts'
import { IdleSweep } from '../shared/idle-sweep.ts'
import { PostOpBatch } from '../shared/post-op-batch.ts'
import { UnsyncedWrites } from '../shared/unsynced-writes.ts'
import { Latencies } from './latencies.ts'
import type { ReplicateOptions } from './options.ts'
import { UnsyncedBlame } from './unsynced-blame.ts'

export type Self = XlatorSelf<ReplicateOptions>

export class ReplicaSet extends ChildSet<Self> {
  /** By child: `trusted.afr.vol-client-0`. */
  readonly pendingKeys: readonly string[]
  readonly dirtyKey: string
  /** Index of the arbiter; -1 without one. */
  readonly arbiter: number
  readonly latencies: Latencies
  /** Eager locks that are held but idle. */
  readonly idle: IdleSweep
  /** Files whose post-op and unlock are queued. */
  readonly postOps = new PostOpBatch(this)
  readonly unsynced: UnsyncedWrites = new UnsyncedWrites(this)
  readonly unsyncedBlame = new UnsyncedBlame(this.env.clock)
  readonly needsBlame = true

  constructor(self: Self) {
    super(self)
    this.latencies = new Latencies(this.count)
    const keys = self.options['afr-pending-xattr']
    this.pendingKeys = this.children.map(
      (child, i) => `trusted.afr.${keys[i] === undefined ? child.name : keys[i]}`,
    )
    this.dirtyKey = self.options['afr-dirty-xattr']
    this.arbiter = self.options['arbiter-count'] > 0 ? this.count - 1 : -1
    this.idle = new IdleSweep(self.env, () => self.options['post-op-delay-secs'] * 1000)
  }

  get options(): OptionValues<ReplicateOptions> {
    return this.self.options
  }

  /** Bricks that hold data: all but an arbiter. */
  get dataBricks(): ChildMask {
    return this.arbiter < 0 ? this.all : without(this.all, only(this.arbiter))
  }

  /**
   * Without the option, a set of more than two bricks has quorum-type auto: glusterd does not write
   * it into volfiles (afr.c `fix_quorum_options`).
   */
  get quorumType(): string {
    return this.options['quorum-type'] ?? (this.count > 2 ? 'auto' : 'none')
  }

  /** How many bricks must take part in a fop; 0 if the volume has no quorum. */
  get quorum(): number {
    switch (this.quorumType) {
      case 'auto':
        return majority(this.count)
      case 'fixed':
        return this.options['quorum-count']
      default:
        return 0
    }
  }

  /** True if `members` meet client quorum. Without a quorum, one brick is enough. */
  hasQuorum(members: ChildMask): boolean {
    const present = size(members)
    if (present === 0 || (present === 1 && this.#lacksPartner(members))) return false
    const needed = this.quorum
    if (needed === 0 || present >= needed) return true
    // Half of an even set is enough when the first brick is in it.
    return this.quorumType === 'auto' && present * 2 === this.count && has(members, 0)
  }

  /** While both bricks of a pair are up, each counts as a quorum: the partner has been alone at other times. */
  #lacksPartner(brick: ChildMask): boolean {
    const isAlone = without(this.up, brick) === NO_CHILDREN
    return isAlone && this.child(first(brick)).brickLink?.needsPartner === true
  }

  canRestore(holders: ChildMask): boolean {
    return (holders & this.dataBricks) !== NO_CHILDREN
  }

  /** True if some bricks returned a changelog, and none of them can take a change of `kind`. */
  lacksGoodReplica(kind: ChangeKind, logs: Changelogs): boolean {
    const eligible = kind === ChangeKind.DATA ? this.dataBricks : this.all
    const { current } = judgeReplicas(this, kind, logs)
    return reporters(logs) !== NO_CHILDREN && (current & eligible) === NO_CHILDREN
  }

  /** xdata that makes a lookup or stat return the whole changelog. */
  requestChangelog(xdata?: Dict): Dict {
    const dict = xdata?.clone() ?? new Dict()
    for (const key of this.pendingKeys) dict.setUint(key, CHANGELOG_BYTES)
    return dict.setUint(this.dirtyKey, CHANGELOG_BYTES)
  }

  /** Decodes the changelog in a reply's xdata or xattrop dict. */
  changelog(xattrs: Dict | undefined): BrickChangelog {
    return readChangelog(xattrs, this.pendingKeys, this.dirtyKey)
  }

  /** Like `onAll`, for a small request of equal cost on every brick: records the latencies. See `LateReads.most`. */
  queryAll<R extends { readonly ok: boolean }>(
    members: ChildMask,
    call: (child: Subvolume) => Promise<R>,
    enough: (replies: readonly (R | undefined)[]) => boolean = () => false,
  ): Promise<(R | undefined)[]> {
    const { clock } = this.env
    const began = clock.monotonic()
    return this.late.most(
      members,
      async (child, index) => {
        const reply = await call(child)
        if (reply.ok) this.latencies.note(index, clock.monotonic() - began)
        return reply
      },
      enough,
    )
  }
}
