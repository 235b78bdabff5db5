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
import { Codec, HEAL_CTX } from '@ashlar/xlators'
import { HealSession } from './heal-session.ts'

export interface SnapshotHealTask extends Pick<SnapshotHeal, 'brickPath' | 'id' | 'brick' | 'set'> {
  readonly kind: 'heal'
  readonly volume: string
  readonly volfileServer: TcpAddress
  /** The ids of the other bricks that have the snapshot. */
  readonly holders: readonly string[]
  /** Rebuilds the tree, with the second of its cut. Null repairs the damaged files. */
  readonly cut: number | null
}

export type SnapshotHealResult =
  | { readonly waitsFor: string }
  | { readonly failed: Omitted; readonly method?: SnapshotMethod; readonly repaired?: number }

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
    const waitsFor = await obstacleOf(session, task)
    if (waitsFor !== undefined) return { waitsFor }
    const holders = new Map(task.holders.map(id => [id, session.graph?.xlator(id) as Fops]))
    const heal = { ...task, env, ctx: HEAL_CTX, holders, recode: recoderOf(task), onProgress }
    return await (task.cut === null ? repairSnapshot(heal) : rebuildSnapshot(heal, task.cut))
  } finally {
    await session.stop()
  }
}

/** The brick's own files are healed first: they matter more, and the snapshot then shares their blocks. */
async function obstacleOf(
  session: HealSession,
  { holders, cut }: SnapshotHealTask,
): Promise<string | undefined> {
  for (const { brick, host, path, entries } of await session.info({ paths: false })) {
    if (!holders.includes(brick)) continue
    if ('errno' in entries) return `the brick ${host}:${path}`
    if (cut !== null && entries.some(({ state }) => state !== 'split-brain'))
      return 'the self-heal of the volume'
  }
  return undefined
}

function recoderOf({
  set: { bricks, fragments: count = 1 },
  brick,
}: SnapshotHealTask): SnapshotHeal['recode'] {
  let codec: Codec | undefined
  return fragments => {
    codec ??= new Codec(count, bricks.length)
    const own = Buffer.allocUnsafe(fragments.find(Boolean)?.length ?? 0)
    const data = Buffer.allocUnsafe(own.length * count)
    codec.decode(fragments, data)
    codec.encode(
      data,
      bricks.map(id => (id === brick ? own : undefined)),
    )
    return own
  }
}
