/** The operator's commands. The clients keep working unless the manual says to stop them. */

import { gatewaySkipReason } from '../cluster/gateways.ts'
import { until } from '../cluster/until.ts'
import { explain, requireNone } from './broken-promise.ts'
import { compareSnapshot } from './checks.ts'
import { MOUNT } from './client.ts'
import { scrubInheritedRot } from './faults.ts'
import { enable, type Feature, optionFeatures } from './features.ts'
import type { GeoSession } from './geo-session.ts'
import { Load } from './load.ts'
import type { Rig, Scene, Snapshot } from './rig.ts'
import { workThroughShares } from './shares.ts'
import { type Brick, Site } from './site.ts'
import { numbers } from './workloads/workload.ts'

export interface Operation {
  readonly weight: number
  readonly applies?: (rig: Rig) => boolean
  run(scene: Scene): Promise<unknown>
}

const SNAPSHOTS_MAX = 2
/** A rebalance has migrated files by then. */
const LATE_SECONDS = 8
const SCHEDULED_MS_MAX = 120_000
/** More than the 64 KiB of names that Linux can list. */
const LONG_XATTR_NAMES = numbers(280).map(n => `user.${n}`.padEnd(250, 'x'))

async function takeSnapshot({ rig, site }: Scene): Promise<Snapshot> {
  if (rig.snapshots.length === SNAPSHOTS_MAX)
    await site.gluster(`snapshot delete ${rig.snapshots.pop()?.name}`)
  const [name, beganMs] = [rig.uniqueName('snapshot'), performance.now()]
  await site.gluster(`snapshot create ${name} VOL no-timestamp`)
  // A snapshot looks like a power failure at some moment of the command.
  const snapshot = { name, expected: rig.history.expectation(beganMs, true) }
  await site.gluster(`snapshot activate ${name}`)
  rig.snapshots.push(snapshot)
  return snapshot
}

async function someSnapshot(scene: Scene): Promise<Snapshot> {
  const snapshot = scene.rig.snapshots[0] ?? (await takeSnapshot(scene))
  await scene.rig.load.work()
  return snapshot
}

/** Snapshots stay behind in a brick that leaves the volume. */
async function deleteSnapshots({ rig, site }: Scene): Promise<void> {
  const { snapshots } = await site.first.get<{ snapshots: unknown[] }>('/snapshots')
  if (snapshots.length > 0) await site.gluster('snapshot delete all')
  rig.snapshots = []
}

async function brickOfVictim({ site, victim, random }: Scene): Promise<Brick> {
  const bricks = await site.bricks()
  const own = bricks.filter(brick => brick.server === victim)
  return random.pick(own.length > 0 ? own : bricks)
}

async function addSet({ site }: Scene): Promise<void> {
  await site.gluster(`volume add-brick VOL ${site.newSets(1)} force`)
}

/** Runs a command that changes the volume's bricks. */
type Change = (command: () => Promise<unknown>) => Promise<unknown>

async function grow(scene: Scene, change: Change = command => command()): Promise<void> {
  await change(() => addSet(scene))
  await scene.site.gluster('--wait volume rebalance VOL start force')
}

async function shrink(scene: Scene, change: Change = command => command()): Promise<void> {
  const { rig, site, random } = scene
  if ((await site.sets()).length === 1) await addSet(scene)
  await deleteSnapshots(scene)
  const names = random.pick(await site.sets()).map(brick => brick.name)
  const command = `volume remove-brick VOL ${names.join(' ')}`
  rig.options.log(command)
  await site.gluster(`--wait ${command} start`)
  await change(() => site.gluster(`${command} commit`))
}

/** One mount learns of the change some seconds after the other. Its calls may fail, but must not do harm. */
async function withLateVolfile(scene: Scene): Promise<void> {
  const { rig, random } = scene
  const late = random.pick(rig.outsiders)
  const chain = 'type filter hook input priority 0; tcp sport 24007 drop'
  let informed: Promise<unknown> | undefined
  await random.pick([grow, shrink])(scene, async command => {
    rig.options.log(`${late.host.name} gets no volfile`)
    rig.expectLoss([late])
    await late.host.sh(`nft 'table ip late { chain late { ${chain}; }; }'`)
    await command()
    informed = late.host.sh(`sleep ${LATE_SECONDS}; nft delete table ip late`)
    informed.catch(() => undefined)
  })
  await informed
}

