/** The graph switches and handovers that the mounts of a round go through, beside its faults. */

import { SWITCH_MS_MAX } from '../command-steps.ts'
import { toggleCache } from '../commands.ts'
import type { Stage } from '../stage.ts'

const WAIT_MS_MAX = 20_000
const POLL_MS = 50

export async function changeMounts(stage: Stage): Promise<void> {
  const { mount: habits, commands, durationsMs } = stage.scenario
  const { rng } = stage
  const repeat = async (count: number, change: (stage: Stage) => Promise<void>): Promise<void> => {
    for (let done = 0; done < count; done++) {
      const longestMs = Math.min(WAIT_MS_MAX, Math.max(...durationsMs))
      // Requests stall just after a fault's start, and bricks wait for lock holders after its end.
      const phase = stage.focus.phase + rng.integer(3)
      await stage.until(() => stage.focus.phase >= phase, longestMs, POLL_MS)
      await stage.sleep(rng.between(0, rng.pick([100, 3000, longestMs])))
      await change(stage)
    }
  }
  if (habits === undefined) return
  await Promise.all([
    repeat(habits.handovers, handOver),
    // glusterd runs one command at a time.
    repeat(commands.length === 0 ? habits.switches : 0, toggleCache),
  ])
}

async function handOver(stage: Stage): Promise<void> {
  const { history, rng, pace } = stage
  const clients = stage.liveClients.filter(({ mount }) => mount?.isSteady === true)
  if (clients.length === 0) return
  const client = rng.pick(clients)
  const end = history.disturb('handover', client.name)
  let isOver = false
  stage.note(`${client.name} begins a handover`)
  pace.burst(20)
  void client.mount?.handOver().then(reason => {
    stage.note(
      `the handover of ${client.name} has ${reason === undefined ? 'ended' : `failed: ${reason}`}`,
    )
    isOver = true
  })
  if (!(await stage.until(() => isOver || !client.up, SWITCH_MS_MAX, POLL_MS)))
    throw new Error(`the handover of ${client.name} hangs`)
  end()
  pace.burst(10)
}
