/** Guard: stands before a brick's changes while a snapshot is taken. It watches, slows and holds them. */

import {
  type Change,
  changesOf,
  delay,
  type Dict,
  type FopArgs,
  type Gfid,
  gfidText,
  type PlainFop,
} from '@ashlar/core'
import { EC_DIRTY_KEY } from '@ashlar/formats'
import type { LockDrain } from '../../hooks.ts'
import type { ChangeGuard } from '../gate.ts'
import type { Brick } from '../posix/brick.ts'

/** Only the latest renames can still be under way on another brick. */
const RENAMED_MAX = 256

type Args = FopArgs[PlainFop]

export class Guard implements ChangeGuard {
  /** Added to each reply while the copy has to catch up with the writers. */
  throttleMs = 0
  /** The number of changes that it has let through. */
  passed = 0
  /** Set after the cut. Returning a promise delays the fop; it must not reject. */
  protect: ((fop: PlainFop, args: Args) => Promise<unknown> | undefined) | undefined
  /** The directories that were renamed, oldest first. */
  readonly renamed = new Set<Gfid>()
  readonly #brick: Brick
  readonly #locks: LockDrain
  #held: (() => void)[] | undefined

  constructor(brick: Brick, locks: LockDrain) {
    this.#brick = brick
    this.#locks = locks
  }

  around<R>(fop: PlainFop, args: Args, run: () => Promise<R>): Promise<R> {
    const change = changesOf(fop, args)
    if (change === undefined) return run()
    const held = this.#held
    if (held !== undefined)
      return new Promise(resolve => held.push(() => resolve(this.around(fop, args, run))))
    this.passed += 1
    if (this.protect !== undefined) return this.protect(fop, args)?.then(run) ?? run()
    this.#note(change)
    const { throttleMs } = this
    if (throttleMs === 0) return run()
    // Only replies are delayed. Delaying requests could reorder them.
    return run().then(reply => delay(this.#brick.self.env.clock, throttleMs).then(() => reply))
  }

  hold(): void {
    this.#held ??= []
  }

  /** Runs the held fops in their order. */
  open(): void {
    const held = this.#held ?? []
    this.#held = undefined
    for (const run of held) run()
  }

  /** The entry of each directory that this brick has, by gfid. */
  entriesOf(directories: Iterable<Gfid>): Record<string, string> {
    const entries: Record<string, string> = {}
    for (const gfid of directories) {
      const handle = this.#brick.handles.readDirectoryHandle(gfid)
      if (typeof handle !== 'number')
        entries[gfidText(gfid)] = `${gfidText(handle.parent)}/${handle.name}`
    }
    return entries
  }

  #note(change: Change): void {
    if (change.kind === 'counters' && onlyMarksDirty(change.dict)) return
    if ('inode' in change) this.#locks.changed(change.inode.gfid)
    if ('loc' in change) this.#locks.changed(change.loc.pargfid)
    if (change.kind !== 'rename') return
    this.#locks.changed(change.oldloc.pargfid)
    const entry = this.#brick.entry(change.oldloc)
    if (typeof entry === 'number') return
    const gfid = this.#brick.storedGfid(entry)
    if (typeof this.#brick.handles.readDirectoryHandle(gfid) === 'number') return
    this.renamed.delete(gfid)
    this.renamed.add(gfid)
    if (this.renamed.size > RENAMED_MAX)
      this.renamed.delete(this.renamed.values().next().value as Gfid)
  }
}

/** A client does that on the bricks that grant its lock, even while others have parked it. */
function onlyMarksDirty(dict: Dict): boolean {
  return [...dict.keys()].every(
    key => key === EC_DIRTY_KEY || dict.getBytes(key)?.every(byte => byte === 0) === true,
  )
}
