/**
 * A volume's `info` and brick files: which keys, in which order (xlators/mgmt/glusterd/src
 * glusterd-store.c). Reading a file and writing it again gives the same text.
 */

import {
  type Brick,
  VOLUME_KIND_CODE,
  type Volume,
  type VolumeKind,
  type VolumeStatus,
  type TransportKind,
} from '../model/volume/volume.ts'
import { StoreError } from '../system/files.ts'
import { type KeyValue, storedInteger } from './key-file.ts'

const STATUSES: readonly VolumeStatus[] = ['created', 'started', 'stopped']
const TRANSPORTS: readonly TransportKind[] = ['tcp', 'rdma', 'tcp,rdma']
const KINDS = Object.keys(VOLUME_KIND_CODE) as VolumeKind[]

/** Keys of `info` that are members of Volume; whatever else holds a dot is an option. */
const KNOWN = new Set([
  'type',
  'count',
  'status',
  'sub_count',
  'stripe_count',
  'replica_count',
  'arbiter_count',
  'disperse_count',
  'redundancy_count',
  'version',
  'transport-type',
  'volume-id',
  'username',
  'password',
  'op-version',
  'client-op-version',
  'quota-version',
  'tier-enabled',
  'thin_arbiter_count',
  'parent_volname',
  'restored_from_snap',
  'snap-max-hard-limit',
])
const OPAQUE = /^(slave|secondary)\d+$|^ta-brick-\d+$|^restored_from_snapname|^snap_plugin$/

/** Lines of `info`, in GlusterFS's order. */
export function volumeLines(volume: Volume): KeyValue[] {
  const lines: KeyValue[] = [
    ['type', String(VOLUME_KIND_CODE[volume.kind])],
    ['count', String(volume.bricks.length)],
    ['status', String(STATUSES.indexOf(volume.status))],
    ['sub_count', String(volume.subCount)],
  ]
  if (volume.stripeCount !== undefined) lines.push(['stripe_count', String(volume.stripeCount)])
  lines.push(['replica_count', String(volume.replicaCount)])
  if (volume.arbiterCount > 0) lines.push(['arbiter_count', String(volume.arbiterCount)])
  lines.push(
    ['disperse_count', String(volume.disperseCount)],
    ['redundancy_count', String(volume.redundancyCount)],
    ['version', String(volume.version)],
    ['transport-type', String(TRANSPORTS.indexOf(volume.transport))],
    ['volume-id', volume.id],
    ['username', volume.username],
    ['password', volume.password],
    ['op-version', String(volume.opVersion)],
    ['client-op-version', String(volume.clientOpVersion)],
    ['quota-version', String(volume.quotaVersion)],
    ['tier-enabled', '0'],
  )
  if (volume.thinArbiterCount > 0) {
    lines.push(['thin_arbiter_count', String(volume.thinArbiterCount)])
  }
  lines.push(
    ['parent_volname', volume.parentVolume],
    ['restored_from_snap', volume.restoredFromSnapshot],
    ['snap-max-hard-limit', volume.snapshotHardLimit],
    ...[...volume.options].reverse(),
    ...volume.extra,
  )
  for (const [index, brick] of volume.bricks.entries()) {
    lines.push([`brick-${index}`, brickFileName(brick)])
  }
  return lines
}

/** Name of a brick's file under `bricks/`. */
export function brickFileName(brick: { hostname: string; path: string }): string {
  return `${brick.hostname}:${brick.path.replaceAll('/', '-')}`
}

/** Lines of a brick's file. */
export function brickLines(brick: Brick): KeyValue[] {
  return [
    ['uuid', brick.peer],
    ['hostname', brick.hostname],
    ['path', brick.path],
    ['real_path', brick.realPath],
    ['listen-port', String(brick.port)],
    ['rdma.listen-port', String(brick.rdmaPort)],
    ['decommissioned', brick.decommissioned ? '1' : '0'],
    ['brick-id', brick.id],
    ['mount_dir', brick.mountDirectory],
    ...brick.extra,
    ['brick-fsid', brick.fsid],
  ]
}

