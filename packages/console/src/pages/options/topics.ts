/** Sorts the options of a volume into topics, by the translators that they configure. */

import type { OptionValueView } from '@ashlar/contract'

const SET = 'Set on this volume'
const OTHER = 'Other options'
const INEFFECTIVE = 'Without effect in Ashlar'

/** The first match wins. A pattern is tested against `TRANSLATOR KEY`. */
const RULES: readonly (readonly [string, RegExp])[] = [
  [
    'Access and encryption',
    /auth|ssl|squash|anon[ug]id|insecure|-gids|gid-timeout|access-control|read-only/,
  ],
  ['Replication and quorum', /^cluster\/replicate |server-quorum/],
  ['Dispersal', /^cluster\/disperse /],
  ['Distribution, striping and sharding', /^(cluster\/|features\/shard )/],
  ['Caching', /^(performance\/|features\/upcall )/],
  ['Network', /^(protocol|rpc-transport)\//],
  ['Bricks and locks', /^(storage\/|features\/(locks|utime) )/],
  ['Quota and retention', /^features\/(quota|marker|worm) /],
  ['Snapshots and bitrot', /^features\/(snapview-\w+|barrier|bit-rot) /],
  ['Logs and diagnostics', /^debug\//],
]

type Sortable = Pick<OptionValueView, 'key' | 'translator' | 'effective'> & {
  readonly isSet: boolean
}

/** In the order of display, without empty topics. Only that of the options that are set is `open`. */
export function byTopic<T extends Sortable>(
  options: readonly T[],
): { title: string; open: boolean; options: T[] }[] {
  const topics = options.map(topicOf)
  return [SET, ...RULES.map(([title]) => title), OTHER, INEFFECTIVE]
    .map(title => ({
      title,
      open: title === SET,
      options: options.filter((_, n) => topics[n] === title),
    }))
    .filter(topic => topic.options.length > 0)
}

function topicOf({ key, translator, effective, isSet }: Sortable): string {
  if (isSet) return SET
  if (effective === false) return INEFFECTIVE
  return RULES.find(([, pattern]) => pattern.test(`${translator} ${key}`))?.[0] ?? OTHER
}
