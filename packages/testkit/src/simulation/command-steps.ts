/** The steps that several commands share. */

import { SpecialPid } from '@ashlar/core'
import type { Volume } from '@ashlar/glusterd/volumes'
import { controlOf, type XlatorControls } from '@ashlar/host'
import type { SimulatedBrick, SimulatedClient } from './cluster.ts'
import { watchPlacement } from './placement.ts'
import type { Stage } from './stage.ts'

/** The latest that a client gets a volfile. */
const LATE_MS_MAX = 6000
export const STEP_MS_MAX = 120_000
/** A graph switch or a handover can wait until the longest fault has ended. */
export const SWITCH_MS_MAX = 900_000

/** The rest of a command, which runs when the round's faults have ended and the volume has healed. */
export type Epilogue = () => Promise<void>

/** Sends a control call to a brick. Rejects if the brick is down, or dies before its reply. */
export function callBrick<T>(
  stage: Stage,
  brick: SimulatedBrick,
  call: (control: XlatorControls['storage/posix']) => Promise<T>,
): Promise<T> {
  const { process } = brick
  return new Promise((resolve, reject) => {
    let isOver = false
    const fail = (): void => reject(new Error(`${brick.name} does not reply`))
    process?.env.clock.after(stage.rng.between(0, 1), () => {
      const control = process.isServing ? controlOf(process.graph, 'storage/posix') : undefined
      if (control === undefined) fail()
      else
        void call(control)
          .then(resolve, reject)
          .finally(() => (isOver = true))
    })
    void stage
      .until(() => isOver || !brick.up || brick.process !== process, STEP_MS_MAX, 20)
      .then(fail)
  })
}

/** Runs `work` in a process of its own. Returns undefined if a fault kills that. */
export async function runDaemon<T>(
  stage: Stage,
  name: 'rebalance' | 'glfsheal',
  volfile: string,
  work: (daemon: SimulatedClient) => Promise<T>,
): Promise<T | undefined> {
  const { cluster } = stage
  const daemon = await cluster.addDaemon(
    name,
    volfile,
    name === 'rebalance' ? SpecialPid.DEFRAG : undefined,
  )
  let outcome: { readonly result: T } | undefined
  void stage.sleep(50).then(async () => {
    const result = await work(daemon)
    await daemon.process.stop()
    outcome = { result }
  })
  if (!(await stage.until(() => outcome !== undefined || !daemon.up, STEP_MS_MAX, 50)))
    throw new Error(`${daemon.name} hangs`)
  cluster.stopClient(daemon, true)
  return outcome?.result
}

/** `meanwhile`: what a client suffers until it has the new volfile. */
export async function publish(
  stage: Stage,
  next: Volume,
  meanwhile: 'old-graph' | 'outage' | undefined,
): Promise<void> {
  const { cluster, history, rng } = stage
  cluster.publish(next)
  stage.pace.hurry(20)
  const update = async (client: SimulatedClient): Promise<void> => {
    const placement = meanwhile === 'old-graph' ? watchPlacement(cluster) : undefined
    const end =
      meanwhile && history.disturb(meanwhile, client.name, placement && { spares: placement.stays })
    let isUpdated = false
    await stage.sleep(rng.between(0, rng.chance(0.3) ? LATE_MS_MAX : 20))
    if (client.up) stage.note(`${client.name} gets the volfile`)
    const switched = history.disturb('switch', client.name)
    if (client.up) void cluster.update(client).then(() => (isUpdated = true))
    if (!(await stage.until(() => isUpdated || !client.up, SWITCH_MS_MAX, 50)))
      throw new Error(`${client.name} does not switch to its new graph`)
    placement?.end()
    end?.()
    switched()
    // Clients with different graphs must exclude each other.
    if (meanwhile === undefined) stage.pace.hurry(20)
    else stage.pace.burst(50)
  }
  await Promise.all(stage.liveClients.map(update))
}
