/** Checks the invariants of recovery for every combination of findings. */

import { expect, it } from 'vitest'
import { type Logs, mustInspect, planRecovery, type Stripes } from './plan.ts'

const FLAGS = [
  'isInterrupted',
  'hasRecords',
  'hasUnlogged',
  'canCompare',
  'areAllPresent',
  'isFrozen',
  'isAnyUndecided',
  'isAnyTorn',
  'hasDropped',
]
const CASES = Array.from({ length: 2 ** FLAGS.length }, (_, bits) => {
  const found = Object.fromEntries(
    FLAGS.map((flag, at) => [flag, ((bits >> at) & 1) === 1]),
  ) as unknown as Logs & Stripes
  const isInspected = mustInspect(found)
  return { ...found, isInspected, action: planRecovery(found, isInspected ? found : undefined) }
})

const actionsOf = (matches: (each: (typeof CASES)[number]) => boolean) =>
  [...new Set(CASES.filter(matches).map(({ action }) => action))].sort()

it('never changes a snapshot', () => {
  expect(actionsOf(each => each.isFrozen)).toEqual(['ignore', 'overlay'])
})

it('never leaves an interrupted write or a torn stripe to plain reads', () => {
  const guarded = ['defer', 'overlay', 'repair', 'retry']
  expect(actionsOf(each => each.isInterrupted && (each.hasRecords || each.hasUnlogged))).toEqual(
    guarded,
  )
  expect(actionsOf(each => each.isInspected && each.isAnyTorn)).toEqual(guarded)
})

it('keeps the logs and every fragment while an unread brick could decide a stripe', () => {
  expect(
    actionsOf(
      each => each.isInspected && each.isAnyUndecided && (each.hasDropped || !each.areAllPresent),
    ),
  ).toEqual(['defer', 'ignore', 'overlay', 'retry'])
})

it("deletes a session's logs without an absent brick only after outdating it", () => {
  expect(actionsOf(each => each.isInterrupted && !each.areAllPresent)).not.toContain('discard')
})

it('ends once every brick has been read', () => {
  expect(actionsOf(each => each.areAllPresent && !each.hasDropped && !each.isFrozen)).toEqual([
    'discard',
    'repair',
  ])
})
