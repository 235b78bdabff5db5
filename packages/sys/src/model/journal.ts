/**
 * Journal: the changes of metadata that a power failure can still undo.
 *
 * XFS and ext4 store changes in order, so a prefix survives, and a sync commits all earlier changes of
 * any inode. btrfs commits everything every 30 s. Between commits a sync stores only the changes of
 * its inode and those that they depend on, so each directory becomes durable on its own. If a name
 * is only in the log, its unlink edits the log, and so becomes durable with the next sync of any inode.
 */

export const FILE_SYSTEMS = ['xfs', 'ext4', 'btrfs'] as const
export type FileSystemType = (typeof FILE_SYSTEMS)[number]

/** The model's source of randomness. */
export interface Dice {
  /** Uniform in [0, limit). */
  integer(limit: number): number
  chance(probability: number): boolean
}

/** The effect of one system call, which is atomic. */
export interface Effect {
  apply(): void
  undo(): void
  /** The inodes whose sync makes it durable. */
  readonly inodes: readonly number[]
  /** Names of the state that it changes. It is never durable without earlier changes of that state. */
  readonly writes: readonly string[]
  /** Names of further state that must be durable with it, such as the entry of its directory. */
  readonly needs: readonly string[]
  /** If it is an unlink: the name of its entry's state. */
  readonly unlinks?: string | undefined
  /** It changes a file's existence, size or allocation, so that ext4's fdatasync commits it. */
  readonly forData: boolean
}

export interface Change {
  readonly effect: Effect
  readonly serial: number
  durable: boolean
}

export class Journal {
  /** All changes up to this serial are durable. */
  committed = 0
  readonly #type: FileSystemType
  /** Oldest first. The first is never durable. */
  #changes: Change[] = []
  /** On btrfs: the last change of each state, until a commit covers it. */
  readonly #last = new Map<string | undefined, Change>()
  #logEdits: Change[] = []

  constructor(type: FileSystemType) {
    this.#type = type
  }

  /** Applies the effect. */
  add(effect: Effect, serial: number): Change {
    const change = { effect, serial, durable: false }
    effect.apply()
    this.#changes.push(change)
    if (this.#last.get(effect.unlinks)?.durable === true) this.#logEdits.push(change)
    if (this.#type === 'btrfs') for (const name of effect.writes) this.#last.set(name, change)
    return change
  }

  /** Makes all changes up to `serial` durable. */
  commit(serial: number): void {
    this.committed = Math.max(this.committed, serial)
    for (const change of this.#changes) change.durable ||= change.serial <= serial
    for (const [name, change] of this.#last) if (change.serial <= serial) this.#last.delete(name)
    this.#trim()
  }

  /** Makes an inode's changes up to `serial` durable. */
  sync(inode: number, serial: number, dataOnly: boolean): void {
    const skipsMetadata = dataOnly && this.#type === 'ext4'
    const isDue = (change: Change): boolean =>
      change.serial <= serial &&
      change.effect.inodes.includes(inode) &&
      (change.effect.forData || !skipsMetadata)
    if (this.#type !== 'btrfs') return this.commit(this.#changes.findLast(isDue)?.serial ?? 0)
    const needed = new Set<string>()
    for (const change of this.#changes.toReversed()) {
      const { writes, needs } = change.effect
      if (!isDue(change) && !writes.some(name => needed.has(name))) continue
      change.durable = true
      for (const name of [...writes, ...needs]) needed.add(name)
    }
    // The log gets the current attributes and xattrs of each inode that it mentions.
    for (const change of this.#changes)
      change.durable ||=
        change.serial <= serial &&
        change.effect.writes.some(name => name.startsWith('attributes') && needed.has(name))
    for (const change of this.#logEdits.splice(0)) change.durable = true
    this.#trim()
  }

  /** Undoes the changes that have not reached the disk, and returns their number. */
  losePower(dice: Dice): number {
    // The kernel may have committed at any time.
    if (this.#changes.length > 0 && dice.chance(0.5))
      this.commit((this.#changes[dice.integer(this.#changes.length)] as Change).serial)
    const changes = this.#changes.splice(0)
    this.#last.clear()
    this.#logEdits = []
    for (const { effect } of changes.toReversed()) effect.undo()
    for (const { effect, durable } of changes) if (durable) effect.apply()
    return changes.filter(({ durable }) => !durable).length
  }

  #trim(): void {
    const first = this.#changes.findIndex(({ durable }) => !durable)
    this.#changes = first < 0 ? [] : this.#changes.slice(first)
  }
}
