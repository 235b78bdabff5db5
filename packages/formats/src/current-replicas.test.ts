/** Every pattern of blame, with every set of reachable bricks. */

import { describe, expect, test } from 'vitest'
import { ChangeKind, countersOf, ZERO_COUNTERS } from './afr-changelog.ts'
import { allChildren, has, indices, only, size, where, without } from './child-mask.ts'
import { judgeReplicas } from './current-replicas.ts'

const anyBrick = (members: number) => members !== 0
const twoBricks = (members: number) => size(members) >= 2

const RULES = {
  'replica 2': { count: 2, arbiter: -1, hasQuorum: anyBrick },
  'replica 2 with quorum': {
    count: 2,
    arbiter: -1,
    hasQuorum: (members: number) => has(members, 0),
  },
  'replica 3': { count: 3, arbiter: -1, hasQuorum: twoBricks },
  'replica 3 without quorum': { count: 3, arbiter: -1, hasQuorum: anyBrick },
  arbiter: { count: 3, arbiter: 2, hasQuorum: twoBricks },
}

const cases = Object.entries(RULES).flatMap(([name, rule]) =>
  Object.entries(ChangeKind).map(([what, kind]) => ({ name, rule, what, kind })),
)

describe.each(cases)('$name, $what', ({ rule, kind }) => {
  const { count } = rule
  const all = allChildren(count)
  const data = rule.arbiter < 0 ? all : without(all, only(rule.arbiter))

  /** Bit `count * i + j` of a pattern means that brick i blames brick j. */
  function situation(pattern: number, reachable: number) {
    const blames = (i: number, j: number) => has(pattern, count * i + j)
    const logs = indices(all).map(i => {
      const pending = indices(all).map(j => countersOf(kind, Number(blames(i, j))))
      return has(reachable, i) ? { pending, dirty: ZERO_COUNTERS } : undefined
    })
    const accusers = (j: number) => where(count, i => i !== j && blames(i, j))
    return {
      ...judgeReplicas(rule, kind, logs),
      reachable,
      /** A quorum may have acknowledged a change without them. */
      outvoted: where(count, j => rule.hasQuorum(accusers(j))),
      empty: where(count, j => blames(j, j)),
      unblamed: where(count, j => accusers(j) === 0 && !blames(j, j)),
      text: `blame ${indices(all)
        .map(i => `${i}>${indices(where(count, j => blames(i, j))).join('')}`)
        .join(' ')}, reachable ${indices(reachable).join('')}`,
    }
  }

  const situations = Array.from({ length: 2 ** (count * count) }, (_, pattern) =>
    Array.from({ length: all + 1 }, (_, reachable) => situation(pattern, reachable)),
  ).flat()
  const holds = (property: (each: (typeof situations)[number]) => boolean) =>
    expect(situations.filter(each => !property(each)).map(({ text }) => text)).toEqual([])

  test('a replica that may lack an acknowledged change is never current', () => {
    holds(each => rule.hasQuorum(without(all, each.reachable)) || !(each.current & each.outvoted))
  })

  test('an unfilled replica is never current', () => {
    holds(
      each => (each.current & each.empty) === 0 && each.unfilled === (each.empty & each.reachable),
    )
  })

  test('a reachable replica that no brick blames is current', () => {
    holds(each => without(each.unblamed & each.reachable, each.current) === 0)
  })

  test('reads use the current replicas that hold data, and heals copy the same ones', () => {
    holds(each => each.readable === (each.current & data))
    holds(each => each.contentSources === (each.sources & data))
    holds(each => each.current === 0 || each.sources === each.current)
  })

  test('each reachable replica is either current or stale', () => {
    holds(each => each.current === without(each.reachable, each.stale))
    holds(each => without(each.sources, each.reachable) === 0)
  })

  test('with all bricks up, a complete replica is healed from whenever one exists', () => {
    holds(({ reachable, sources, outvoted, empty }) => {
      const complete = without(all, outvoted | empty)
      return reachable !== all || complete === 0 || (sources !== 0 && !without(sources, complete))
    })
  })
})

test.each([
  ['an intact dirty replica outranks a torn one', 0b001, 0b011, 0b110],
  ['a torn replica serves if no intact one is dirty', 0b001, 0b001, 0b111],
  ['replicas that are all torn serve', 0b111, 0b111, 0b111],
])('%s', (_, torn, dirty, readable) => {
  const logs = [0, 1, 2].map(index => ({
    pending: [ZERO_COUNTERS, ZERO_COUNTERS, ZERO_COUNTERS],
    dirty: countersOf(ChangeKind.DATA, Number(has(dirty, index))),
    torn: has(torn, index),
  }))
  expect(judgeReplicas(RULES['replica 3'], ChangeKind.DATA, logs).readable).toBe(readable)
})

test.each([
  ['overrule one that has missed the commit and blames them', 'replica 3', 0b110, 0b110],
  ['do so with an arbiter', 'arbiter', 0b110, 0b110],
  ['decide nothing without a quorum', 'replica 3', 0b010, 0b001],
  [
    'decide nothing if one brick can acknowledge a change',
    'replica 3 without quorum',
    0b110,
    0b001,
  ],
] as const)('retained replicas %s', (_, rule, retained, current) => {
  const [missed, blamed] = [countersOf(ChangeKind.METADATA, 1), countersOf(ChangeKind.DATA, 1)]
  const logs = [0, 1, 2].map(index => ({
    pending: index === 0 ? [ZERO_COUNTERS, blamed, blamed] : [missed, ZERO_COUNTERS, ZERO_COUNTERS],
    dirty: ZERO_COUNTERS,
    retained: has(retained, index),
  }))
  const verdict = judgeReplicas(RULES[rule], ChangeKind.DATA, logs)
  expect(verdict).toMatchObject({ current, sources: current, stale: 0b111 & ~current })
})
