/** Connects the marking and the heal of a brick's snapshot to the running bricks of its set. */

import {
  Dict,
  type Env,
  type Fops,
  type Graph,
  inodeLoc,
  isGone,
  type TcpAddress,
} from '@ashlar/core'
import {
  markStaleCopies,
  type MirrorProgress,
  type Omitted,
  type RebuildOutcome,
  rebuildSnapshot,
  repairSnapshot,
  type SnapshotHeal,
  type StaleCopy,
} from '@ashlar/brick'
import { AFR_PREFIX, CHANGELOG_BYTES, decodeCounters, isZero } from '@ashlar/formats'
import { Codec, HEAL_CTX, rebuildLog } from '@ashlar/xlators'
import { HealSession } from './heal-session.ts'

type Indices = Awaited<ReturnType<HealSession['info']>>

interface SetTask extends Pick<SnapshotHeal, 'brickPath' | 'id' | 'brick'> {
  readonly volume: string
  readonly volfileServer: TcpAddress
}

export interface SnapshotMarkTask extends SetTask {
  readonly kind: 'mark'
  readonly copies: readonly StaleCopy[]
}

export interface SnapshotHealTask extends SetTask, Pick<SnapshotHeal, 'set'> {
  readonly kind: 'heal'
  /** The ids of the bricks that have the snapshot. This brick is one if its stale tree is rebuilt. */
  readonly holders: readonly string[]
  /** Rebuilds the tree, with the second of its cut. Null repairs the damaged files. */
  readonly cut: number | null
  /** The number of pending heals that make no progress. A rebuild does not wait for that many. */
  readonly stuck: number
  /** Every stale replica of the snapshot blames itself, so no further holder can overrule a source. */
  readonly judged?: boolean | undefined
  /** The last attempt has done all that is possible without the holders that are down. */
  readonly needsAll?: boolean
}

interface Wait {
  readonly waitsFor: string
  /** The entries in the holders' heal indices. */
  readonly pending?: number
}

export type SnapshotHealResult =
  Wait | RebuildOutcome | { readonly failed: Omitted; readonly repaired: number }

/** Returns true if the brick has stale copies. */
export function markSnapshot(
  env: Env,
  task: SnapshotMarkTask,
  onProgress: (progress: MirrorProgress) => void,
): Promise<boolean> {
  return withSession(env, task, session => {
    const holders = clientsOf(
      session,
      task.copies.flatMap(({ references }) => references),
    )
    return markStaleCopies({ ...task, env, ctx: HEAL_CTX, holders, onProgress }, task.copies)
  })
}

export function healSnapshot(
  env: Env,
  task: SnapshotHealTask,
  onProgress: (progress: MirrorProgress) => void,
): Promise<SnapshotHealResult> {
  return withSession(env, task, async session => {
    const indices = await session.info({ paths: false })
    const usable = usableHolders(await ownHeals(session.graph as Graph, indices, task), task)
    if ('waitsFor' in usable) return usable
    const heal = {
      ...task,
      env,
      ctx: HEAL_CTX,
      holders: clientsOf(session, usable),
      absent: task.holders.length - usable.length,
      ...codingOf(task),
      onProgress,
    }
    return await (task.cut === null ? repairSnapshot(heal) : rebuildSnapshot(heal, task.cut))
  })
}

async function withSession<T>(
  env: Env,
  { volume, volfileServer }: SetTask,
  work: (session: HealSession) => Promise<T>,
): Promise<T> {
  const session = new HealSession({ env, volume, volfileServers: [volfileServer] })
  try {
    await session.start()
    return await work(session)
  } finally {
    await session.stop()
  }
}

function clientsOf({ graph }: HealSession, ids: readonly string[]): Map<string, Fops> {
  return new Map(ids.map(id => [id, graph?.xlator(id) as Fops]))
}

/** Leaves out the entries that only wait for a replica that is down. They do not end before it returns. */
async function ownHeals(
  graph: Graph,
  indices: Indices,
  { set, brick: own }: SnapshotHealTask,
): Promise<Indices> {
  const ofSet = indices.filter(({ brick }) => set.bricks.includes(brick))
  if (set.fragments !== undefined || ofSet.every(({ entries }) => !('errno' in entries)))
    return indices
  const { inodes } = graph
  const key = AFR_PREFIX + own
  const narrowed = ofSet.map(async index => {
    if ('errno' in index.entries) return index
    const entries = []
    for (const entry of index.entries) {
      using inode = inodes.ref(inodes.link(inodes.create(), { gfid: entry.gfid, type: 0 }))
      const args = { loc: inodeLoc(inode), xdata: new Dict().setUint(key, CHANGELOG_BYTES) }
      const reply = await (graph.xlator(index.brick) as Fops).lookup(HEAL_CTX, args)
      if (reply.ok ? !isZero(decodeCounters(reply.xdata?.getBytes(key))) : !isGone(reply))
        entries.push(entry)
    }
    return { ...index, entries }
  })
  return await Promise.all(narrowed)
}

/** The brick's own files are healed first: they matter more, and the snapshot then shares their blocks. */
export function usableHolders(
  bricks: Indices,
  { brick: own, holders, cut, set, stuck, judged, needsAll }: SnapshotHealTask,
): readonly string[] | Wait {
  // Enough matching fragments are a majority. A replica that is down might blame the others.
  const mayLack = needsAll !== true && (set.fragments !== undefined || judged === true)
  let usable = holders
  let pending = 0
  for (const { brick, host, path, entries } of bricks) {
    if (!holders.includes(brick)) continue
    if ('errno' in entries) {
      usable = usable.filter(id => id !== brick)
      const sources = usable.filter(id => id !== set.arbiter && id !== own)
      if (!mayLack || brick === own || sources.length < (set.fragments ?? 1))
        return { waitsFor: `the brick ${host}:${path}` }
    } else pending += entries.filter(({ state }) => state !== 'split-brain').length
  }
  return cut !== null && pending > stuck
    ? { waitsFor: 'the self-heal of the volume', pending }
    : usable
}

function codingOf({
  set: { bricks, fragments: count = 1 },
  brick,
}: SnapshotHealTask): Pick<SnapshotHeal, 'recode' | 'rebuildLog'> {
  let codec: Codec | undefined
  const codecOf = (): Codec => (codec ??= new Codec(count, bricks.length))
  return {
    recode(fragments) {
      const own = Buffer.allocUnsafe(fragments.find(Boolean)?.length ?? 0)
      const data = Buffer.allocUnsafe(own.length * count)
      codecOf().decode(fragments, data)
      codecOf().encode(
        data,
        bricks.map(id => (id === brick ? own : undefined)),
      )
      return own
    },
    rebuildLog: sources => rebuildLog(codecOf(), bricks.indexOf(brick), sources),
  }
}
