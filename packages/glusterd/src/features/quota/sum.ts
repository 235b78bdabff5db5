/**
 * Sums the bricks' reports. A set has the maximum of its bricks, scaled on disperse. A stripe adds the
 * bytes of its sets, and distribute also adds the files. Every subvolume has every directory.
 */

import {
  addUsage,
  largerUsage,
  type LimitKind,
  type LimitRecord,
  noUsage,
  type QuotaSettings,
  type Total,
  type Usage,
  type UsageReport,
} from '@ashlar/brick'
import { inSets } from '../../model/volume/topology.ts'
import { isArbiter, setWidth, stripeWidth, type Volume } from '../../model/volume/volume.ts'

/** By brick id. */
export type Reports = ReadonlyMap<string, readonly UsageReport[]>

export interface Summed extends Omit<UsageReport, 'limits'> {
  /** The newest value of each kind. */
  readonly limits: ReadonlyMap<LimitKind, LimitRecord>
  readonly sets: readonly Usage[]
  readonly subvolumes: readonly Usage[]
}

export function brickSettings(volume: Volume, index: number): QuotaSettings {
  const dataCount = volume.kind === 'disperse' ? volume.disperseCount - volume.redundancyCount : 1
  return {
    version: volume.quotaVersion,
    sets: volume.bricks.length / setWidth(volume),
    scale: isArbiter(volume, index) ? 0 : dataCount,
  }
}

/** By gfid. */
export function sumReports(volume: Volume, reports: Reports): Map<string, Summed> {
  const byGfid = new Map<string, (UsageReport | undefined)[]>()
  for (const [index, { id }] of volume.bricks.entries()) {
    for (const report of reports.get(id) ?? []) {
      const row = byGfid.getOrInsertComputed(report.gfid, () => volume.bricks.map(() => undefined))
      row[index] = report
    }
  }
  return new Map([...byGfid].map(([gfid, row]) => [gfid, sumOne(volume, row)]))
}

function sumOne(volume: Volume, row: readonly (UsageReport | undefined)[]): Summed {
  const scaled = row.map((report, index): Usage => {
    const usage = report?.usage ?? noUsage()
    return { ...usage, bytes: usage.bytes * brickSettings(volume, index).scale }
  })
  const sets = inSets(scaled, setWidth(volume)).map(bricks => bricks.reduce(largerUsage))
  const subvolumes = inSets(sets, stripeWidth(volume)).map(stripe => ({
    ...stripe.reduce(largerUsage),
    bytes: stripe.reduce((bytes, set) => bytes + set.bytes, 0),
  }))
  const usage = noUsage()
  for (const subvolume of subvolumes) addUsage(usage, subvolume)
  usage.directories = subvolumes.reduce(largerUsage).directories
  const present = row.filter(report => report !== undefined)
  const records = present.flatMap(({ limits }) => limits).filter(({ limit }) => limit !== null)
  return {
    ...(present[0] as UsageReport),
    parents: [...new Set(present.flatMap(({ parents }) => parents))],
    counting: present.some(({ counting }) => counting),
    unreadable: present.reduce((sum, { unreadable = 0 }) => sum + unreadable, 0),
    limits: new Map(records.toSorted((a, b) => a.serial - b.serial).map(each => [each.kind, each])),
    usage,
    sets,
    subvolumes,
  }
}

/** A total as the brick at `index` needs it. An arbiter cannot count the bytes of its own set. */
export function totalFor(volume: Volume, index: number, summed: Summed): Total {
  const { gfid, usage, parents, counting, sets, subvolumes } = summed
  const set = Math.floor(index / setWidth(volume))
  const elsewhere = {
    bytes: usage.bytes - (isArbiter(volume, index) ? 0 : (sets[set]?.bytes ?? 0)),
    files: usage.files - (subvolumes[Math.floor(set / stripeWidth(volume))]?.files ?? 0),
    directories: usage.directories,
  }
  return { gfid, usage, parents, counting, elsewhere }
}
