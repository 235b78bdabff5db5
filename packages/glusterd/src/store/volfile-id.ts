/**
 * Maps the volfile id of a GETSPEC request to a volfile (glusterd-handshake.c).
 */

import { pendingVolume } from '../model/definition/move.ts'
import {
  checkGraph,
  clientVolfile as renderClient,
  type Trust,
  uncachedGraph,
} from '../model/volgen/client.ts'
import { forSnapshot, snapshotClientVolfile } from '../model/volgen/snapshot.ts'
import { withSecurity } from '../model/volgen/tls.ts'
import type { LocalState } from './local-state.ts'
import { findSnapshotVolfile, isSnapshotVolfileId } from './snapshot-volfiles.ts'
import type { Volume } from '../model/volume/volume.ts'

export interface FoundVolfile {
  readonly volume: Volume
  /** Of a snapshot: the volume whose clients may use it. */
  readonly origin?: Volume
  readonly text: string
  /** Served to the volume's own daemons and bricks: no check of the client's op-version. */
  readonly internal: boolean
  /** A brick's volfile, which has no protocol/client. */
  readonly brick: boolean
}

const VOLFILE_ID_BYTES_MAX = 254
/** Has room for a snapshot's name of 255 characters, and a volume's. */
const SNAPSHOT_ID_BYTES_MAX = 1024

export function isTooLong(id: string): boolean {
  return (
    id.length > (/^\/*(\+\w+\/+)?snaps\//.test(id) ? SNAPSHOT_ID_BYTES_MAX : VOLFILE_ID_BYTES_MAX)
  )
}

const DAEMON_FILES: Readonly<Record<string, (volume: string) => string>> = {
  shd: volume => `${volume}-shd.vol`,
  rebalance: volume => `${volume}-rebalance.vol`,
  gfproxyd: volume => `${volume}.gfproxyd.vol`,
  'gfproxy-client': volume => `trusted-${volume}.tcp-gfproxy-fuse.vol`,
}
const DAEMON_ID = /^(shd|rebalance|gfproxyd|gfproxy-client|client_per_brick)\/(.+)$/
/** Not a valid volume name, so it cannot be mistaken for a subdirectory mount. */
const PENDING = '+pending/'
/** The graph of a service, and the id with which a client mounts the volume or snapshot. */
const SERVICE_ID = /^\+(uncached|check)\/(.+)$/

/** Id of the client volfile of a volume as its running operation will publish it. */
export function pendingVolfileId(volume: string): string {
  return `${PENDING}${volume}`
}

/**
 * Returns undefined for an unknown id. A caller that is not `trusted`, that is, not on a server of
 * the pool, only gets the plain client volfile: all others hold the volume's password.
 */
export function findVolfile(
  state: LocalState,
  id: string,
  trusted: boolean,
): FoundVolfile | undefined {
  const key = id.replace(/^\/+/, '')
  const [, daemon, name] = DAEMON_ID.exec(key) ?? []
  if (isSnapshotVolfileId(key)) return findSnapshotVolfile(state, key, trusted)
  if (key.startsWith('gluster/')) return undefined
  if (!trusted) return daemon === undefined ? clientVolfile(state, key, '') : undefined
  if (daemon !== undefined && name !== undefined) {
    return published(state, name, DAEMON_FILES[daemon]?.(name) ?? '', 'daemon')
  }
  if (key.startsWith(PENDING)) {
    const volume = key.slice(PENDING.length)
    return pending(state, volume, `trusted-${volume}.tcp-fuse.vol`, 'daemon')
  }
  if (SERVICE_ID.test(key)) return serviceVolfile(state, key)
  // A brick's id is VOL.HOST.PATH-WITH-DASHES.
  const [volume = ''] = key.split('.')
  return (
    published(state, volume, `${key}.vol`, 'brick') ??
    pending(state, volume, `${key}.vol`, 'brick') ??
    clientVolfile(state, key, 'trusted-')
  )
}

/** A mount's volfile with TLS, for a holder of credentials on a volume that does not require them. */
export function forCredentials(state: LocalState, mount: FoundVolfile, trust: Trust): FoundVolfile {
  const accepted = state.acceptedCredentialsOf(mount.origin ?? mount.volume)
  if (accepted === undefined || mount.internal) return mount
  const render = mount.origin === undefined ? renderClient : snapshotClientVolfile
  return { ...mount, text: render(withSecurity(mount.volume, accepted), trust) }
}

/** Rendered on request: `vols/` holds only the files that GlusterFS writes. */
function serviceVolfile(state: LocalState, key: string): FoundVolfile | undefined {
  const [, kind, mountId = ''] = SERVICE_ID.exec(key) ?? []
  const mount = findVolfile(state, mountId, false)
  if (mount === undefined) return undefined
  const volume = state.served(mount.volume, mount.origin)
  const graph = kind === 'check' ? checkGraph(volume) : uncachedGraph(volume)
  const text = (mount.origin === undefined ? graph : forSnapshot(graph)).print()
  return { ...mount, text, internal: true }
}

/** `VOL`, `VOL.tcp`, `VOL/subdirectory`. */
function clientVolfile(state: LocalState, key: string, prefix: string): FoundVolfile | undefined {
  const name = (key.split('/')[0] as string).replace(/\.(tcp|rdma)$/, '')
  return published(state, name, `${prefix}${name}.tcp-fuse.vol`, 'client')
}

type User = 'brick' | 'daemon' | 'client'

function published(
  state: LocalState,
  name: string,
  file: string,
  user: User,
): FoundVolfile | undefined {
  return found(state.volume(name), state.volfile(name, file), user)
}

function pending(
  state: LocalState,
  name: string,
  file: string,
  user: User,
): FoundVolfile | undefined {
  const volume = pendingVolume(state.definition, name)
  return found(volume, state.pendingVolfile(name, file), user)
}

function found(
  volume: Volume | undefined,
  text: string | undefined,
  user: User,
): FoundVolfile | undefined {
  if (volume === undefined || text === undefined) return undefined
  return { volume, text, internal: user !== 'client', brick: user === 'brick' }
}
