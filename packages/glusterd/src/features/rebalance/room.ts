/** The check of `remove-brick start` that the remaining bricks can take the data. */

import { ManagementError } from '@ashlar/contract'
import { inSets } from '../../model/volume/topology.ts'
import {
  type Brick,
  isArbiter,
  leafCount,
  serversOf,
  type Volume,
} from '../../model/volume/volume.ts'
import type { ReplyOf } from '../../pool/transport/procedure.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { BRICK_SPACE } from './procedures.ts'

const MEASURE_MS_MAX = 30_000
const MIB = 1024 * 1024
const UNITS: Readonly<Record<string, number>> = { K: 1, M: 2, G: 3, T: 4, P: 5 }

type Space = ReplyOf<typeof BRICK_SPACE>['bricks'][number] & { readonly brick: Brick }

/**
 * Throws SPACE_INSUFFICIENT. All subvolumes have the same shape, so bytes for each brick can be
 * compared. A subvolume holds as much as its fullest brick, and takes as much as its tightest.
 */
export async function requireRoom(
  context: CommandContext,
  volume: Volume,
  leaving: readonly Brick[],
): Promise<void> {
  const spaces = await measure(context, volume, leaving)
  const staying = spaces.filter(({ brick }) => !leaving.includes(brick))
  const room = ({ brick, filesystem, bytesFree, bytesTotal }: Space): number => {
    const sharing = staying.filter(
      other => other.brick.peer === brick.peer && other.filesystem === filesystem,
    )
    return Math.max(0, bytesFree - reserve(volume, bytesTotal)) / sharing.length
  }
  let needed = 0
  let available = 0
  for (const set of inSets(volume.bricks, leafCount(volume))) {
    const members = spaces.filter(({ brick }) => set.includes(brick))
    if (members.length === 0) continue
    if (leaving.includes(set[0] as Brick)) needed += Math.max(...members.map(m => m.bytesUsed))
    else available += Math.min(...members.map(room))
  }
  if (needed <= available) return
  throw new ManagementError(
    'SPACE_INSUFFICIENT',
    `The remaining bricks lack the room: ${Math.ceil(needed / MIB)} MiB must move, and ` +
      `${Math.floor(available / MIB)} MiB are free above cluster.min-free-disk. ` +
      'Add bricks or delete files first.',
  )
}

/** The data bricks of the servers that reply. */
async function measure(
  context: CommandContext,
  volume: Volume,
  leaving: readonly Brick[],
): Promise<Space[]> {
  const bricks = volume.bricks.filter((_, index) => !isArbiter(volume, index))
  const on = (server: string, all: readonly Brick[]): Brick[] =>
    all.filter(({ peer }) => peer === server)
  const paths = (some: readonly Brick[]): string[] => some.map(({ path }) => path)
  const outcomes = await context.callAll(
    serversOf(bricks),
    BRICK_SPACE,
    server => ({ paths: paths(on(server, bricks)), measure: paths(on(server, leaving)) }),
    MEASURE_MS_MAX,
  )
  const silent = outcomes.find(({ server, reply }) => !reply && on(server, leaving).length > 0)
  if (silent !== undefined) {
    const where = context.pool.nameOf(silent.server)
    const message = `The bricks on ${where} cannot be measured: ${silent.error?.message}`
    throw new ManagementError('PEER_UNREACHABLE', message)
  }
  return outcomes.flatMap(({ server, reply }) =>
    (reply?.bricks ?? []).map((space, n) => ({ ...space, brick: on(server, bricks)[n] as Brick })),
  )
}

/** `cluster.min-free-disk` in bytes. A plain number up to 100 is a percentage. */
function reserve(volume: Volume, bytesTotal: number): number {
  const value = volume.options.get('cluster.min-free-disk') ?? '10%'
  const [, digits = '10', unit = ''] = /^([\d.]+)\s*([KMGTP])?/i.exec(value) ?? []
  const amount = Number(digits)
  if (unit === '' && amount <= 100) return (bytesTotal * amount) / 100
  return amount * 1024 ** (UNITS[unit.toUpperCase()] ?? 0)
}
