/** The checks that follow each round, when the clients rest, health is ok and `heal info` is empty. */

import { until } from '../cluster/until.ts'
import { brickDifferences } from './bricks.ts'
import { BrokenPromise, eventually, explain, requireNone } from './broken-promise.ts'
import { exactly, violations } from './history.ts'
import type { Rig, Snapshot } from './rig.ts'
import { factsOf, inodeFacts } from './scan.ts'
import { stateWithoutRow } from './state-rows.ts'
import { observeAll } from './workloads/index.ts'

/** Clients delete shards and store the sizes of dispersed files in the background. */
const BACKGROUND_MS_MAX = 10_000
const BRICKS_AGREE = 'the bricks agree when health is ok and heal info is empty'
const STATE_HAS_ROWS = "the table of a brick's state has every entry and internal xattr"

const REBUILD_MS_MAX = 300_000

/** Compares a snapshot or its clone with the model. Later reads must return the same facts. */
export async function compareSnapshot(
  rig: Rig,
  snapshot: Snapshot,
  source: string,
): Promise<string[]> {
  const facts = await rig.observer.withMount(rig.site, source, root =>
    observeAll(rig.observer, root),
  )
  const findings = violations(snapshot.expected, facts)
  snapshot.expected = exactly(facts)
  return findings.map(line => `${source}: ${line}`)
}

/** Each check returns its findings. The bricks come first, because a lookup can heal a difference. */
const CHECKS: Readonly<Record<string, (rig: Rig) => Promise<string[]>>> = {
  async [BRICKS_AGREE]({ site }) {
    await eventually(BRICKS_AGREE, () => brickDifferences(site), BACKGROUND_MS_MAX)
    return []
  },

  async [STATE_HAS_ROWS]({ site }) {
    const findings = async (): Promise<string[]> =>
      (await site.sets()).flat().flatMap(stateWithoutRow)
    await eventually(STATE_HAS_ROWS, findings, BACKGROUND_MS_MAX)
    return []
  },

  async 'a new mount has every write that was safe'(rig) {
    const { observer, site, history } = rig
    rig.verified = await observer.withMount(site, site.volume, async root => ({
      facts: await observeAll(observer, root),
      tree: await observer.call('scanDigests', root),
    }))
    return violations(history.expectation(), rig.verified.facts)
  },

  async 'a snapshot holds the volume as it was'(rig) {
    if (rig.snapshots.length > 0)
      await until(
        'new bricks have the snapshots',
        REBUILD_MS_MAX,
        async () => !(await rig.site.gluster('snapshot info')).includes('Degraded'),
      )
    const findings: string[] = []
    for (const snapshot of rig.snapshots)
      findings.push(
        ...(await compareSnapshot(rig, snapshot, `snaps/${snapshot.name}/${rig.site.volume}`)),
      )
    return findings
  },

  async 'a backup by glusterfind equals the volume'({ backup, verified }) {
    const facts = factsOf(verified.tree)
    return backup === undefined ? [] : violations(exactly(facts), await backup.update(facts))
  },

  async 'the secondary equals the volume at a checkpoint'({ session, observer, verified }) {
    if (session === undefined) return []
    const { secondary } = session
    await session.checkpoint()
    const tree = await observer.withMount(secondary, secondary.volume, root =>
      observer.call('scanDigests', root),
    )
    return [factsOf, inodeFacts].flatMap(of => violations(exactly(of(verified.tree)), of(tree)))
  },
}

/** Rejects with the first broken promise. */
export async function runChecks(rig: Rig): Promise<void> {
  for (const [promise, check] of Object.entries(CHECKS)) {
    const findings = await check(rig).catch(error => {
      if (error instanceof BrokenPromise) throw error
      return [explain(error)]
    })
    requireNone(promise, findings)
  }
}