/** A brick from the lines of its file. */
export function brickFromLines(lines: readonly KeyValue[], index: number, volume: string): Brick {
  const brick: Brick = {
    hostname: '',
    path: '',
    peer: '',
    realPath: '',
    port: 0,
    rdmaPort: 0,
    decommissioned: false,
    id: `${volume}-client-${index}`,
    mountDirectory: '',
    fsid: '0',
    extra: [],
  }
  const source = `brick ${index} of volume ${volume}`
  const members: Readonly<Record<string, (value: string) => void>> = {
    uuid: value => (brick.peer = value),
    hostname: value => (brick.hostname = value),
    path: value => (brick.path = value),
    real_path: value => (brick.realPath = value),
    'listen-port': value => (brick.port = storedInteger(source, 'listen-port', value)),
    'rdma.listen-port': value =>
      (brick.rdmaPort = storedInteger(source, 'rdma.listen-port', value)),
    decommissioned: value => (brick.decommissioned = value === '1'),
    'brick-id': value => (brick.id = value),
    mount_dir: value => (brick.mountDirectory = value),
    'brick-fsid': value => (brick.fsid = value),
  }
  for (const [key, value] of lines) {
    const member = Object.hasOwn(members, key) ? members[key] : undefined
    if (member === undefined) brick.extra.push([key, value])
    else member(value)
  }
  if (brick.hostname === '' || brick.path === '') {
    throw new StoreError(`a brick of volume ${volume} has no hostname or path`)
  }
  return brick
}

/**
 * Parses the lines of a volume's `info`. `readBrick` returns the lines of a file under `bricks/`.
 * Throws StoreError, naming `source`, when the lines are damaged or incomplete.
 */
export function volumeFromLines(
  name: string,
  lines: readonly KeyValue[],
  readBrick: (file: string, index: number) => readonly KeyValue[],
  source = `volume ${name}`,
): Volume {
  const values = new Map(lines)
  const text = (key: string, fallback: string): string => values.get(key) ?? fallback
  const number = (key: string, fallback = 0): number =>
    storedInteger(source, key, text(key, String(fallback)))
  const kind = KINDS[number('type')]
  const status = STATUSES[number('status')]
  const transport = TRANSPORTS[number('transport-type')]
  const id = values.get('volume-id')
  if (kind === undefined || status === undefined || transport === undefined || id === undefined) {
    throw new StoreError(`${source}: the type, status, transport or id is not valid`)
  }
  const options: [string, string][] = []
  const extra: [string, string][] = []
  const brickFiles = new Map<number, string>()
  for (const [key, value] of lines) {
    if (KNOWN.has(key)) continue
    if (/^brick-\d+$/.test(key)) brickFiles.set(Number(key.slice(6)), value)
    else if (OPAQUE.test(key)) extra.push([key, value])
    else options.push([key, value])
  }
  const files = Array.from(brickFiles, (_, index) => brickFiles.get(index) ?? []).flat()
  if (files.length !== number('count') || files.length !== brickFiles.size) {
    throw new StoreError(
      `${source} is truncated: it lists ${files.length} of ${number('count')} bricks`,
    )
  }
  return {
    name,
    id,
    kind,
    status,
    subCount: number('sub_count'),
    replicaCount: number('replica_count', 1),
    stripeCount: values.has('stripe_count') ? number('stripe_count') : undefined,
    arbiterCount: number('arbiter_count'),
    thinArbiterCount: number('thin_arbiter_count'),
    disperseCount: number('disperse_count'),
    redundancyCount: number('redundancy_count'),
    version: number('version', 1),
    transport,
    username: text('username', ''),
    password: text('password', ''),
    opVersion: number('op-version', 1),
    clientOpVersion: number('client-op-version', 1),
    quotaVersion: number('quota-version'),
    parentVolume: text('parent_volname', 'N/A'),
    restoredFromSnapshot: text('restored_from_snap', NO_SNAPSHOT),
    snapshotHardLimit: text('snap-max-hard-limit', '256'),
    options: new Map(options.reverse()),
    extra,
    bricks: files.map((file, index) => brickFromLines(readBrick(file, index), index, name)),
  }
}

/** The all-zero UUID: not restored from a snapshot. */
export const NO_SNAPSHOT = '00000000-0000-0000-0000-000000000000'