export const OPERATIONS = {
  grow: { weight: 3, run: scene => grow(scene) },
  'late-volfile': { weight: 2, run: withLateVolfile },
  handover: {
    weight: 2,
    run: ({ rig }) => Promise.all(rig.hosts.map(host => host.sh('ashlar remount --all'))),
  },
  shrink: { weight: 2, run: scene => shrink(scene) },
  move: {
    weight: 2,
    async run(scene) {
      const { site } = scene
      if (!site.type.isRedundant) await deleteSnapshots(scene)
      const { name, server } = await brickOfVictim(scene)
      const command = `volume replace-brick VOL ${name} ${site.newBrick(server)}`
      await site.gluster(`--wait ${command} start force`)
      await site.gluster(`${command} commit`)
    },
  },
  replace: {
    weight: 3,
    applies: ({ site }) => site.type.isRedundant,
    async run(scene) {
      const { name, server } = await brickOfVictim(scene)
      await scene.site.gluster(
        `volume replace-brick VOL ${name} ${scene.site.newBrick(server)} commit force`,
      )
    },
  },
  snapshot: { weight: 3, run: takeSnapshot },
  /** The schedule ends after its first snapshot, because a later one would make other operations fail as busy. */
  protect: {
    weight: 1,
    applies: ({ options }) => ['bitrot', 'features.uss'].every(name => options.allows(name)),
    async run({ site }) {
      const planned = await site.gluster('volume protect VOL')
      const repeated = await site.gluster('volume protect VOL')
      requireNone('a repeated protect changes nothing', repeated.match(/^Change:.*/gm) ?? [])
      if (!planned.includes('Take a snapshot')) return
      const scheduled = await until('the first scheduled snapshot', SCHEDULED_MS_MAX, async () => {
        const { snapshots } = await site.first.get<{
          snapshots: { name: string; state: string }[]
        }>('/snapshots')
        return (
          snapshots.find(({ name, state }) => name.includes('-scheduled') && state === 'ready')
            ?.name ?? false
        )
      })
      await site.gluster('snapshot schedule VOL off')
      await site.gluster(`snapshot delete ${scheduled}`)
    },
  },
  restore: {
    weight: 2,
    async run(scene) {
      const { rig, site } = scene
      const { name, expected } = await someSnapshot(scene)
      await rig.load.stop()
      await Promise.all(rig.clients.map(client => client.stop()))
      await site.gluster('volume stop VOL force')
      await site.gluster(`snapshot restore ${name}`)
      await site.gluster('volume start VOL')
      rig.history.reset(expected)
      // The actors' state belongs to the discarded volume.
      rig.load = new Load([])
      rig.expectLoss()
    },
  },
  clone: {
    weight: 1,
    async run(scene) {
      const { rig, site } = scene
      const [snapshot, clone] = [await someSnapshot(scene), rig.uniqueName('clone')]
      await site.gluster(`snapshot clone ${clone} ${snapshot.name}`)
      await site.gluster(`volume start ${clone}`)
      await scrubInheritedRot(new Site(site.servers, clone, site.type))
      requireNone('a clone equals its snapshot', await compareSnapshot(rig, snapshot, clone))
      await site.gluster(`volume stop ${clone}`)
      await site.gluster(`volume delete ${clone}`)
    },
  },
  failover: {
    weight: 3,
    applies: ({ session }) => session !== undefined,
    async run({ rig }) {
      let session = rig.session as GeoSession
      for (const site of [session.secondary, session.primary]) {
        await rig.load.stop()
        session = await session.failOver()
        await rig.remount(site)
        await rig.load.work()
        await session.failBack()
      }
    },
  },
  'rolling-restart': {
    weight: 1,
    applies: ({ site }) => site.type.isRedundant,
    run: ({ site }) => site.gluster('--wait pool restart all'),
  },
  shares: { weight: 2, applies: () => gatewaySkipReason() === undefined, run: workThroughShares },
  'switch-option': {
    weight: 2,
    async run({ rig, site, random }) {
      const features = optionFeatures()
      const unused = Object.entries(features).filter(
        ([name]) => rig.options.allows(name) && !site.features.has(name),
      )
      const name = random.weighted(
        Object.fromEntries(unused.map(([key, { chance }]) => [key, chance])),
      )
      rig.options.log(`switch ${name}`)
      await enable(site, rig, name, features[name] as Feature)
    },
  },
  /** A user adds xattrs to a file until the volume refuses them. */
  'flood-xattrs': {
    weight: 1,
    async run({ rig }) {
      const path = `${MOUNT}/archive/${rig.uniqueName('flooded')}`
      await rig.observer.call('create', path, { stamp: 'flooded', bytes: 100 })
      await rig.observer.call('setXattrs', path, LONG_XATTR_NAMES, 'x').catch(error => {
        // ENOSPC or E2BIG.
        if (!/errno (28|7)$/.test(explain(error))) throw error
      })
    },
  },
} as const satisfies Record<string, Operation>
