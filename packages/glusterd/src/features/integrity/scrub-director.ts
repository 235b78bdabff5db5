/**
 * ScrubDirector: gives this server's bricks their bitrot settings, and keeps their reports for health,
 * events and metrics. It repeats its requests, which also reaches a brick that has restarted.
 */

import { type BrickScrub, type HealthProblem, quoted } from '@ashlar/contract'
import { delay } from '@ashlar/core'
import type { BitrotReport } from '@ashlar/brick'
import { canHeal } from '../../model/volume/healing.ts'
import { type Brick, brickName, isArbiter, type Volume } from '../../model/volume/volume.ts'
import { callBrick } from '../../system/brick-call.ts'
import { Periodic } from '../../system/periodic.ts'
import { type EventName, type Occurrence, occurrence } from '../events/catalog.ts'
import { brickId } from '../inventory/brick-id.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Figure } from '../shared/feature.ts'
import { brickSettings, hasBitrot } from './bitrot-settings.ts'

const REPEAT_MS = 2_000
const REPLY_MS_MAX = 3_000
/** A brick fetches its volfile a moment after the commit, and rejects requests until then. */
const VOLFILE_ATTEMPTS = 20
const VOLFILE_PAUSE_MS = 100
/** Of one brick, health names so many files. */
const NAMED_FILES_MAX = 10

export const SCRUB_END_FIGURE = 'ashlar_brick_scrub_end_time_seconds'

interface Reported {
  readonly volume: Volume
  readonly brick: Brick
  readonly report: BitrotReport
}

export class ScrubDirector {
  readonly #context: CommandContext
  readonly #record: (occurrences: readonly Occurrence[]) => void
  readonly #repeat: Periodic
  /** The last report of each brick, by its path. */
  readonly #reports = new Map<string, Reported>()

