/**
 * The content of `volume set help`: every documented key with its default and description.
 */

import type { OptionHelp } from '@ashlar/contract'
import { OPTION_DOCS } from './docs.ts'
import { schemaOf } from './row.ts'
import { type Support, supportOf } from './support.ts'
import { OPTION_TABLE } from './table.ts'

const REMARKS: Readonly<Record<Support, string | undefined>> = {
  works: undefined,
  'no-effect': 'Stored, but without effect in Ashlar.',
  missing: 'Ashlar lacks this feature and refuses to enable it.',
}

/** One entry for each documented key, in the order of the table. */
export function optionHelp(): OptionHelp[] {
  const seen = new Set<string>()
  const entries: OptionHelp[] = []
  for (const row of OPTION_TABLE) {
    if (row.documented !== true || seen.has(row.key)) continue
    seen.add(row.key)
    const doc = OPTION_DOCS[row.key] ?? schemaOf(row)?.doc
    entries.push({
      key: row.key,
      default: row.mapDefault ?? row.default ?? null,
      description: [doc, REMARKS[supportOf(row.key)]].join(' ').trim(),
    })
  }
  return entries
}
