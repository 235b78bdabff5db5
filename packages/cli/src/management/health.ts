/** `gluster pool health`: what is wrong in the pool, and the command that fixes each problem. */

import type { InventoryPool } from '@ashlar/contract'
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

function healthLines({ health, counts, capacity }: InventoryPool): string[] {
  const unlisted = counts.problems - health.problems.length
  return [
    `Health: ${health.state}`,
    `Servers: ${counts.serversConnected} of ${counts.servers} connected`,
    `Volumes: ${counts.volumesStarted} of ${counts.volumes} started`,
    `Bricks: ${counts.bricksOnline} of ${counts.bricks} online`,
    `Raw space: ${sizeText(capacity.usedBytes)} of ${sizeText(capacity.totalBytes)} used`,
    ...health.problems.flatMap(({ severity, reason, remedy }) => [
      '',
      `${severity === 'critical' ? 'Critical' : 'Warning'}: ${reason}`,
      `Remedy: ${remedy}`,
    ]),
    ...(unlisted > 0 ? ['', `${unlisted} further problems are not listed.`] : []),
  ]
}

export const HEALTH_ROW: GrammarRow = {
  words: 'pool health',
  pattern: 'pool health',
  help: 'show capacity, and each problem with the command that fixes it',
  helpClass: 'peer',
  run: poolHealth,
}
