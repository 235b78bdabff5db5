/** The faults. Each strikes synchronously, so that it can fall into the middle of another event. */

import { Errno } from '@ashlar/core'
import { type Access, FAST_MS } from '@ashlar/sys/model'
import type { SimulatedBrick, SimulatedClient } from './cluster.ts'
import type { Host } from './hosts.ts'
import type { LinkState } from './network.ts'
import type { Stage } from './stage.ts'
import { differences } from './stored.ts'
import type { FaultName } from './vocabulary.ts'

/** The errnos by which Linux reports a medium, checksum or transport error. */
const DISK_ERRNOS = [Errno.EIO, Errno.ENODATA, Errno.EUCLEAN, Errno.EBADMSG, Errno.ETIMEDOUT]
/** A paused client needs this long to notice its closed connections, and to reconnect. */
const RECOVERY_MS = 10_000
/** A client tries to reconnect every 3 s. */
const CUT_OFF = { cutOffMs: (ms: number): number => ms - RECOVERY_MS + 3000 }
/** TCP delivers no message that is later than this: the brick has closed the connection by then. */
const LATE_MS_MAX = 19_000

export interface Strike {
  readonly stage: Stage
  readonly brick: SimulatedBrick
  /** How long the fault will last. */
  readonly ms: number
  /** The process whose message has set it off, if any. */
  readonly sender: string | undefined
}

/** Ends a fault. */
export type Repair = () => unknown

export interface Fault {
  /**
   * - `process`: the brick stops for all clients alike.
   * - `power`: the same, and it loses what it has not stored.
   * - `partial`: the brick fails for some clients or some calls only.
   * - `split`: the two servers of a set are cut off from each other.
   * - `other`: it strikes a client or daemon.
   */
  readonly effect: 'process' | 'power' | 'partial' | 'split' | 'other'
  /** Those with which the brick may fail calls. */
  readonly errnos?: readonly Errno[]
  /** It can keep a client from a brick that is running. */
  readonly cutsOff?: boolean
  strike(strike: Strike): Repair
}

const nothing: Repair = () => {}

