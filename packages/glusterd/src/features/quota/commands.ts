/** `volume quota`. */

import { posix } from 'node:path'
import type { Limit } from '@ashlar/brick'
import {
  type LimitRequest,
  ManagementError,
  QUOTA_LIMITS_MAX,
  type QuotaChange,
  type QuotaView,
} from '@ashlar/contract'
import {
  limitsOf,
  quotaRefused,
  requireQuota,
  rootRecordOf,
  withLimit,
  withQuotaChange,
} from '../../model/changes/quota.ts'
import { withVolume } from '../../model/definition/definition.ts'
import { isOn } from '../../model/volgen/switches.ts'
import { serversOf, type Volume } from '../../model/volume/volume.ts'
import { type EventName, type Occurrence, occurrence } from '../events/catalog.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { isEnforced } from './feeder.ts'
import { QUOTA_LOCATE } from './procedures.ts'
import { PLAIN_SUM, type Summer } from './summer.ts'
import { quotaView } from './view.ts'

/** A reply waits this long for scans, and then has estimates. */
const SCAN_MS_MAX = 3000
/** For a directory without a limit there is no estimate. */
const PATH_SCAN_SECONDS = 45
const LOCATE_MS_MAX = 5000

const SETTING_EVENTS = {
  defaultSoftPercent: ['QUOTA_DEFAULT_SOFT_LIMIT', 'default-soft-limit'],
  softTimeoutSeconds: ['QUOTA_SOFT_TIMEOUT', 'soft-timeout'],
  hardTimeoutSeconds: ['QUOTA_HARD_TIMEOUT', 'hard-timeout'],
  alertSeconds: ['QUOTA_ALERT_TIME', 'time'],
} as const

interface ViewRequest {
  readonly path?: string | undefined
  /** The gfids of the directories to scan again. */
  readonly recount?: string[]
  readonly waitSeconds?: number | undefined
}

export class QuotaCommands {
  readonly #context: CommandContext
  readonly #summer: Summer
  readonly #record: (occurrences: readonly Occurrence[]) => void

  constructor(
    context: CommandContext,
    summer: Summer,
    record: (occurrences: readonly Occurrence[]) => void,
  ) {
    this.#context = context
    this.#summer = summer
    this.#record = record
  }

