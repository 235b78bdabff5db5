/**
 * Snapshot: the record of one point in time of a volume. Each has a section of its own, because etcd
 * limits the size of a record. Everything but the layout follows the volume's current definition.
 */

import { snapshotMethod, snapshotView } from '@ashlar/contract'
import { snapshotPath } from '@ashlar/brick'
import * as z from 'zod'
import { type Brick, VOLUME_KIND_CODE, type Volume, type VolumeKind } from '../volume/volume.ts'
import type { Definition } from './definition.ts'
import { SectionGroup } from './section.ts'

/** The options without which a client could not read the snapshot's files. */
const LAYOUT_OPTIONS = ['features.shard', 'features.shard-block-size']

const layout = z.object({
  kind: z.enum(Object.keys(VOLUME_KIND_CODE) as VolumeKind[]),
  subCount: z.number().int(),
  replicaCount: z.number().int(),
  stripeCount: z.number().int().optional(),
  arbiterCount: z.number().int(),
  disperseCount: z.number().int(),
  redundancyCount: z.number().int(),
  options: z.array(z.tuple([z.string(), z.string()])),
  /** The volume's bricks at the time, with their own paths. A replacement takes its brick's place. */
  bricks: z.array(
    z.object({ id: z.string(), peer: z.string(), hostname: z.string(), path: z.string() }),
  ),
})
export type SnapshotLayout = z.infer<typeof layout>
export type SnapshotBrick = SnapshotLayout['bricks'][number]

const snapshotRecord = z.object({
  /** A UUID. It names the directories, and is the volume id on their roots. */
  id: z.uuid(),
  name: z.string(),
  description: z.string(),
  /** The id of the volume, which survives a rename. */
  volume: z.string(),
  /** The generation that added the record. It orders snapshots, whatever the clocks say. */
  serial: z.number().int(),
  /** The time of the cut. */
  created: z.string(),
  /**
   * creating: the bricks copy and cut. settling: the replicas of the snapshot are healed.
   * deleting: the record stays until every server has removed its directories.
   */
  state: z.enum(['creating', 'settling', 'ready', 'deleting']),
  active: z.boolean(),
  /** UUID of the server that creates it. */
  owner: z.string(),
  layout,
  /** How each brick that took part stores it, by brick id. */
  methods: z.record(z.string(), snapshotMethod),
  /** The ids of the bricks that took part, and whose disks do not have it now. */
  missing: z.array(z.string()).optional(),
  /** The ids of the bricks whose trees have stale copies of some files, until they are rebuilt. */
  stale: z.array(z.string()).optional(),
  /** Every stale replica blames itself. Absent from the snapshots of release 0.5.0 and earlier. */
  judged: z.boolean().optional(),
  omitted: snapshotView.shape.omitted,
  /** How long the bricks held the writers. */
  pauseMs: z.number().optional(),
  /** Set if a schedule took it: when it was due. */
  due: z.string().optional(),
  /** Set if its schedule has deleted it. Only then is its tree kept as the spare. */
  expired: z.boolean().optional(),
})
export type Snapshot = z.infer<typeof snapshotRecord>

const SNAPSHOTS = new SectionGroup('snapshot', snapshotRecord)

/** All records, oldest first, also those of snapshots that are being deleted. */
export function snapshotRecords(definition: Definition): Snapshot[] {
  return SNAPSHOTS.read(definition).toSorted((a, b) => a.serial - b.serial)
}

/** The snapshots that users see, oldest first. */
export function snapshotsOf(definition: Definition, volume?: Pick<Volume, 'id'>): Snapshot[] {
  return snapshotRecords(definition).filter(
    each => each.state !== 'deleting' && (volume === undefined || each.volume === volume.id),
  )
}

export function snapshotNamed(definition: Definition, name: string): Snapshot | undefined {
  return snapshotsOf(definition).find(each => each.name === name)
}

export function withSnapshot(definition: Definition, snapshot: Snapshot): Definition {
  return SNAPSHOTS.write(definition, snapshot.id, snapshot)
}

export function withoutSnapshot(definition: Definition, id: string): Definition {
  return SNAPSHOTS.write(definition, id, undefined)
}

/** Undefined only for a snapshot that is being deleted. */
export function originOf(definition: Definition, snapshot: Snapshot): Volume | undefined {
  return [...definition.volumes.values()].find(({ id }) => id === snapshot.volume)
}

/** settling: writable, for the pool's own healer. active: read-only, for the volume's clients. */
export function servingOf({ state, active }: Snapshot): 'none' | 'settling' | 'active' {
  if (state === 'settling') return 'settling'
  return state === 'ready' && active ? 'active' : 'none'
}

export function layoutOf(volume: Volume): SnapshotLayout {
  return {
    kind: volume.kind,
    subCount: volume.subCount,
    replicaCount: volume.replicaCount,
    stripeCount: volume.stripeCount,
    arbiterCount: volume.arbiterCount,
    disperseCount: volume.disperseCount,
    redundancyCount: volume.redundancyCount,
    options: [...volume.options].filter(([key]) => LAYOUT_OPTIONS.includes(key)),
    bricks: volume.bricks.map(({ id, peer, hostname, path }) => ({ id, peer, hostname, path })),
  }
}

/** The volume's brick in the same directory, unless it has been removed or replaced. */
export function liveBrick(origin: Volume, brick: SnapshotBrick): Brick | undefined {
  return origin.bricks.find(
    ({ id, peer, path }) => id === brick.id && peer === brick.peer && path === brick.path,
  )
}

/** False if the brick was down at the cut, or has left the volume or got a new disk since. */
export function holdsSnapshot(origin: Volume, snapshot: Snapshot, brick: SnapshotBrick): boolean {
  if (snapshot.missing?.includes(brick.id) === true) return false
  return Object.hasOwn(snapshot.methods, brick.id) && liveBrick(origin, brick) !== undefined
}

/** True if the brick with this id has, or had, the snapshot with stale copies of some files. */
export function isStale({ stale = [] }: Snapshot, id: string): boolean {
  return stale.includes(id)
}

/**
 * The snapshot as a volume: the origin's name, password and current options, with the snapshot's id,
 * layout and directories. A brick that lacks the snapshot is `offline`. Whether it is secure depends
 * on the origin's id, not on this one.
 */
export function snapshotVolume(origin: Volume, snapshot: Snapshot): Volume {
  const { options, bricks, ...counts } = snapshot.layout
  return {
    ...origin,
    ...counts,
    stripeCount: counts.stripeCount,
    id: snapshot.id,
    status: servingOf(snapshot) === 'none' ? 'stopped' : 'started',
    parentVolume: origin.name,
    quota: undefined,
    options: new Map([...origin.options, ...options]),
    bricks: bricks.map((brick): Brick => {
      const live = liveBrick(origin, brick)
      return {
        ...brick,
        hostname: live?.hostname ?? brick.hostname,
        path: snapshotPath(brick.path, snapshot.id),
        realPath: snapshotPath(live?.realPath ?? brick.path, snapshot.id),
        mountDirectory: '',
        port: 0,
        rdmaPort: 0,
        fsid: '0',
        decommissioned: false,
        extra: [],
        offline: !holdsSnapshot(origin, snapshot, brick),
      }
    }),
  }
}
