/** The output of `volume quota … list` and `list-objects`, in GlusterFS's columns and elements. */

import { printable, type QuotaDirectory, type QuotaLimitKind } from '@ashlar/contract'
import { humanSize } from '../sizes.ts'
import { element, type XmlElement } from '../xml.ts'

const ABSENT = 'N/A'
const START = '                  Path                   Hard-limit  Soft-limit '
const END = 'Available  Soft-limit exceeded? Hard-limit exceeded?'
const HEADERS = {
  bytes: [`${START}     Used  ${END}`, '-'.repeat(127)],
  objects: [`${START}     Files       Dirs     ${END}`, '-'.repeat(143)],
}
/** Of the columns after the path. */
const WIDTHS = { bytes: [7, 14, 8, 7, 15, 20], objects: [9, 12, 10, 9, 11, 15, 20] }

function yesNo(value: boolean | undefined): string {
  if (value === undefined) return ABSENT
  return value ? 'Yes' : 'No'
}

export function listLines(kind: QuotaLimitKind, all: readonly QuotaDirectory[]): string[] {
  const amount = kind === 'bytes' ? humanSize : String
  const rows = all.map(({ path, usedBytes, files, directories, limits: { [kind]: limit } }) => {
    const cells = [
      limit === null ? ABSENT : amount(limit.hard),
      limit === null ? ABSENT : `${limit.softPercent}%(${amount(limit.soft)})`,
      ...(kind === 'bytes' ? [usedBytes] : [files, directories]).map(value => amount(value)),
      limit === null ? ABSENT : amount(limit.available),
      yesNo(limit?.softExceeded),
      yesNo(limit?.hardExceeded),
    ]
    const padded = cells.map((cell, column) => cell.padStart(WIDTHS[kind][column] ?? 0))
    return [printable(path).padEnd(40), ...padded].join(' ')
  })
  return [...HEADERS[kind], ...rows]
}

export function limitElement(kind: QuotaLimitKind, directory: QuotaDirectory): XmlElement {
  const limit = directory.limits[kind]
  const available = limit?.available ?? ABSENT
  return element('limit', [
    element('path', directory.path),
    element('hard_limit', limit?.hard ?? ABSENT),
    element('soft_limit_percent', limit === null ? ABSENT : `${limit.softPercent}%`),
    element('soft_limit_value', limit?.soft ?? ABSENT),
    ...(kind === 'bytes'
      ? [element('used_space', directory.usedBytes), element('avail_space', available)]
      : [
          element('file_count', directory.files),
          element('dir_count', directory.directories),
          element('available', available),
        ]),
    element('sl_exceeded', yesNo(limit?.softExceeded)),
    element('hl_exceeded', yesNo(limit?.hardExceeded)),
  ])
}
