/** The volfiles of a snapshot, from its `snapshotVolume`. They are served, and never written to a file. */

import { type Brick, isArbiter, type Volume } from '../volume/volume.ts'
import { setServer, setWatchlists } from './brick.ts'
import {
  addClients,
  addCluster,
  addFeatures,
  addPerformance,
  healVolfile,
  sendGids,
  snapdName,
  type Trust,
} from './client.ts'
import { GraphDraft } from './draft.ts'
import { setIoStats } from './io-stats.ts'
import { isOn } from './switches.ts'

/** Options of the origin that would change a snapshot's root, or admit others than the pool's healer. */
const NOT_FOR_SETTLING = [
  'storage.owner-uid',
  'storage.owner-gid',
  'auth.ssl-allow',
  'auth.reject',
  'auth.credentials',
  'cluster.self-heal-daemon',
  'cluster.disperse-self-heal-daemon',
]

function forSettling(volume: Volume): Volume {
  const { healGeneration: _, acceptedCredentials: __, ...rest } = volume
  const options = new Map([...volume.options].filter(([key]) => !NOT_FOR_SETTLING.includes(key)))
  return { ...rest, options }
}

/** A settling brick is writable, and admits only clients that have the volume's password. */
export function snapshotBrickVolfile(
  snapshot: Volume,
  index: number,
  serving: 'settling' | 'active',
): string {
  const active = serving === 'active'
  const volume = active ? snapshot : forSettling(snapshot)
  const brick = volume.bricks[index] as Brick
  const { name, options } = volume
  const graph = new GraphDraft()
  const posix = graph.over('storage/posix', `${name}-posix`)
  posix.set('directory', brick.path).set('volume-id', volume.id)
  if (isArbiter(volume, index)) graph.over('features/arbiter', `${name}-arbiter`)
  if (active) {
    graph
      .over('features/bitrot-stub', `${name}-bitrot-stub`)
      .set('snapshot-directory', brick.path)
      .set('bitrot', options.get('features.bitrot') ?? 'disable')
  }
  if (isOn(options, 'features.acl')) graph.over('features/access-control', `${name}-access-control`)
  graph.over('features/locks', `${name}-locks`)
  graph.over('features/upcall', `${name}-upcall`)
  if (!active) setWatchlists(graph.over('features/index', `${name}-index`), volume, brick)
  const stats = graph.over('debug/io-stats', brick.path).set('volume-id', volume.id)
  setIoStats(stats, 'brick', options)
  const server = graph.over('protocol/server', `${name}-server`)
  setServer(server, volume, brick.path)
  graph.applyTable(options)
  if (active) for (const node of [posix, server]) node.set('read-only', 'on')
  else server.options.delete(`auth.addr.${brick.path}.allow`)
  return graph.print()
}

/** What mounts and the library load. `cached`: false for snapd, whose one graph serves all users. */
export function snapshotClientVolfile(volume: Volume, trust: Trust, cached = true): string {
  const graph = new GraphDraft()
  addClients(graph, volume, trust)
  addCluster(graph, volume)
  addFeatures(graph, volume)
  addPerformance(graph, volume, translator => cached && translator !== 'write-behind')
  const readOnly = graph.over('features/read-only', `${volume.name}-read-only`)
  setIoStats(graph.over('debug/io-stats', volume.name), 'client', volume.options)
  graph.applyTable(volume.options)
  readOnly.set('read-only', 'on')
  sendGids(graph)
  return forSnapshot(graph).print()
}

/** Adapts a client's graph to the read-only bricks of an active snapshot. */
export function forSnapshot(graph: GraphDraft): GraphDraft {
  for (const node of graph.nodes) {
    if (node.type !== 'cluster/replicate') continue
    for (const kind of ['data', 'metadata', 'entry']) node.set(`${kind}-self-heal`, 'off')
    // Stale replicas blame themselves, and a replaced brick gets the snapshot only later: one replica must do.
    node.set('quorum-type', 'none').set('outdated-entries-blamed', 'on')
  }
  return graph
}

/** The snapshot daemon admits the same clients as the volume's bricks. `views` are volfile ids. */
export function snapdVolfile(
  volume: Volume,
  views: { readonly live: string; readonly byName: ReadonlyMap<string, string> },
): string {
  const { name, options } = volume
  const graph = new GraphDraft()
  const snapview = graph.over('features/snapview-server', `${name}-snapview-server`)
  snapview.set('live-volfile-id', views.live)
  const snapshots = [...views.byName].map(pair => pair.join('=')).join(',')
  if (snapshots !== '') snapview.set('snapshots', snapshots)
  graph.over('features/locks', `${name}-locks`)
  setIoStats(graph.over('debug/io-stats', snapdName(volume)), 'brick', options)
  const server = graph.over('protocol/server', `${name}-server`)
  setServer(server, volume, snapdName(volume))
  graph.applyTable(options)
  server.set('read-only', 'on')
  return graph.print()
}

/** The self-heal graph of a settling snapshot, even if the origin's heals are off. Undefined without redundancy. */
export function snapshotHealVolfile(volume: Volume): string | undefined {
  return healVolfile(forSettling(volume))
}
