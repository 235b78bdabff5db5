/**
 * Volume and Brick: the definition of a volume as the store keeps it. Everything else (volfiles,
 * status, `volume info`) is derived from this.
 */

import type { LimitRecord } from '@ashlar/brick'

export type VolumeStatus = 'created' | 'started' | 'stopped'
export type TransportKind = 'tcp' | 'rdma' | 'tcp,rdma'

/** The volume types, with their numbers in the `info` file. */
export const VOLUME_KIND_CODE = {
  distribute: 0,
  stripe: 1,
  replicate: 2,
  'stripe-replicate': 3,
  disperse: 4,
  tier: 5,
} as const
export type VolumeKind = keyof typeof VOLUME_KIND_CODE

export interface Brick {
  hostname: string
  /** Absolute path of the directory. */
  path: string
  /** UUID of the server it is on. */
  peer: string
  realPath: string
  /** TCP port of its last process; 0: none or on another server. */
  port: number
  rdmaPort: number
  decommissioned: boolean
  /** `VOL-client-N`. The number does not change when other bricks are removed. */
  id: string
  /** Path below the mount point of its file system. */
  mountDirectory: string
  /** statvfs f_fsid on its own server, 0 elsewhere. */
  fsid: string
  /** Stored lines that are preserved but not interpreted. */
  extra: [string, string][]
  /** Taken down by `reset-brick start`; stays down until the commit or `volume start force`. */
  offline?: boolean
}

export interface Volume {
  name: string
  /** UUID in text form. */
  id: string
  kind: VolumeKind
  status: VolumeStatus
  /** `sub_count` as stored: 0 or 1 for distribute, else bricks of a subvolume. */
  subCount: number
  replicaCount: number
  stripeCount: number | undefined
  arbiterCount: number
  thinArbiterCount: number
  disperseCount: number
  redundancyCount: number
  /** Generation of the definition, +1 at each change. */
  version: number
  transport: TransportKind
  username: string
  password: string
  opVersion: number
  clientOpVersion: number
  quotaVersion: number
  /** Present while quota is enabled. */
  quota?: VolumeQuota | undefined
  parentVolume: string
  restoredFromSnapshot: string
  snapshotHardLimit: string
  /** Options that were set, oldest first. */
  options: Map<string, string>
  /** Lines of `info` that are preserved but not interpreted (geo-replication, snapshots). */
  extra: [string, string][]
  bricks: Brick[]
  /** Raised when bricks come in while a server is unreachable. Bricks reject older self-heal daemons. */
  healGeneration?: number
  /** Not stored here: LocalState adds it to a secure volume when it renders the volfiles. */
  security?: Security | undefined
  /** Likewise for a volume that is not secure, and whose bricks accept credentials too. */
  acceptedCredentials?: Security | undefined
}

export interface VolumeQuota {
  /** Of `quota.conf`: +1 at each change. */
  readonly version: number
  /** Oldest first. */
  readonly limits: readonly LimitRecord[]
}

export interface Security {
  /** This server's key and certificate, and the pool's authority. */
  readonly credentialsFile: string
  readonly clients: readonly { readonly fingerprint: string; readonly readOnly: boolean }[]
}

export function isReplicated({ kind }: Pick<Volume, 'kind'>): boolean {
  return kind === 'replicate' || kind === 'stripe-replicate'
}

export function isStriped({ kind }: Pick<Volume, 'kind'>): boolean {
  return kind === 'stripe' || kind === 'stripe-replicate'
}

/** Bricks of one replica set or disperse set; 1 for a volume without redundancy. */
export function setWidth(volume: Volume): number {
  if (isReplicated(volume)) return volume.replicaCount
  return volume.kind === 'disperse' ? volume.disperseCount : 1
}

/** Children of one stripe translator; 1 for a volume that is not striped. */
export function stripeWidth(volume: Volume): number {
  return isStriped(volume) ? (volume.stripeCount ?? 1) : 1
}

/** Bricks of one child of the distribute translator. */
export function leafCount(volume: Volume): number {
  return setWidth(volume) * stripeWidth(volume)
}

/** Children of the distribute translator. */
export function distributeCount(volume: Volume): number {
  return Math.floor(volume.bricks.length / leafCount(volume))
}

/** True for the data-less brick of an arbiter set. */
export function isArbiter(volume: Volume, index: number): boolean {
  return volume.arbiterCount > 0 && index % volume.replicaCount === volume.replicaCount - 1
}

/** Path without its leading slash, the others as dashes: how files are named after bricks. */
export function dashed(path: string): string {
  return path.replace(/^\/+/, '').replaceAll('/', '-')
}

/** `HOST.PATH-WITH-DASHES`, the brick's part of volfile names. */
export function brickVolfileName(volume: Volume, brick: Brick): string {
  return `${volume.name}.${brick.hostname}.${dashed(brick.path)}`
}

/** The next version of a volume's definition. */
export function changed(volume: Volume, members: Partial<Volume>): Volume {
  return { ...volume, ...members, version: volume.version + 1 }
}

/** `HOST:/PATH`. */
export function brickName({ hostname, path }: Pick<Brick, 'hostname' | 'path'>): string {
  return `${hostname}:${path}`
}

/** UUIDs of the servers that host the bricks. */
export function serversOf(bricks: readonly Brick[]): string[] {
  return [...new Set(bricks.map(brick => brick.peer))]
}

/**
 * The name that the volume was created with. Changelog, linkto and stripe xattrs hold the names of
 * translators, so these keep their prefix when the volume is renamed.
 */
export function translatorPrefix(volume: Volume): string {
  return /^(.+)-client-\d+$/.exec(volume.bricks[0]?.id ?? '')?.[1] ?? volume.name
}

/** Types whose client translators this release has; others can be defined but not started. */
export const SERVED_KINDS: ReadonlySet<VolumeKind> = new Set([
  'distribute',
  'disperse',
  'replicate',
  'stripe',
  'stripe-replicate',
])

export const ADDRESS_FAMILY = 'transport.address-family'