  async view(name: string, { path, recount, waitSeconds }: ViewRequest = {}): Promise<QuotaView> {
    const volume = this.#context.find(name)
    if (path === undefined && !isEnforced(volume)) return quotaView(volume, undefined)
    await this.#context.pool.links.settled()
    const measure = path === undefined ? undefined : [await this.#locate(volume, path)]
    const limited = measure?.every(wanted => limitsOf(volume).some(({ gfid }) => gfid === wanted))
    const waitMs = limited === false ? (waitSeconds ?? PATH_SCAN_SECONDS) * 1000 : SCAN_MS_MAX
    const sum = await this.#summer.sum(volume, {
      ...PLAIN_SUM,
      measure: measure ?? [],
      only: measure,
      recount,
      waitMs,
    })
    return quotaView(volume, sum, measure)
  }

  async change(name: string, change: QuotaChange): Promise<QuotaView> {
    const { enabled } = change
    const warnings = await this.#context.change(() => {
      requireStarted(this.#context.find(name))
      return commitQuota(this.#context, name, volume => withQuotaChange(volume, change))
    })
    if (enabled !== undefined) this.#event(enabled ? 'QUOTA_ENABLE' : 'QUOTA_DISABLE', name)
    for (const [member, [event, key]] of Object.entries(SETTING_EVENTS)) {
      const value = change[member as keyof typeof SETTING_EVENTS]
      if (value !== undefined) this.#event(event, name, { [key]: String(value) })
    }
    return withWarnings(await this.view(name), warnings)
  }

  async setLimit(
    name: string,
    { path, kind, hard, softPercent, brief }: LimitRequest,
  ): Promise<QuotaView> {
    const changed = await this.#context.change(async () => {
      const volume = this.#context.find(name)
      const gfid = await this.#locate(volume, path)
      const suspects = this.#possiblyDeleted(volume, gfid, kind)
      const { objects, replied } = await this.#summer.sum(volume, {
        ...PLAIN_SUM,
        only: [gfid, ...suspects],
      })
      const present = objects.get(gfid)?.limits.get(kind)?.limit?.softPercent ?? null
      const certain = replied.length === volume.bricks.length ? suspects : []
      const deleted = new Set(certain.filter(each => !objects.has(each)))
      const limit = { hard, softPercent: softPercent ?? present }
      const notes = await commitQuota(this.#context, name, latest =>
        withLimit(latest, { gfid, kind }, limit, deleted),
      )
      const sharded = isOn(volume.options, 'features.shard') && posix.resolve(path) !== '/'
      const note = 'Of a sharded file, only the first block counts against a limit below /.'
      return { gfid, warnings: sharded ? [...notes, note] : notes }
    })
    const event = kind === 'bytes' ? 'QUOTA_SET_USAGE_LIMIT' : 'QUOTA_SET_OBJECTS_LIMIT'
    this.#event(event, name, { path, limit: String(hard) })
    return this.#reply(name, changed, brief)
  }

  /** The limit on the bytes of `/`. Only the bricks have its value if GlusterFS has set it. */
  async rootLimit(volume: Volume): Promise<Limit | undefined> {
    const record = rootRecordOf(volume)
    if (record?.limit !== null) return record?.limit
    const gfid = await this.#locate(volume, '/')
    const { objects } = await this.#summer.sum(volume, { ...PLAIN_SUM, only: [gfid] })
    return objects.get(gfid)?.limits.get('bytes')?.limit ?? undefined
  }

  async removeLimit(
    name: string,
    { path, kind, brief }: Pick<LimitRequest, 'path' | 'kind' | 'brief'>,
  ): Promise<QuotaView> {
    const changed = await this.#context.change(async () => {
      const gfid = await this.#locate(this.#context.find(name), path)
      const warnings = await commitQuota(this.#context, name, volume => {
        if (!limitsOf(volume).some(record => record.gfid === gfid && record.kind === kind))
          throw quotaRefused(`${path} has no limit on its ${kind}`)
        return withLimit(volume, { gfid, kind }, undefined)
      })
      return { gfid, warnings }
    })
    const event = kind === 'bytes' ? 'QUOTA_REMOVE_USAGE_LIMIT' : 'QUOTA_REMOVE_OBJECTS_LIMIT'
    this.#event(event, name, { path })
    return this.#reply(name, changed, brief)
  }

  async recount(name: string, path: string | undefined): Promise<QuotaView> {
    const volume = this.#context.find(name)
    requireStarted(volume)
    requireQuota(volume)
    const all = limitsOf(volume).map(({ gfid }) => gfid)
    const recount = path === undefined ? all : [await this.#locate(volume, path)]
    return this.view(name, { path, recount })
  }

  /** The sum also gives the bricks the changed limit. */
  async #reply(
    name: string,
    { gfid, warnings }: { readonly gfid: string; readonly warnings: readonly string[] },
    brief = false,
  ): Promise<QuotaView> {
    if (!brief) return withWarnings(await this.view(name), warnings)
    const volume = this.#context.find(name)
    const sum = await this.#summer.sum(volume, { ...PLAIN_SUM, only: [gfid], waitMs: SCAN_MS_MAX })
    return withWarnings(quotaView(volume, sum, [gfid]), warnings)
  }

  /** The limited directories that the last sum did not find; all of them if a new limit would not fit. */
  #possiblyDeleted(volume: Volume, gfid: string, kind: LimitRequest['kind']): string[] {
    const limits = limitsOf(volume)
    const isNew = !limits.some(each => each.gfid === gfid && each.kind === kind)
    if (isNew && limits.length >= QUOTA_LIMITS_MAX) return limits.map(each => each.gfid)
    const last = this.#summer.last(volume)
    if (last === undefined) return []
    return limitsOf(last.volume)
      .map(each => each.gfid)
      .filter(each => !last.objects.has(each))
  }

  /** The gfid that most bricks have for the directory. */
  async #locate(volume: Volume, path: string): Promise<string> {
    requireStarted(volume)
    requireQuota(volume)
    if (path.includes('\0')) throw new ManagementError('REQUEST_INVALID', 'The path has a NUL byte')
    const request = { volume: volume.name, path: posix.resolve(path) }
    const servers = serversOf(volume.bricks)
    const outcomes = await this.#context.callAll(
      servers,
      QUOTA_LOCATE,
      () => request,
      LOCATE_MS_MAX,
    )
    const gfids = outcomes.flatMap(({ reply }) => reply?.gfids ?? [])
    const votes = (gfid: string): number => gfids.filter(each => each === gfid).length
    const [gfid] = gfids.toSorted((a, b) => votes(b) - votes(a))
    if (gfid !== undefined) return gfid
    const [reason] = outcomes.flatMap(({ reply }) => reply?.reasons ?? [])
    if (reason === undefined)
      throw quotaRefused(
        `No brick of volume ${volume.name} can look up ${path}. Check gluster volume status.`,
      )
    const message = `Failed to get trusted.gfid attribute on path ${path}. Reason : ${reason}`
    throw new ManagementError('DIRECTORY_NOT_FOUND', message)
  }

  #event(event: EventName, volume: string, values: Record<string, string> = {}): void {
    this.#record([occurrence(event, volume, { volume, ...values })])
  }
}

/** Commits and applies a change of a volume's quota. Resolves with the warnings. */
export async function commitQuota(
  context: CommandContext,
  name: string,
  plan: (volume: Volume) => Volume,
): Promise<readonly string[]> {
  await context.pool.store.update(definition => {
    context.requireIdle(definition, name)
    return withVolume(definition, plan(context.find(name)))
  })
  return (await context.apply({ volume: name })).warnings
}

function requireStarted({ status }: Volume): void {
  if (status === 'started') return
  const message = 'Volume is stopped, start volume before executing quota command.'
  throw new ManagementError('VOLUME_NOT_STARTED', message)
}

function withWarnings(view: QuotaView, more: readonly string[]): QuotaView {
  return more.length === 0 ? view : { ...view, warnings: [...more, ...(view.warnings ?? [])] }
}
