/** The differences between the bricks' reports of two rounds. */

import { isDeepStrictEqual } from 'node:util'
import type { UsageReport } from '@ashlar/brick'
import type { Reports } from './sum.ts'

/** By brick id, for every brick of the later round. `removed` has gfids. */
export type ReportChanges = Record<string, { changed: UsageReport[]; removed: string[] }>

export const NO_REPORTS: Reports = new Map()

export function changesBetween(before: Reports, after: Reports): ReportChanges {
  return Object.fromEntries(
    [...after].map(([brick, reports]) => {
      const old = byGfid(before.get(brick))
      const changed = reports.filter(report => !isDeepStrictEqual(old.get(report.gfid), report))
      for (const { gfid } of reports) old.delete(gfid)
      return [brick, { changed, removed: [...old.keys()] }]
    }),
  )
}

export function applyChanges(before: Reports, changes: ReportChanges): Reports {
  return new Map(
    Object.entries(changes).map(([brick, { changed, removed }]) => {
      const reports = byGfid([...(before.get(brick) ?? []), ...changed])
      for (const gfid of removed) reports.delete(gfid)
      return [brick, [...reports.values()]]
    }),
  )
}

export function countChanges(changes: ReportChanges): number {
  return Object.values(changes).reduce((sum, { changed }) => sum + changed.length, 0)
}

function byGfid(reports: readonly UsageReport[] = []): Map<string, UsageReport> {
  return new Map(reports.map(report => [report.gfid, report]))
}
