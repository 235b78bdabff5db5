/** A sum as the API shows it. */

import {
  printable,
  type QuotaDirectory,
  type QuotaLimitView,
  type QuotaView,
} from '@ashlar/contract'
import { amountOf, type LimitKind } from '@ashlar/brick'
import { limitsOf, quotaSettingsOf } from '../../model/changes/quota.ts'
import { isOn } from '../../model/volgen/switches.ts'
import { brickName, type Volume } from '../../model/volume/volume.ts'
import type { Sum } from './summer.ts'

/** Without `gfids`, the limited directories. One that no brick has is left out. */
export function quotaView(
  volume: Volume,
  sum: Sum | undefined,
  gfids?: readonly string[],
): QuotaView {
  const settings = quotaSettingsOf(volume)
  const wanted = gfids ?? [...new Set(limitsOf(volume).map(({ gfid }) => gfid))]
  const directories = wanted.flatMap((gfid): QuotaDirectory[] => {
    const summed = sum?.objects.get(gfid)
    if (summed === undefined) return []
    const { path, usage, counting } = summed
    const limitView = (kind: LimitKind): QuotaLimitView | null => {
      const limit = summed.limits.get(kind)?.limit ?? null
      if (limit === null) return null
      const { hard } = limit
      const used = amountOf(usage, kind)
      const softPercent = limit.softPercent ?? settings.defaultSoftPercent
      const soft = Math.floor((hard * softPercent) / 100)
      const available = Math.max(0, hard - used)
      return {
        hard,
        softPercent,
        soft,
        available,
        softExceeded: used >= soft,
        hardExceeded: used >= hard,
      }
    }
    const limits = { bytes: limitView('bytes'), objects: limitView('objects') }
    const { bytes: usedBytes, ...objects } = usage
    return [{ path, gfid, usedBytes, ...objects, counting, limits }]
  })
  const warnings = [
    ...(sum?.silent ?? []).map(
      set => `${set.map(brickName).join(', ')}: no reply, so the usage may be outdated.`,
    ),
    ...directories
      .filter(({ counting }) => counting)
      .map(({ path }) => `${printable(path)} is still being counted, so its usage is an estimate.`),
    ...directories
      .filter(({ gfid }) => (sum?.objects.get(gfid)?.unreadable ?? 0) > 0)
      .map(
        ({ path }) =>
          `${printable(path)} has objects that a brick cannot read and count. Its log names them.`,
      ),
  ]
  const sharded = isOn(volume.options, 'features.shard')
  return {
    volume: volume.name,
    ...settings,
    directories,
    ...(sharded && { sharded }),
    ...(warnings.length > 0 && { warnings }),
  }
}
