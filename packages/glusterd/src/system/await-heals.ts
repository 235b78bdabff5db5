/** Before a shutdown: waits for the heals that need this server's bricks as their source. */

import { delay, Dict, type Env, SOLE_SOURCES, type SoleSourcesReport } from '@ashlar/core'
import { callProcess } from './control-call.ts'

const POLL_MS = 1000
const REPORT_MS = 10_000
/** The daemon counts for up to 10 s. */
const ANSWER_MS = 20_000

export interface HealWait {
  readonly env: Env
  readonly limitMs: number
  readonly say: (line: string) => void
}

/** `socket`: the control socket of the self-heal daemon. */
export async function awaitHeals(socket: string, { env, limitMs, say }: HealWait): Promise<void> {
  const { clock } = env
  const deadline = clock.monotonic() + limitMs
  const input = new Dict().setInt(SOLE_SOURCES, 1)
  for (let reportedAt: number | undefined; ; await delay(clock, POLL_MS)) {
    const reply = await callProcess(env, socket, 'XLATOR_OP', { input, answerMs: ANSWER_MS })
    const text = reply?.output.getString(SOLE_SOURCES)
    if (text === undefined) return say('The self-heal daemon does not report its pending heals.')
    const sets = JSON.parse(text) as SoleSourcesReport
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
  const counts = new Map<string, number>()
  for (const { volume, count } of sets) counts.set(volume, (counts.get(volume) ?? 0) + count)
  return [...counts]
    .map(([volume, count]) => `${count} ${count === 1 ? 'entry' : 'entries'} of ${volume}`)
    .join(', ')
}
