/**
 * Compares two servers' copies of a volume by their meaning. Each release of GlusterFS writes its
 * own set of keys, and an upgrade rewrites the files of some servers only. GlusterFS then rejects
 * those peers because a checksum differs, although all serve the same volume.
 */

import { parseBoolean, parseSize, parseTime } from '@ashlar/core'
import { completeKey, isUserKey, rowsOf } from '../model/options/lookup.ts'
import type { OptionRow } from '../model/options/row.ts'
import { ADDRESS_FAMILY, brickName, type Volume } from '../model/volume/volume.ts'
import { volumeLines } from '../store/volume-file.ts'

/** A line of `info`, and its value in each copy. */
export interface Difference {
  readonly key: string
  readonly values: readonly [one: string | undefined, other: string | undefined]
}

/**
 * Keys that each release derives from the others, or that only label a snapshot's storage. Ashlar
 * serves no gNFS, and an upgrade adds or drops `nfs.disable`.
 */
const IGNORED = /^(sub_count|(client-)?op-version|snap_plugin|restored_from_snapname.*|nfs\..*)$/
const BRICK_KEY = /^brick-\d+$/
/** Without the option, the default of these keys depends on the type of the volume. */
const WITHOUT_FIXED_DEFAULT = /^(cluster\.quorum-|performance\.client-io-threads$)/

export function volumeDifferences(one: Volume, other: Volume): Difference[] {
  const [first, second] = [linesOf(one), linesOf(other)]
  const lines = [...new Set([...first.keys(), ...second.keys()])]
    .filter(key => meaningOf(key, first.get(key)) !== meaningOf(key, second.get(key)))
    .map((key): Difference => ({ key, values: [first.get(key), second.get(key)] }))
  return [...lines, ...brickDifferences(one, other)]
}

/** The lines that have an effect, by their current keys. */
function linesOf(volume: Volume): Map<string, string> {
  const options = [...volume.options].flatMap(([key, value]): [string, string][] => {
    const known = isUserKey(key) ? key : completeKey(key)
    return known === undefined ? [] : [[known, value]]
  })
  const lines = [...volumeLines({ ...volume, options: new Map() }), ...options]
  return new Map(
    lines
      .filter(([key]) => !IGNORED.test(key) && !BRICK_KEY.test(key))
      .map(([key, value]) => [key.replace(/^slave(?=\d+$)/, 'secondary'), value]),
  )
}

/** Equal for all spellings of a value, and for a default and the absence of the line. */
function meaningOf(key: string, text: string | undefined): unknown {
  if (key === 'stripe_count') return Math.max(Number(text ?? 1), 1)
  if (key === ADDRESS_FAMILY) return text ?? 'inet'
  const rows = rowsOf(key)
  const row = rows.find(({ kind }) => kind !== undefined) ?? rows[0]
  if (row === undefined) return text
  const value =
    text ?? (WITHOUT_FIXED_DEFAULT.test(key) ? undefined : (row.mapDefault ?? row.default))
  return value === undefined ? undefined : (parsedValue(row, value) ?? value)
}

function parsedValue({ kind }: OptionRow, text: string): unknown {
  switch (kind) {
    case 'size':
      return parseSize(text)
    case 'time':
      return parseTime(text)
    case 'address-list':
      return [...new Set(text.split(','))].sort().join()
    case 'bool':
    case 'string':
    case undefined:
      return parseBoolean(text)
    default:
      return undefined
  }
}

/** A server may be recorded by its name in one copy, and by its address in the other. */
function brickDifferences(one: Volume, other: Volume): Difference[] {
  return one.bricks.flatMap((brick, index): Difference[] => {
    const twin = other.bricks[index]
    if (twin === undefined) return []
    const isSameServer = brick.peer === twin.peer || brick.hostname === twin.hostname
    if (isSameServer && brick.path === twin.path) return []
    return [{ key: `brick-${index}`, values: [brickName(brick), brickName(twin)] }]
  })
}
