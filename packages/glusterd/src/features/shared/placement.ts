/**
 * Placement: which server each brick of a request is on, and whether the definition has room for it.
 * The brick's own server checks the real directory later (claims.ts).
 */

import { posix } from 'node:path'
import { type BrickPlaceView, type CreateVolumeRequest, ManagementError } from '@ashlar/contract'
import { PeerState } from '../../model/definition/definition.ts'
import { inSets } from '../../model/volume/topology.ts'
import { type Brick, brickName, dashed, type Volume } from '../../model/volume/volume.ts'
import { PROMPT_MS_MAX } from '../../pool/peer-link.ts'
import type { Pool } from '../../pool/pool.ts'
import { notAvailable } from '../../services/bricks/claims.ts'
import { isHostName } from '../../system/addresses.ts'
import { checkBrickPath } from '../../system/brick-directory.ts'
import { REAL_PATH } from './procedures.ts'

/** NAME_MAX, less the `.tmp` of a file that is being replaced. */
const FILE_NAME_BYTES_MAX = 251

export interface NewBricks {
  readonly volume: string
  /** Of their ids, if that is not the volume's name. */
  readonly prefix?: string
  /** Number of the first one's id; the others follow. */
  readonly firstId: number
  readonly bricks: readonly BrickPlaceView[]
}

/** Returns the bricks in order. Throws ManagementError with GlusterFS's message. */
export async function placeBricks(request: NewBricks, pool: Pool): Promise<Brick[]> {
  const { state } = pool
  const servers = new Map<string, string>()
  const taken = state.volumes().flatMap(volume => volume.bricks)
  const bricks: Brick[] = []
  for (const [index, place] of request.bricks.entries()) {
    const [hostname, path] = [place.host, normalPath(place.path)]
    checkBrickPath({ host: hostname, path })
    const peer = servers.get(hostname) ?? (await memberNamed(hostname, pool))
    servers.set(hostname, peer)
    const brick: Brick = {
      hostname,
      path,
      peer,
      realPath: path,
      port: 0,
      rdmaPort: 0,
      decommissioned: false,
      id: `${request.prefix ?? request.volume}-client-${request.firstId + index}`,
      mountDirectory: '',
      fsid: '0',
      extra: [['snap-status', '0']],
    }
    if ([...taken, ...bricks].some(other => overlap(other, brick))) throw notAvailable(brick)
    bricks.push(brick)
  }
  refuseSharedFileNames(request.volume, state.volume(request.volume)?.bricks ?? [], bricks)
  return bricks
}

/** Finds a brick by any name of its server and any spelling of its directory. */
export async function findBrick(
  volume: Volume,
  place: BrickPlaceView,
  pool: Pool,
): Promise<Brick | undefined> {
  const path = normalPath(place.path)
  const exact = volume.bricks.find(brick => brick.hostname === place.host && brick.path === path)
  if (exact !== undefined) return exact
  const server = await pool.hosts.serverOf(place.host)
  const onServer = volume.bricks.filter(brick => brick.peer === server)
  const spelled = onServer.find(brick => brick.path === path)
  if (spelled !== undefined || server === undefined || onServer.length === 0) return spelled
  const real = await pool.call(server, REAL_PATH, { path }, PROMPT_MS_MAX).catch(() => ({ path }))
  return onServer.find(brick => brick.path === real.path || brick.realPath === real.path)
}

/** As `findBrick`, for `HOST:/PATH`. */
export function findBrickNamed(
  volume: Volume,
  name: string,
  pool: Pool,
): Promise<Brick | undefined> {
  const at = name.indexOf(':/')
  if (at <= 0) return Promise.resolve(undefined)
  return findBrick(volume, { host: name.slice(0, at), path: name.slice(at + 1) }, pool)
}

/** Without `.`, `..`, repeated slashes and a trailing slash. */
function normalPath(path: string): string {
  return posix.resolve('/', path)
}

