/**
 * Monitor: health problems, metrics and events from the latest sums. Only the leader of a volume's
 * running bricks reports them, so that a pool has each once.
 */

import {
  type HealthProblem,
  printable,
  type QuotaDirectory,
  type QuotaLimitKind,
  type QuotaLimitView,
  quoted,
  sizeText,
} from '@ashlar/contract'
import { LIMIT_KINDS } from '@ashlar/brick'
import { quotaSettingsOf } from '../../model/changes/quota.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { type Occurrence, occurrence } from '../events/catalog.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Figure } from '../shared/feature.ts'
import { isEnforced } from './feeder.ts'
import type { Sum, Summer } from './summer.ts'
import { quotaView } from './view.ts'

/** Of one volume, health names so many directories. */
const NAMED_MAX = 20
/** With an `alert-time` of 0, every sum would cause an event. */
const ALERT_SECONDS_MIN = 60

interface Limited {
  readonly volume: Volume
  readonly directory: QuotaDirectory
  readonly kind: QuotaLimitKind
  readonly limit: QuotaLimitView
  readonly used: number
}

export class Monitor {
  readonly #context: CommandContext
  readonly #summer: Summer
  readonly #record: (occurrences: readonly Occurrence[]) => void
  /** By volume id, and then by limit: when its last event was recorded (monotonic). */
  readonly #alerted = new Map<string, Map<string, number>>()

  constructor(
    context: CommandContext,
    summer: Summer,
    record: (occurrences: readonly Occurrence[]) => void,
  ) {
    this.#context = context
    this.#summer = summer
    this.#record = record
  }

  observe({ volume }: Sum): void {
    const now = this.#context.pool.env.clock.monotonic()
    const pauseMs = Math.max(ALERT_SECONDS_MIN, quotaSettingsOf(volume).alertSeconds) * 1000
    const before = this.#alerted.get(volume.id)
    const alerted = new Map<string, number>()
    for (const { directory, kind, limit, used } of this.#limitsOf(volume)) {
      const key = `${kind} ${directory.gfid}`
      const last = before?.get(key) ?? Number.NEGATIVE_INFINITY
      if (now - last < pauseMs) alerted.set(key, last)
      else if (limit.softExceeded) {
        alerted.set(key, now)
        const values = { Usage: `${used} ${kind}`, volume: volume.name, path: directory.path }
        const shown = kind === 'bytes' ? { ...values, Usage: sizeText(used) } : values
        // Programs read the exact figure from the message.
        const { summary } = occurrence('QUOTA_CROSSED_SOFT_LIMIT', volume.name, shown)
        this.#record([{ ...occurrence('QUOTA_CROSSED_SOFT_LIMIT', volume.name, values), summary }])
      }
    }
    if (alerted.size > 0) this.#alerted.set(volume.id, alerted)
    else this.#alerted.delete(volume.id)
  }

  problems(): HealthProblem[] {
    return this.#context.pool.state.volumes().flatMap(volume =>
      this.#limitsOf(volume)
        .filter(({ limit }) => limit.softExceeded)
        .toSorted((a, b) => b.used / b.limit.hard - a.used / a.limit.hard)
        .slice(0, NAMED_MAX)
        .map(problemOf),
    )
  }

  figures(): Figure[] {
    const all = this.#context.pool.state.volumes().flatMap(volume => this.#limitsOf(volume))
    return all.flatMap(({ volume, directory, kind, limit, used }) => {
      const labels = { volume: volume.name, path: labelOf(directory.path) }
      const figure = (name: string, help: string, value: number): Figure => ({
        name: `ashlar_quota_${name}_${kind}`,
        help: `${help} of a limited directory, in ${kind}.`,
        labels,
        value,
      })
      return [
        figure('used', 'The usage', used),
        figure('soft_limit', 'The soft limit', limit.soft),
        figure('hard_limit', 'The hard limit', limit.hard),
      ]
    })
  }

  #limitsOf(volume: Volume): Limited[] {
    const sum = isEnforced(volume) ? this.#summer.last(volume) : undefined
    if (sum === undefined || !this.#context.pool.leads(sum.replied)) return []
    return quotaView(volume, sum).directories.flatMap(directory =>
      LIMIT_KINDS.flatMap(kind => {
        const limit = directory.limits[kind]
        const used =
          kind === 'bytes' ? directory.usedBytes : directory.files + directory.directories
        return limit === null ? [] : [{ volume, directory, kind, limit, used }]
      }),
    )
  }
}

/** A full directory is a warning: the volume works as it was told to. */
function problemOf({ volume, directory: { path }, kind, limit }: Limited): HealthProblem {
  const [verb, value] = kind === 'bytes' ? ['limit-usage', 'SIZE'] : ['limit-objects', 'NUMBER']
  const hard = kind === 'bytes' ? sizeText(limit.hard) : `${limit.hard} ${kind}`
  const state = limit.hardExceeded
    ? `has reached its limit of ${hard}, and cannot grow`
    : `has exceeded ${limit.softPercent} % of its limit of ${hard}`
  return {
    code: limit.hardExceeded ? 'QUOTA_FULL' : 'QUOTA_FILLING',
    severity: 'warning',
    reason: `Directory ${path} of volume ${volume.name} ${state}.`,
    remedy: `gluster volume quota ${quoted(volume.name)} ${verb} ${quoted(path)} ${value}`,
    volume: volume.name,
    subject: `${kind} ${path}`,
  }
}

/** Prometheus needs UTF-8, and drops duplicate series. A literal `\xe9` must therefore differ from the escaped byte. */
function labelOf(path: string): string {
  return path.replace(/\\(?=x(5c|[89a-f][\da-f]))/g, '\\x5c').replace(/\p{Cs}/gu, printable)
}
