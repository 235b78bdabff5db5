/** A difference between the bricks of a set. */

export type FindingKind =
  | 'missing'
  | 'extra'
  | 'identity'
  | 'attributes'
  | 'data'
  | 'outdated'
  | 'handle'
  | 'orphan'
  | 'linkto'
  | 'piece'
  | 'shard'

export interface Finding {
  readonly kind: FindingKind
  /** `<gfid:…>` if no brick knows a path. */
  readonly path: string
  /** The damaged bricks. If that is unknown, all that were compared. */
  readonly bricks: readonly string[]
  readonly cause: string
  /** `found`: a repair would fix it. `unrepaired`: it cannot, or has failed. */
  readonly outcome: 'found' | 'repaired' | 'unrepaired'
  /** Why it is not repaired, or where the repair has kept data. */
  readonly note?: string | undefined
}