  constructor(context: CommandContext, record: (occurrences: readonly Occurrence[]) => void) {
    this.#context = context
    this.#record = record
    this.#repeat = new Periodic(context.pool.env, 'supervising scrubs', REPEAT_MS, () =>
      this.#direct(),
    )
  }

  wake(): void {
    this.#repeat.wake()
  }

  stop(): Promise<void> {
    return this.#repeat.stop()
  }

  /** The current reports of the volume's bricks that reply. */
  async scrubs(volume: Volume, start: boolean): Promise<Omit<BrickScrub, 'server'>[]> {
    const reports = this.#bricksOf(volume).map(async brick => {
      const report = await this.#request(volume, brick, start, VOLFILE_ATTEMPTS)
      if (report === undefined) return []
      const { logFile: log } = this.#context.bricks.spec(volume, brick)
      const { repairs: _, failure: __, seconds: ___, ...rest } = report
      return [{ ...rest, damaged: [...rest.damaged], host: brick.hostname, path: brick.path, log }]
    })
    return (await Promise.all(reports)).flat()
  }

  problems(): HealthProblem[] {
    return [...this.#reports.values()].flatMap(problemsOf)
  }

  figures(): Figure[] {
    return [...this.#reports.values()].flatMap(({ volume, brick, report }): Figure[] => {
      const labels = { volume: volume.name, host: brick.hostname, brick_path: brick.path }
      const figure = (name: string, help: string, value: number | undefined): Figure[] =>
        value === undefined ? [] : [{ name, help, labels, value }]
      const repairs = report.repairs.at(-1)?.number ?? 0
      return [
        ...figure(
          'ashlar_brick_damaged_files',
          'Files that fail their signatures.',
          report.damagedCount,
        ),
        ...figure(
          'ashlar_brick_repaired_files_total',
          'Damaged files that were repaired.',
          repairs,
        ),
        ...figure(SCRUB_END_FIGURE, 'End of the last scrub.', report.last?.ended),
      ]
    })
  }

  #bricksOf(volume: Volume): Brick[] {
    if (volume.status !== 'started' || !hasBitrot(volume)) return []
    const local = this.#context.pool.state.localBricks(volume)
    return local.filter(brick => !isArbiter(volume, volume.bricks.indexOf(brick)))
  }

  async #direct(): Promise<void> {
    const wanted = this.#context.pool.state
      .volumes()
      .flatMap(volume => this.#bricksOf(volume).map(brick => ({ volume, brick })))
    const paths = new Set(wanted.map(({ brick }) => brick.path))
    for (const path of this.#reports.keys()) if (!paths.has(path)) this.#reports.delete(path)
    await Promise.all(wanted.map(({ volume, brick }) => this.#request(volume, brick, false, 1)))
  }

  async #request(
    volume: Volume,
    brick: Brick,
    scrub: boolean,
    attempts: number,
  ): Promise<BitrotReport | undefined> {
    const { pool, bricks } = this.#context
    const request = { kind: 'bitrot', settings: brickSettings(volume), scrub } as const
    const reply = await callBrick(pool.env, bricks.spec(volume, brick), request, REPLY_MS_MAX)
    if (reply.ok) {
      const now = { volume, brick, report: reply.result }
      this.#record(eventsOf(now, this.#reports.get(brick.path)?.report))
      this.#reports.set(brick.path, now)
      return reply.result
    }
    if (reply.message === undefined || attempts <= 1) return undefined
    await delay(pool.env.clock, VOLFILE_PAUSE_MS)
    return this.#request(volume, brick, scrub, attempts - 1)
  }
}

function fileName({ path, gfid }: { path: string | null; gfid: string }): string {
  return path ?? `<gfid:${gfid}>`
}

/** Without an earlier report, only the files that are still damaged cause events. */
function eventsOf(
  { volume, brick, report }: Reported,
  before: BitrotReport | undefined,
): Occurrence[] {
  const event = (name: EventName, values: Record<string, string>): Occurrence =>
    occurrence(name, volume.name, { volume: volume.name, brick: brickName(brick), ...values })
  const known = new Set(before?.damaged.map(({ gfid }) => gfid))
  const lastRepair = (before ?? report).repairs.at(-1)?.number ?? 0
  const repairs = report.repairs.filter(({ number }) => number > lastRepair)
  const found = [...report.damaged, ...repairs].filter(({ gfid }) => !known.has(gfid))
  const ended = before !== undefined && report.last?.ended !== before.last?.ended
  const counts = { files: String(report.files), errors: String(report.errors) }
  return [
    ...found.map(file => event('BITROT_BAD_FILE', { gfid: file.gfid, path: fileName(file) })),
    ...repairs.map(file =>
      event('BITROT_FILE_REPAIRED', { gfid: file.gfid, path: fileName(file) }),
    ),
    ...(ended ? [event('BITROT_SCRUB_COMPLETE', counts)] : []),
  ]
}

function problemsOf({ volume, brick, report }: Reported): HealthProblem[] {
  const subject = { volume: volume.name, serverId: brick.peer, brickId: brickId(volume, brick) }
  const [name, place] = [quoted(volume.name), brickName(brick)]
  const status = `gluster volume bitrot ${name} scrub status`
  const named = report.damaged.slice(0, NAMED_FILES_MAX)
  const problems = named.map((file): HealthProblem => {
    const obstacle = canHeal(volume) ? file.reason : 'the volume has no redundancy'
    const damage = `File ${fileName(file)} of volume ${volume.name} does not match its signature on ${place}.`
    const common = { code: 'FILE_DAMAGED', ...subject } as const
    if (obstacle === null) {
      const reason = `${damage} The self-heal daemon repairs it when all bricks of its set are online.`
      return {
        ...common,
        severity: 'warning',
        reason,
        remedy: `gluster volume check ${name} repair`,
      }
    }
    const reason = `${damage} It cannot be repaired: ${obstacle}. After a passing read error, another scrub frees it. Otherwise delete it, and restore it from a backup.`
    return { ...common, severity: 'critical', reason, remedy: status }
  })
  const more = report.damagedCount - named.length
  if (more > 0) {
    const reason = `${more} more files on ${place} do not match their signatures. Its disk may be failing.`
    problems.push({
      code: 'FILE_DAMAGED',
      severity: 'critical',
      reason,
      remedy: status,
      ...subject,
    })
  }
  if (report.failure !== null) {
    const reason = `Bitrot detection on ${place} fails: ${report.failure}.`
    problems.push({
      code: 'SCRUB_FAILING',
      severity: 'warning',
      reason,
      remedy: status,
      ...subject,
    })
  }
  return problems
}
