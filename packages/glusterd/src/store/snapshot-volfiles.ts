/** The volfile ids of snapshots, and their volfiles, which follow the origin's current options. */

import {
  originOf,
  servingOf,
  type Snapshot,
  snapshotRecords,
  snapshotsOf,
  snapshotVolume,
} from '../model/definition/snapshot.ts'
import {
  snapdVolfile,
  snapshotBrickVolfile,
  snapshotClientVolfile,
  snapshotHealVolfile,
} from '../model/volgen/snapshot.ts'
import type { Volume } from '../model/volume/volume.ts'
import type { LocalState } from './local-state.ts'
import type { FoundVolfile } from './volfile-id.ts'

/** Not a valid volume name. These ids use the snapshot's UUID, because its name can be very long. */
const INTERNAL_ID = /^\+snapshot\/([^/]+)\/(heal|view|settling|active)(?:\/(\d+))?$/
/** The daemon's own graph, or its client of the live volume. */
const SNAPD_ID = /^snapd\/([^/]+)(\/live)?$/
/** As in GlusterFS. A subdirectory may follow. */
const MOUNT_ID = /^snaps\/([^/]+)\/([^/]+?)(?:\.tcp)?(?:\/.*)?$/

/** Of the snapshot's brick at `index` in its layout. */
export function snapshotBrickVolfileId(snapshot: Snapshot, index: number): string {
  return `+snapshot/${snapshot.id}/${servingOf(snapshot)}/${index}`
}

/** Of the self-heal graph. It is served to the pool's servers while the snapshot settles. */
export function snapshotHealVolfileId(snapshot: Snapshot): string {
  return `+snapshot/${snapshot.id}/heal`
}

export function snapdVolfileId({ name }: Volume): string {
  return `snapd/${name}`
}

export function isSnapshotVolfileId(key: string): boolean {
  return /^(snaps|snapd|\+snapshot)\//.test(key)
}

/** Undefined unless the snapshot is being served in the way that the id needs. */
export function findSnapshotVolfile(
  state: LocalState,
  key: string,
  trusted: boolean,
): FoundVolfile | undefined {
  if (SNAPD_ID.test(key)) return trusted ? findSnapdVolfile(state, key) : undefined
  const [, name, volumeName] = MOUNT_ID.exec(key) ?? []
  const [, id, use = 'mount', index] = (trusted ? INTERNAL_ID.exec(key) : null) ?? []
  const snapshot = snapshotRecords(state.definition).find(
    each => (each.id === id || each.name === name) && servingOf(each) !== 'none',
  )
  const origin = snapshot && originOf(state.definition, snapshot)
  if (snapshot === undefined || origin === undefined) return undefined
  if (use === 'mount' && volumeName !== origin.name) return undefined
  const volume = snapshotVolume(origin, snapshot)
  const served = state.served(volume, origin)
  const text = render(served, servingOf(snapshot), use, Number(index), trusted)
  if (text === undefined) return undefined
  return { volume, origin, text, internal: use !== 'mount', brick: index !== undefined }
}

function findSnapdVolfile(state: LocalState, key: string): FoundVolfile | undefined {
  const [, name = '', live] = SNAPD_ID.exec(key) ?? []
  const volume = state.volume(name)
  if (volume === undefined) return undefined
  const served = state.served(volume)
  if (live !== undefined)
    return {
      volume,
      text: snapshotClientVolfile(served, 'trusted', false),
      internal: true,
      brick: false,
    }
  const active = snapshotsOf(state.definition, volume).filter(each => servingOf(each) === 'active')
  const byName = new Map(active.map(each => [each.name, `+snapshot/${each.id}/view`]))
  const text = snapdVolfile(served, { live: `${snapdVolfileId(volume)}/live`, byName })
  return { volume, text, internal: true, brick: true }
}

function render(
  volume: Volume,
  serving: ReturnType<typeof servingOf>,
  use: string,
  index: number,
  trusted: boolean,
): string | undefined {
  if (use === 'mount' && serving === 'active')
    return snapshotClientVolfile(volume, trusted ? 'trusted' : 'plain')
  if (use === 'view' && serving === 'active') return snapshotClientVolfile(volume, 'trusted', false)
  if (use === 'heal' && serving === 'settling') return snapshotHealVolfile(volume)
  if (serving === 'none' || use !== serving || volume.bricks[index]?.offline !== false)
    return undefined
  return snapshotBrickVolfile(volume, index, serving)
}