export const FAULTS: Readonly<Record<FaultName, Fault>> = {
  kill: { effect: 'process', strike: ({ stage, brick }) => stopBrick(stage, brick, false) },
  power: { effect: 'power', strike: ({ stage, brick }) => stopBrick(stage, brick, true) },

  stop: {
    effect: 'process',
    strike({ stage, brick }) {
      const { cluster } = stage
      const stopped = stage.sleep(0).then(async () => {
        await Promise.race([brick.process?.stop(), stage.sleep(5000)])
        cluster.stopBrick(brick, false)
      })
      return () => stopped.then(() => cluster.startBrick(brick))
    },
  },

  /** The machine of a brick and all clients loses power. */
  server: {
    effect: 'power',
    strike({ stage, brick }) {
      for (const client of stage.liveClients) stage.killClient(client, false)
      void stage.sleep(0).then(() => stage.fillClients())
      return stopBrick(stage, brick, true)
    },
  },

  cut: { effect: 'partial', cutsOff: true, strike: strike => breakLinks(strike, 'cut', false) },
  silence: {
    effect: 'partial',
    cutsOff: true,
    strike: strike => breakLinks(strike, 'silent', false),
  },
  'one-way': {
    effect: 'partial',
    cutsOff: true,
    strike: strike => breakLinks(strike, 'silent', true),
  },
  /** Each client and daemon stays on one side. */
  split: {
    effect: 'split',
    cutsOff: true,
    strike({ stage, brick }) {
      const { cluster, rng } = stage
      const set = cluster.sets.find(each => each.includes(brick)) ?? []
      const hosts = [...stage.liveClients, ...liveDaemons(stage)]
      const links = [
        ...set.filter(other => other !== brick).map(other => [other.name, brick.name] as const),
        ...hosts.map(({ name }) => [name, rng.pick(set).name] as const),
      ]
      const state = rng.pick(['cut', 'silent'] as const)
      for (const [one, other] of links) cluster.network.set(one, other, state)
      return () => links.forEach(([one, other]) => cluster.network.set(one, other, 'good'))
    },
  },
  pause: { effect: 'partial', strike: strike => pause(strike, strike.brick) },

  slow: {
    effect: 'partial',
    strike({ stage, brick: { disk } }) {
      disk.troubles.slowMs = stage.rng.between(5, stage.rng.pick([50, 800]))
      return () => (disk.troubles.slowMs = FAST_MS)
    },
  },

  'hung-disk': {
    effect: 'partial',
    strike({ stage, brick, ms }) {
      brick.disk.hangsUntil = stage.cluster.timeline.now + ms
      return nothing
    },
  },

  full: {
    effect: 'partial',
    errnos: [Errno.ENOSPC],
    strike({ brick: { disk } }) {
      disk.troubles.full = true
      return () => (disk.troubles.full = false)
    },
  },

  'bad-sectors': diskFault('read', 'write'),
  'bad-inodes': diskFault('inspect', 'change'),
  'failed-sync': diskFault('sync'),

  'client-crash': {
    effect: 'other',
    strike({ stage, sender }) {
      const client = chosen(stage, stage.liveClients, sender)
      if (client === undefined) return nothing
      stage.moments.tear(client.name, () => {
        stage.killClient(client, stage.rng.chance(0.7))
        void stage.fillClients()
      })
      return nothing
    },
  },

  'client-pause': {
    effect: 'other',
    strike(strike) {
      const { stage, sender, ms } = strike
      const client = chosen(stage, stage.liveClients, sender)
      if (client === undefined) return nothing
      stage.history.disturb('outage', client.name, CUT_OFF)(ms + RECOVERY_MS)
      // Its kernel keeps its connections, and so its locks.
      stage.history.disturb('paused-holder')(ms)
      return pause(strike, client)
    },
  },

  /** A client's connections to all bricks are reset, and it gets no new ones. It may lose its locks. */
  isolation: {
    effect: 'other',
    strike({ stage, sender, ms }) {
      const { cluster, history } = stage
      const client = chosen(stage, stage.liveClients, sender)
      if (client === undefined) return nothing
      const { bricks, network } = cluster
      const setLinks = (state: LinkState): void =>
        bricks.forEach(({ name }) => network.set(client.name, name, state))
      stage.note(`${client.name} is cut off`)
      history.disturb('outage', client.name, CUT_OFF)(ms + RECOVERY_MS)
      setLinks('cut')
      return () => setLinks('good')
    },
  },

  /** A client's links to all bricks fall silent. Those to one set return first. */
  partition: {
    effect: 'other',
    strike({ stage, sender, ms }) {
      const { cluster, history, rng } = stage
      const client = chosen(stage, stage.liveClients, sender)
      if (client === undefined) return nothing
      const setLinks = (bricks: readonly SimulatedBrick[], state: LinkState): void =>
        bricks.forEach(({ name }) => cluster.network.set(client.name, name, state))
      const { bricks, sets } = cluster
      stage.note(`${client.name} falls silent`)
      history.disturb('outage', client.name, CUT_OFF)(ms + RECOVERY_MS)
      // Its locks outlive their use, as those of a dead client do.
      history.disturb('dead-holder')(ms + RECOVERY_MS)
      setLinks(bricks, 'silent')
      void stage.sleep(rng.between(ms / 2, ms)).then(() => {
        setLinks(rng.pick(sets), 'good')
        stage.pace.burst(6)
      })
      return () => setLinks(bricks, 'good')
    },
  },

  /** A brick restarts, and one client reconnects to it later than the self-heal daemon does. */
  'late-return': {
    effect: 'partial',
    strike({ stage, brick }) {
      const { cluster, rng } = stage
      const restart = stopBrick(stage, brick, false)
      return () => {
        const name = chosen(stage, stage.liveClients, undefined)?.name ?? ''
        stage.note(`${name} cannot reach ${brick.name} yet`)
        cluster.network.set(name, brick.name, 'cut')
        cluster.timeline.after(rng.between(0, RECOVERY_MS / 2), () =>
          cluster.network.set(name, brick.name, 'good'),
        )
        return restart()
      }
    },
  },

  /** One connection stalls. Its messages arrive when the sender has reconnected, and the heal has ended. */
  'late-message': {
    effect: 'partial',
    cutsOff: true,
    strike({ stage, brick, sender }) {
      const { cluster } = stage
      const host = chosen(stage, [...stage.liveClients, ...liveDaemons(stage)], sender)
      if (host === undefined) return nothing
      const release = cluster.network.hold(host.name, brick.name)
      const isHealed = (): boolean =>
        cluster.network.isHalfOpen(brick.name) &&
        cluster.reaches(host, cluster.bricks.indexOf(brick)) &&
        differences(cluster).length === 0
      stage.note(`this affects ${host.name}`)
      const released = stage.until(isHealed, LATE_MS_MAX).then(() => {
        stage.note('the late messages arrive')
        release()
      })
      return () => released
    },
  },

  'daemon-crash': {
    effect: 'other',
    strike({ stage, sender }) {
      const daemon = chosen(stage, liveDaemons(stage), sender)
      if (daemon !== undefined)
        stage.moments.tear(daemon.name, () => stage.cluster.stopClient(daemon, true))
      return () => stage.cluster.startHealer()
    },
  },

  'daemon-pause': {
    effect: 'other',
    strike(strike) {
      const daemon = chosen(strike.stage, liveDaemons(strike.stage), strike.sender)
      return daemon === undefined ? nothing : pause(strike, daemon)
    },
  },
}

