/**
 * The shape of one row of the option table, and what a row means for volumes and volfiles.
 */

import type { OptionSchema, OptionSpec } from '@ashlar/core'
import { xlators } from '@ashlar/host'

/** Types of values, as libglusterfs/src/options.c checks them. */
export type ValueKind =
  | 'any'
  | 'string'
  | 'list'
  | 'int'
  | 'size'
  | 'percent'
  | 'percent-or-size'
  | 'bool'
  | 'xlator'
  | 'path'
  | 'time'
  | 'double'
  | 'address'
  | 'address-list'
  | 'priority-list'
  | 'size-list'
  | 'mount-auth'

/** One key of `volume set` on one translator. */
export interface OptionRow {
  readonly key: string
  /** Type of the translator that takes it. */
  readonly xlator: string
  /** Name of the option in volfiles. */
  readonly option: string
  /** Set when code decides what the key does; its option is then never written by the table. */
  readonly handler?: string
  /** The default that is written into volfiles when the key is not set. */
  readonly mapDefault?: string
  /** The translator's own default, never written. */
  readonly default?: string
  readonly kind?: ValueKind
  readonly min?: number
  readonly max?: number
  readonly values?: readonly string[]
  /** Op-version that a volume with this key needs. */
  readonly opVersion: number
  /** Clients need the op-version too. */
  readonly client?: boolean
  /** The option adds or removes a translator. */
  readonly toggle?: boolean
  /** Only `reset … force` removes it. */
  readonly keptByReset?: boolean
  readonly neverReset?: boolean
  /** Belongs to the pool (`volume set all`), not to a volume. */
  readonly global?: boolean
  /** Shown by `volume set help`. */
  readonly documented?: boolean
  /** Not shown by `volume get V all`. */
  readonly unlisted?: boolean
  /** Name of a further check. */
  readonly rule?: string
}

/**
 * A row as it is written. It omits the kind, range, values and default that the translator's schema
 * declares, and states them only where GlusterFS's `volume set` is stricter or prints another default.
 */
export type DeclaredRow = Omit<OptionRow, 'default'> & {
  /** Null: `volume get` prints no default, although the translator has one. */
  readonly default?: string | null
}

/** The translator's declaration of the option; undefined if Ashlar lacks either. */
export function schemaOf(row: Pick<OptionRow, 'xlator' | 'option'>): OptionSpec | undefined {
  const schema: OptionSchema | undefined = xlators.get(row.xlator)?.options
  return schema !== undefined && Object.hasOwn(schema, row.option) ? schema[row.option] : undefined
}

/** Completes a row from the translator's schema. */
export function completeRow(row: DeclaredRow): OptionRow {
  const { kind, min, max, values, default: fallback } = schemaOf(row) ?? {}
  const fields = Object.entries({ kind, min, max, values, default: fallback, ...row })
  return Object.fromEntries(
    fields.filter(([, value]) => value !== undefined && value !== null),
  ) as unknown as OptionRow
}
