/** A volume's quota settings and limits, and their changes. Settings are options, as in GlusterFS. */

import {
  ManagementError,
  QUOTA_LIMITS_MAX,
  type QuotaChange,
  type QuotaSettingsView,
} from '@ashlar/contract'
import { gfidText, parseOptions, ROOT_GFID } from '@ashlar/core'
import { type Limit, type LimitKind, type LimitRecord, quotaOptions } from '@ashlar/brick'
import { isOn } from '../volgen/switches.ts'
import { changed, type Volume } from '../volume/volume.ts'
import { withOptions } from './with-options.ts'

/** The translator's option for each setting. The volume's key is `features.OPTION`. */
const TUNING = {
  defaultSoftPercent: 'default-soft-limit',
  softTimeoutSeconds: 'soft-timeout',
  hardTimeoutSeconds: 'hard-timeout',
  alertSeconds: 'alert-time',
} as const
export const DEEM_STATFS = 'features.quota-deem-statfs'
const ROOT = gfidText(ROOT_GFID)

export function hasQuota(volume: Volume): boolean {
  return isOn(volume.options, 'features.quota')
}

export function quotaRefused(message: string): ManagementError {
  return new ManagementError('QUOTA_REFUSED', message)
}

export function requireQuota(volume: Volume): void {
  if (!hasQuota(volume)) throw quotaRefused('Quota is disabled, please enable quota')
}

export function limitsOf(volume: Volume): readonly LimitRecord[] {
  return hasQuota(volume) ? (volume.quota?.limits ?? []) : []
}

export function quotaSettingsOf(volume: Volume): QuotaSettingsView {
  const stored = Object.values(TUNING).flatMap((option): [string, string][] => {
    const value = volume.options.get(`features.${option}`)
    return value === undefined ? [] : [[option, value]]
  })
  const values = parseOptions(quotaOptions, new Map(stored))
  return {
    enabled: hasQuota(volume),
    defaultSoftPercent: values['default-soft-limit'],
    softTimeoutSeconds: values['soft-timeout'],
    hardTimeoutSeconds: values['hard-timeout'],
    alertSeconds: values['alert-time'],
  }
}

/** Throws ManagementError with GlusterFS's reasons. */
export function withQuotaChange(volume: Volume, change: QuotaChange): Volume {
  const { enabled } = change
  if (Object.values(change).every(value => value === undefined))
    throw new ManagementError('REQUEST_INVALID', 'No setting is given')
  // GlusterFS before 3.7 had quota without inode quota.
  const partly = hasQuota(volume) && !isOn(volume.options, 'features.inode-quota')
  if (enabled === true && hasQuota(volume) && !partly)
    throw quotaRefused('Quota is already enabled')
  if (enabled === false && !hasQuota(volume)) throw quotaRefused('Quota is already disabled')
  if (enabled === undefined) requireQuota(volume)
  const options = new Map(volume.options)
  for (const key of enabled === undefined ? [] : ['features.quota', 'features.inode-quota'])
    options.set(key, enabled === true ? 'on' : 'off')
  for (const [member, option] of Object.entries(TUNING)) {
    const value = change[member as keyof typeof TUNING]
    const unit = member === 'defaultSoftPercent' ? '%' : ''
    if (enabled === false) options.delete(`features.${option}`)
    else if (value !== undefined) options.set(`features.${option}`, `${value}${unit}`)
  }
  if (enabled === false) {
    options.delete(DEEM_STATFS)
    return { ...withOptions(volume, options), quota: undefined }
  }
  if (hasQuota(volume)) return withOptions(volume, options)
  const next = withOptions(volume, options.set(DEEM_STATFS, 'on'))
  return { ...next, quotaVersion: volume.quotaVersion + 1, quota: { version: 1, limits: [] } }
}

/** Sets a limit, or removes it. `deleted` has the gfids of limited directories that no longer exist. */
export function withLimit(
  volume: Volume,
  { gfid, kind }: { readonly gfid: string; readonly kind: LimitKind },
  limit: Limit | undefined,
  deleted: ReadonlySet<string> = new Set(),
): Volume {
  requireQuota(volume)
  const version = (volume.quota?.version ?? 0) + 1
  const limits = limitsOf(volume).filter(record => !deleted.has(record.gfid))
  const found = limits.findIndex(record => record.gfid === gfid && record.kind === kind)
  const records = limit === undefined ? [] : [{ gfid, kind, serial: version, limit }]
  limits.splice(found < 0 ? limits.length : found, 1, ...records)
  if (limits.length > QUOTA_LIMITS_MAX && found < 0)
    throw new ManagementError('LIMIT_EXCEEDED', `A volume can have ${QUOTA_LIMITS_MAX} limits`)
  return changed(volume, { quota: { version, limits } })
}

/** The byte limit of the whole volume, if the definition has its value. */
export function rootLimitOf(volume: Volume): Limit | undefined {
  return rootRecordOf(volume)?.limit ?? undefined
}

/** The record has no value if GlusterFS has set the limit. */
export function rootRecordOf(volume: Volume): LimitRecord | undefined {
  return limitsOf(volume).find(({ gfid, kind }) => gfid === ROOT && kind === 'bytes')
}

/** Limits the whole volume, and enables quota if necessary. */
export function withRootLimit(
  volume: Volume,
  hard: number,
  softPercent = rootLimitOf(volume)?.softPercent ?? null,
): Volume {
  const enabled = hasQuota(volume) ? volume : withQuotaChange(volume, { enabled: true })
  return withLimit(enabled, { gfid: ROOT, kind: 'bytes' }, { hard, softPercent })
}
