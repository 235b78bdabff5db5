/** The faults. Each stays within what the volume promises to survive. */

import {
  closeSync,
  existsSync,
  fsyncSync,
  openSync,
  readFileSync,
  statSync,
  writeSync,
} from 'node:fs'
import { lgetxattr } from '@ashlar/sys'
import { killMountWorker } from '../cluster/mount-worker.ts'
import { ServerDisk } from '../cluster/server-disk.ts'
import type { TestServer } from '../cluster/test-pool.ts'
import { brickDifferences, pathOn } from './bricks.ts'
import { eventually } from './broken-promise.ts'
import { MOUNT } from './client.ts'
import { type Rig, type Scene, SECONDARY_SERVER } from './rig.ts'
import type { Brick, Site } from './site.ts'
import { ARCHIVED } from './workloads/files.ts'

export interface Fault {
  readonly weight: number
  readonly applies?: (rig: Rig) => boolean
  /** The fault takes the victim's bricks away, so calls may fail on a volume without redundancy. */
  readonly isOutage?: true
  /** With redundancy, the fault lasts until every actor has taken its steps. */
  readonly needsProgress?: true
  /** A reboot ends the fault, so a blackout can follow in place of `end`. */
  readonly endsAtBoot?: true
  /** The pool does not notice the fault, so an operation can run before `end`. */
  readonly isSilent?: true
  begin(scene: Scene): Promise<unknown>
  end(scene: Scene): Promise<unknown>
}

const NOTICE_MS_MAX = 40_000
const REBOOT_WORK_MS = 3000
const ROT = 'rotten'

const isRedundant = ({ site }: Rig): boolean => site.type.isRedundant
const hasQuorum = ({ site }: Rig): boolean => site.type.lacksQuorum !== true
const boot = ({ rig }: Scene): Promise<void> => rig.bootAll()

/** pkill runs in the server's own pid namespace. */
function signalAll(server: TestServer, signal: string, program: string): Promise<string> {
  return server.sh(`pkill -${signal} -x ${program}`)
}

/** Drops the victim's packets that match an nftables rule. */
function partition(hook: 'input' | 'output', match: (scene: Scene) => string): Fault {
  const chain = `type filter hook ${hook} priority 0`
  return {
    weight: 1,
    needsProgress: true,
    isOutage: true,
    endsAtBoot: true,
    begin: scene =>
      scene.victim.sh(`nft 'table ip cut { chain cut { ${chain}; ${match(scene)} drop; }; }'`),
    end: ({ victim }) => victim.sh('nft delete table ip cut'),
  }
}

function archivedOn(brick: Brick): string[] {
  return ARCHIVED.map(path => pathOn(brick, path)).filter(
    path => existsSync(path) && statSync(path).size > 0,
  )
}

/** A snapshot and its clone keep rot that no scrub has found, and reads do not verify. Their own scrub must repair it. */
export async function scrubInheritedRot(site: Site): Promise<void> {
  const bricks = await site.bricks()
  const rotten = async (): Promise<string[]> =>
    bricks.flatMap(archivedOn).filter(path => readFileSync(path).includes(ROT))
  if ((await rotten()).length === 0) return
  await site.gluster('volume bitrot VOL scrub ondemand')
  await eventually("a scrub repairs a clone's rot", rotten)
  await site.healed()
}

/** Overwrites some bytes of the archived files on one data brick, once all bricks have signed them. */
async function rot({ site, victim }: Scene): Promise<void> {
  const bricks = (await site.bricks()).filter(brick => !brick.isArbiter)
  await eventually('files at rest are signed', async () =>
    bricks
      .flatMap(archivedOn)
      .filter(path => typeof lgetxattr(path, 'trusted.bit-rot.signature') === 'number'),
  )
  const holders = bricks.filter(brick => archivedOn(brick).length > 0)
  for (const path of archivedOn(
    holders.find(brick => brick.server === victim) ?? (holders[0] as Brick),
  )) {
    const fd = openSync(path, 'r+')
    writeSync(fd, ROT, 1000)
    fsyncSync(fd)
    closeSync(fd)
  }
}

