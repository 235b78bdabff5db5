/** Connects the heal of a brick's snapshot to the running bricks of its set. */

import type { Env, Fops, TcpAddress } from '@ashlar/core'
import {
  type MirrorProgress,
  type Omitted,
  rebuildSnapshot,
  repairSnapshot,
  type SnapshotHeal,
  type SnapshotMethod,
} from '@ashlar/brick'
import { Codec, HEAL_CTX, rebuildLog } from '@ashlar/xlators'
import { HealSession } from './heal-session.ts'

export interface SnapshotHealTask extends Pick<SnapshotHeal, 'brickPath' | 'id' | 'brick' | 'set'> {
  readonly kind: 'heal'
  readonly volume: string
  readonly volfileServer: TcpAddress
  /** The ids of the other bricks that have the snapshot. */
  readonly holders: readonly string[]
  /** Rebuilds the tree, with the second of its cut. Null repairs the damaged files. */
  readonly cut: number | null
  /** The number of pending heals that make no progress. A rebuild does not wait for that many. */
  readonly stuck: number
}

interface Wait {
  readonly waitsFor: string
  /** The entries in the holders' heal indices. */
  readonly pending?: number
}

export type SnapshotHealResult =
  | Wait
  | {
      readonly failed: Omitted
      readonly torn?: Omitted
      readonly method?: SnapshotMethod
      readonly repaired?: number
    }

export async function healSnapshot(
  env: Env,
  task: SnapshotHealTask,
  onProgress: (progress: MirrorProgress) => void,
): Promise<SnapshotHealResult> {
  const session = new HealSession({
    env,
    volume: task.volume,
    volfileServers: [task.volfileServer],
  })
  try {
    await session.start()
    const usable = usableHolders(await session.info({ paths: false }), task)
    if ('waitsFor' in usable) return usable
    const absent = task.holders.length - usable.length
    const holders = new Map(usable.map(id => [id, session.graph?.xlator(id) as Fops]))
    const heal = {
      ...task,
      env,
      ctx: HEAL_CTX,
      holders,
      absent,
      ...codingOf(task),
      onProgress,
    }
    return await (task.cut === null ? repairSnapshot(heal) : rebuildSnapshot(heal, task.cut))
  } finally {
    await session.stop()
  }
}

/** The brick's own files are healed first: they matter more, and the snapshot then shares their blocks. */
export function usableHolders(
  bricks: Awaited<ReturnType<HealSession['info']>>,
  { holders, cut, set, stuck }: SnapshotHealTask,
): readonly string[] | Wait {
  let usable = holders
  let pending = 0
  for (const { brick, host, path, entries } of bricks) {
    if (!holders.includes(brick)) continue
    if ('errno' in entries) {
      usable = usable.filter(id => id !== brick)
      // Enough matching fragments are a majority, but a replica that is down might blame the others.
      if (usable.length < (set.fragments ?? holders.length))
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
