/** Before a shutdown: waits for the heals that need this server's bricks as their source. */

import { delay, Dict, type Env, SOLE_SOURCES, type SoleSourcesReport } from '@ashlar/core'
import { callProcess } from './control-call.ts'

const POLL_MS = 1000
const REPORT_MS = 10_000
/** The first count is short, so that the log soon has the reason for the wait. Later ones get the time that is left. */
const COUNT_MS_MIN = 5000
/** The time for a reply, beyond that of the count. */
const ANSWER_MS = 10_000

export interface HealWait {
  readonly env: Env
  readonly limitMs: number
  readonly say: (line: string) => void
}

/** Returns the report of the self-heal daemon with this control socket, or undefined if it gives none. */
export async function querySoleSources(
  env: Env,
  socket: string,
  countMs: number,
): Promise<SoleSourcesReport | undefined> {
  const input = new Dict().setInt(SOLE_SOURCES, countMs)
  const reply = await callProcess(env, socket, 'XLATOR_OP', {
    input,
    answerMs: countMs + ANSWER_MS,
  })
  const text = reply?.output.getString(SOLE_SOURCES)
  return text === undefined ? undefined : (JSON.parse(text) as SoleSourcesReport)
}

export async function awaitHeals(
  query: (countMs: number) => Promise<SoleSourcesReport | undefined>,
  { env: { clock }, limitMs, say }: HealWait,
): Promise<void> {
  const deadline = clock.monotonic() + limitMs
  for (let reportedAt: number | undefined; ; await delay(clock, POLL_MS)) {
    const leftMs = reportedAt === undefined ? 0 : Math.ceil(deadline - clock.monotonic())
    const sets = await query(Math.max(leftMs, COUNT_MS_MIN))
    if (sets === undefined) return say('The self-heal daemon does not report its pending heals.')
    if (sets.length === 0)
      return reportedAt === undefined ? undefined : say('No heal needs this server any more.')
    const now = clock.monotonic()
    const canHeal = sets.some(set => set.canHeal)
    if (!canHeal || now >= deadline) {
      const cause = canHeal ? 'the wait has timed out' : 'too few other bricks are up'
      return say(
        `Stopping, because ${cause}. Unavailable until this server is back: ${listed(sets)}.`,
      )
    }
    if (reportedAt !== undefined && now - reportedAt < REPORT_MS) continue
    reportedAt = now
    const seconds = Math.ceil((deadline - now) / 1000)
    say(`Waiting up to ${seconds} s for the heals that need this server: ${listed(sets)}.`)
  }
}

function listed(sets: SoleSourcesReport): string {
  return [...new Set(sets.map(set => set.volume))]
    .map(volume => {
      const own = sets.filter(set => set.volume === volume)
      const count = own.reduce((sum, set) => sum + set.count, 0)
      if (count === 0)
        return `possibly some entries of ${volume}, whose heal index was not read in full`
      const bound = own.every(set => set.isComplete) ? '' : 'at least '
      return `${bound}${count} ${count === 1 ? 'entry' : 'entries'} of ${volume}`
    })
    .join(', ')
}