/** Returns the server's UUID. Throws HOST_UNKNOWN. */
export async function memberNamed(hostname: string, { hosts, state }: Pool): Promise<string> {
  const uuid = isHostName(hostname) ? await hosts.serverOf(hostname) : undefined
  const member = state.definition.peers.get(uuid ?? '')?.state === PeerState.MEMBER
  if (uuid !== undefined && (member || uuid === state.serverId)) return uuid
  throw new ManagementError('HOST_UNKNOWN', `Host ${hostname} is not in 'Peer in Cluster' state`)
}

function overlap(a: Brick, b: Brick): boolean {
  const below = (inner: string, outer: string): boolean => `${inner}/`.startsWith(`${outer}/`)
  return a.peer === b.peer && (below(a.path, b.path) || below(b.path, a.path))
}

/** GlusterFS names a brick's files after its path with dashes for slashes: /a/b collides with /a-b. */
export function refuseSharedFileNames(
  volume: string,
  old: readonly Brick[],
  added: readonly Brick[],
): void {
  const volfile = (brick: Brick): string => `${volume}.${brick.hostname}.${dashed(brick.path)}.vol`
  const pidFile = (brick: Brick): string => `${brick.peer}/${brick.hostname}-${dashed(brick.path)}`
  const owners = new Map<string, Brick>()
  for (const brick of old) owners.set(volfile(brick), brick).set(pidFile(brick), brick)
  for (const brick of added) {
    if (Buffer.byteLength(volfile(brick)) > FILE_NAME_BYTES_MAX) {
      throw new ManagementError(
        'BRICK_INVALID',
        `Volume file path for volume ${volume} and brick path ${brickName(brick)} is too long.`,
      )
    }
    const other = owners.get(volfile(brick)) ?? owners.get(pidFile(brick))
    if (other !== undefined) {
      throw new ManagementError(
        'BRICK_IN_USE',
        `Brick: ${brickName(brick)} not available. Its pid, socket and volume files would have the ` +
          `same names as those of ${brickName(other)}, because '/' becomes '-' in them. Choose ` +
          'another path.',
      )
    }
    owners.set(volfile(brick), brick).set(pidFile(brick), brick)
  }
}

/** The replica or disperse sets of a new volume; none for a distributed one. */
export function setsOf(request: CreateVolumeRequest, bricks: readonly Brick[]): Brick[][] {
  const width =
    request.replica === undefined ? (request.disperse ?? 0) : request.arbiter ? 3 : request.replica
  return width === 0 ? [] : inSets(bricks, width)
}

/** Rejects a set with several bricks on one server, which would fail together. */
export function refuseOneServer(kind: 'replicate' | 'disperse', sets: readonly Brick[][]): void {
  for (const set of sets) {
    if (new Set(set.map(brick => brick.peer)).size === set.length) continue
    throw new ManagementError(
      'VOLUME_SHAPE_INVALID',
      `Multiple bricks of a ${kind} volume ` +
        'are present on the same server. This setup is not optimal. Bricks should be on ' +
        "different nodes to have best fault tolerant configuration. Use 'force' at the end of " +
        'the command if you want to override this behavior. ',
    )
  }
}

/** Throws BRICK_IN_USE if a brick is to replace itself. */
export async function refuseSameBrick(
  volume: Volume,
  places: Record<'brick' | 'replacement', BrickPlaceView>,
  pool: Pool,
): Promise<void> {
  const brick = await findBrick(volume, places.brick, pool)
  if (brick === undefined || brick !== (await findBrick(volume, places.replacement, pool))) return
  const reset = `gluster volume reset-brick ${volume.name} BRICK`
  throw new ManagementError(
    'BRICK_IN_USE',
    `Brick ${brickName(brick)} cannot replace itself. For a new disk at the same path, run '${reset} start', mount the disk, and run '${reset} BRICK commit'.`,
  )
}