function stopBrick(stage: Stage, brick: SimulatedBrick, power: boolean): Repair {
  const loss = stage.cluster.stopBrick(brick, power)
  if (power) stage.note(`on ${brick.name}, ${loss}`)
  return () => stage.cluster.startBrick(brick)
}

/** Separates the brick from one process, or from all. */
function breakLinks({ stage, brick, sender }: Strike, state: LinkState, oneWay: boolean): Repair {
  const { rng, cluster } = stage
  const all = [...stage.liveClients, ...liveDaemons(stage)]
  // A daemon's message can also mark the moment at which a client loses the brick.
  const one = chosen(stage, all, rng.chance(0.7) ? sender : undefined)
  const names = (one === undefined || rng.chance(0.4) ? all : [one]).map(({ name }) => name)
  for (const name of names)
    cluster.network.set(name, brick.name, state, oneWay ? rng.pick([name, brick.name]) : undefined)
  stage.note(`this affects ${names.join(', ')}`)
  return () => names.forEach(name => cluster.network.set(name, brick.name, 'good'))
}

function pause({ stage, ms }: Strike, host: Host): Repair {
  stage.note(`${host.name} pauses`)
  host.pausedUntil = stage.cluster.timeline.now + ms
  return nothing
}

function diskFault(...accesses: Access[]): Fault {
  return { effect: 'partial', errnos: DISK_ERRNOS, strike: strike => failDisk(strike, accesses) }
}

/** A brick exits when its disk fails two health checks, so the repair also restarts it. */
function failDisk({ stage, brick }: Strike, accesses: readonly Access[]): Repair {
  const { rng } = stage
  // No program can tell an unreadable xattr from a missing one if both give ENODATA.
  const isAmbiguous = (errno: Errno): boolean =>
    errno === Errno.ENODATA && accesses.includes('inspect')
  // ENODATA is the likeliest to be misread, because it describes other requests.
  const errnos = [...DISK_ERRNOS, Errno.ENODATA, Errno.ENODATA]
  const errno = rng.pick(errnos.filter(each => !isAmbiguous(each)))
  // A failed sync cannot drop what the kernel has stored while the disk worked.
  brick.disk.files.writeBackOld()
  brick.disk.troubles.errors = { accesses, errno, chance: rng.pick([0.02, 0.1, 0.5, 1]) }
  stage.note(`the errno is ${errno}`)
  return () => {
    brick.disk.troubles.errors = undefined
    return stage.cluster.startBrick(brick)
  }
}

function liveDaemons({ cluster }: Stage): SimulatedClient[] {
  return cluster.daemons.filter(({ up }) => up)
}

/** The sender of the message that has set the fault off, or else any. */
function chosen(
  stage: Stage,
  among: readonly SimulatedClient[],
  sender: string | undefined,
): SimulatedClient | undefined {
  return among.find(({ name }) => name === sender) ?? stage.rng.pick(among)
}