export const FAULTS = {
  'power-one': {
    needsProgress: true,
    weight: 4,
    isOutage: true,
    endsAtBoot: true,
    async begin({ rig, victim }) {
      await rig.pool.pullPlug(victim)
    },
    end: boot,
  },
  'power-all': {
    weight: 2,
    async begin({ rig, site }) {
      rig.expectLoss()
      await rig.pool.pullPlug(
        ...[...new Set([...site.servers, ...rig.hosts])].filter(each => each.isOn),
      )
    },
    end: boot,
  },
  /** The clients that have a machine of their own survive. Without quorum they could write to a stale brick that boots first. */
  'power-servers': {
    weight: 4,
    applies: hasQuorum,
    async begin({ rig, site }) {
      await rig.survivors.writeDrafts()
      rig.expectErrors()
      rig.expectLoss(rig.clients.filter(client => client.isServer))
      const running = site.servers.filter(each => each.isOn)
      site.outages.push(...running.map(victim => ({ victim, at: performance.now() })))
      await rig.pool.pullPlug(...running)
    },
    end: boot,
  },
  'power-client': {
    weight: 1,
    async begin({ rig, random }) {
      const client = random.pick(rig.outsiders)
      rig.expectLoss([client])
      await rig.pool.pullPlug(client.host)
    },
    // The end of the round restarts the client.
    end: ({ rig }) => rig.load.stop(),
  },
  'kill-mount': {
    weight: 1,
    async begin({ rig }) {
      const clients = rig.clients.filter(client => client.recovers)
      rig.expectLoss(clients)
      for (const client of clients) {
        await killMountWorker(client.host, MOUNT)
        await client.call('list', MOUNT)
      }
    },
    end: ({ rig }) => rig.load.stop(),
  },
  'power-secondary': {
    weight: 2,
    applies: ({ session }) => session !== undefined,
    begin: ({ rig }) => rig.pool.pullPlug(rig.pool.server(SECONDARY_SERVER)),
    async end({ rig }) {
      await rig.pool.server(SECONDARY_SERVER).boot()
      await rig.session?.secondary.healed()
    },
  },
  reboot: {
    needsProgress: true,
    weight: 3,
    isOutage: true,
    endsAtBoot: true,
    begin: ({ victim }) => victim.shutDown(),
    end: boot,
  },
  /** All servers reboot in turn, and the next one waits only until the bricks are online. */
  'hasty-reboots': {
    weight: 2,
    applies: rig => isRedundant(rig) && hasQuorum(rig) && !rig.options.mountsOnServer,
    async begin({ rig, site }) {
      for (const victim of site.servers) {
        site.outages.push({ victim, at: performance.now() })
        await victim.shutDown()
        await rig.load.work(REBOOT_WORK_MS)
        await victim.boot()
        const offline = async (): Promise<string[]> =>
          (await victim.online(site.volume)).includes(false) ? ['a brick is offline'] : []
        await eventually('the bricks of a rebooted server are online', offline, NOTICE_MS_MAX)
      }
    },
    end: boot,
  },
  partition: {
    needsProgress: true,
    weight: 1,
    isOutage: true,
    endsAtBoot: true,
    begin: ({ victim }) => victim.setConnected(false),
    end: ({ victim }) => victim.setConnected(true),
  },
  'partition-inbound': partition('input', () => 'iifname eth0'),
  'partition-outbound': partition('output', () => 'oifname eth0'),
  'partition-client': {
    ...partition(
      'input',
      ({ rig, random }) => `ip saddr ${random.pick(rig.outsiders).host.address}`,
    ),
    applies: hasQuorum,
  },
  'kill-bricks': {
    needsProgress: true,
    weight: 2,
    isOutage: true,
    endsAtBoot: true,
    applies: isRedundant,
    begin: ({ victim }) => signalAll(victim, 'KILL', 'glusterfsd'),
    end: ({ site }) => site.gluster('volume start VOL force'),
  },
  'hang-bricks': {
    needsProgress: true,
    weight: 1,
    isOutage: true,
    endsAtBoot: true,
    applies: isRedundant,
    begin: ({ victim }) => signalAll(victim, 'STOP', 'glusterfsd'),
    end: ({ victim }) => signalAll(victim, 'CONT', 'glusterfsd'),
  },
  'kill-glusterd': {
    weight: 1,
    endsAtBoot: true,
    begin: ({ victim }) => victim.stopGlusterd('KILL'),
    end: ({ victim }) => victim.startGlusterd(),
  },
  'frozen-disk': {
    needsProgress: true,
    weight: 1,
    isOutage: true,
    begin: ({ victim }) => victim.dataDisk.freeze(),
    async end({ site, victim }) {
      await victim.dataDisk.thaw()
      // The health check may have ended the brick.
      await site.gluster('volume start VOL force')
    },
  },
  'full-disk': {
    weight: 1,
    applies: isRedundant,
    begin: ({ victim }) =>
      victim.sh(`mkdir /data/filler
        for size in 256M 16M 1M 64K; do while fallocate -l $size /data/filler/$((++n)); do :; done; done`),
    end: ({ victim }) => victim.sh('rm -r /data/filler; sync -f /data'),
  },
  'dead-disk': {
    weight: 2,
    applies: isRedundant,
    begin: ({ victim }) => ServerDisk.fail(victim.dataDisk),
    async end({ site, victim }) {
      const isNoticed = async (): Promise<string[]> =>
        (await site.first.online(site.volume)).includes(false) ? [] : ['all bricks are online']
      await eventually('a brick on a dead disk goes offline', isNoticed, NOTICE_MS_MAX)
      await victim.powerOff()
      await victim.boot()
    },
  },
  rot: {
    weight: 4,
    isSilent: true,
    applies: rig => isRedundant(rig) && rig.site.features.has('bitrot'),
    begin: rot,
    async end({ rig, site }) {
      await rig.load.stop()
      await site.gluster('volume bitrot VOL scrub ondemand')
      await eventually('a scrub repairs rot', () => brickDifferences(site))
    },
  },
} as const satisfies Record<string, Fault>
