import { expect, it } from 'vitest'
import { ListingProgress } from './listing-progress.ts'

const page = offsets => Object.entries(offsets).map(([name, offset]) => ({ name, offset }))

it('lets the next brick list the names of a page that the reader has discarded', () => {
  const progress = ListingProgress.begin({ unsynced: { serial: 0 } })
  progress.record(0n, page({ a: 10n, b: 20n, c: 30n }))
  progress.record(10n, page({ created: 15n }))
  const rest = progress.takeOver(15n).record(0n, page({ c: 1n, created: 2n, b: 3n, a: 4n }))
  expect(rest.map(({ name }) => name)).toEqual(['c', 'b'])
})

it('repeats neither of two names that have one offset', () => {
  const progress = ListingProgress.begin({ unsynced: { serial: 0 } })
  progress.record(0n, page({ a: 10n, b: 10n }))
  expect(progress.takeOver(10n).record(0n, page({ a: 1n, b: 2n }))).toEqual([])
})
