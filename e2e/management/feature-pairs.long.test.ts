/**
 * Every pair of features in both orders: docs/combining-features.md lists the pair and the second is refused
 * with that reason, or the data is right. A volume gets many features in turn, so a few volumes cover all pairs.
 */

import { readFileSync } from 'node:fs'
import { Cluster } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { FEATURES, FeatureVolume } from '../support/feature-volume.ts'
import { obstacle } from '../support/mounted.ts'

const MANUAL = readFileSync(new URL('../../docs/combining-features.md', import.meta.url), 'utf8')
const REFUSED = [
  ...MANUAL.replaceAll('`', '').matchAll(/^\| (.+ \+ .+?) \|(.*?)\| (.+) \|$/gm),
].map(([, names, unless, reason]) => ({ names: names.split(' + '), unless: unless.trim(), reason }))

const [SHARD, WORM, FILES] = ['features.shard', 'features.worm', 'features.worm-file-level']
const [READ_ONLY, UNTRACED] = ['features.read-only', 'storage.gfid2path off']
const [PRIMARY, SECONDARY] = ['geo-replication primary', 'geo-replication secondary']
/** A volume has it from its creation, so it always comes first. */
const STRIPE = 'striped volume'
const PLACED = [SHARD, WORM, FILES, READ_ONLY, UNTRACED, SECONDARY, STRIPE]
const OTHERS = Object.keys(FEATURES).filter(name => !PLACED.includes(name))
const REVERSED = OTHERS.toReversed()

const ORDERS: [title: string, type: string, features: string[]][] = [
  ['sharding first', 'replica 2', [SHARD, WORM, FILES, ...OTHERS, UNTRACED, READ_ONLY, SECONDARY]],
  ['WORM first', 'disperse 3', [WORM, SHARD, READ_ONLY, FILES, UNTRACED, ...REVERSED, SECONDARY]],
  ['WORM last', '', [...OTHERS, UNTRACED, SHARD, FILES, WORM]],
  ['a secondary first', '', [READ_ONLY, WORM, SECONDARY, ...OTHERS, SHARD]],
  ['stripes first', 'stripe 2', [STRIPE, WORM, FILES, ...REVERSED, SHARD, READ_ONLY, SECONDARY]],
  ['a secondary that gets WORM', '', [SECONDARY, READ_ONLY, UNTRACED, FILES, SHARD, WORM]],
  ['blocks that lose their paths', 'stripe 2', [STRIPE, SHARD, UNTRACED, 'glusterfind', PRIMARY]],
  ['blocks without paths', '', [UNTRACED, SHARD, 'glusterfind', READ_ONLY]],
  ['a closed archive', '', [FILES, READ_ONLY]],
]

function refusalOf(enabled: readonly string[], name: string) {
  return REFUSED.find(
    ({ names, unless }) =>
      names.includes(name) &&
      names.every(each => each === name || enabled.includes(each)) &&
      !enabled.includes(unless),
  )
}

test('the orders reach every ordered pair, and every row of the manual', () => {
  const reached = new Set<unknown>()
  for (const [, , order] of ORDERS) {
    const enabled: string[] = []
    for (const name of order) {
      const refusal = refusalOf(enabled, name)
      const firsts =
        refusal === undefined ? enabled : refusal.names.length === 2 ? refusal.names : []
      for (const first of firsts) reached.add(`${first}, then ${name}`)
      if (refusal === undefined) enabled.push(name)
      else reached.add(refusal)
    }
  }
  const names = Object.keys(FEATURES)
  const pairs = names.flatMap(first =>
    names.filter(name => name !== first && name !== STRIPE).map(name => `${first}, then ${name}`),
  )
  expect([...pairs, ...REFUSED].filter(each => !reached.has(each))).toEqual([])
})

describe.skipIf(obstacle !== undefined)('features in turn:', { timeout: 600_000 }, () => {
  test.each(ORDERS)('%s', async (_title, type, order) => {
    await using cluster = await Cluster.start()
    const volume = await FeatureVolume.create(cluster, type)
    for (const name of order) {
      const refusal = refusalOf(volume.enabled, name)
      if (refusal === undefined) await volume.enable(name)
      else await expect(volume.enable(name), name).rejects.toThrow(refusal.reason)
    }
    await volume.verify()
  })
})
