/** `gluster pool health`: what is wrong in the pool, and the command that fixes each problem. */

import {
  groupByCause,
  type InventoryPool,
  printable,
  type ProblemGroup,
  remedyLines,
  unavailableText,
} from '@ashlar/contract'
import type { Command } from '../command.ts'
import type { GrammarRow } from '../grammar.ts'
import { report } from './output.ts'
import { sizeText } from '../sizes.ts'
import { keywords } from './words.ts'

const poolHealth: Command = input => {
  keywords(input.words, {})
  const request = input.api.call('getInventoryPool')
  return report(input, { title: 'pool health', key: 'pool' }, request, healthLines)
}

export function healthLines({ health, counts, capacity }: InventoryPool): string[] {
  const unlisted = counts.problems - health.problems.length
  const { bricksStopped } = counts
  const stopped = bricksStopped > 0 ? `, and ${bricksStopped} in volumes that are not started` : ''
  return [
    `Health: ${health.state}`,
    `Servers: ${counts.serversConnected} of ${counts.servers} connected`,
    `Volumes: ${counts.volumesStarted} of ${counts.volumes} started`,
    `Bricks: ${counts.bricksOnline} of ${counts.bricks - bricksStopped} online${stopped}`,
    `Raw space: ${sizeText(capacity.usedBytes)} of ${sizeText(capacity.totalBytes)} used`,
    ...groupByCause(health.problems).flatMap(groupLines).map(printable),
    ...(unlisted > 0 ? ['', `${unlisted} further problems are not listed.`] : []),
  ]
}

function groupLines({ cause, severity, consequences, unavailable }: ProblemGroup): string[] {
  const files = unavailableText(unavailable)
  return [
    '',
    `${severity === 'critical' ? 'Critical' : 'Warning'}: ${cause.reason}`,
    ...(files === undefined ? [] : [files]),
    ...remedyLines(cause),
    ...(consequences.length > 0 ? ['Consequences:'] : []),
    ...consequences.map(({ reason }) => `  - ${reason}`),
  ]
}

export const HEALTH_ROW: GrammarRow = {
  words: 'pool health',
  pattern: 'pool health',
  help: 'show capacity, and each problem with the command that fixes it',
  helpClass: 'peer',
  run: poolHealth,
}
