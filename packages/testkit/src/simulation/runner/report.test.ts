import { expect, it } from 'vitest'
import { Report } from './report.ts'

const EXPECTED = [{ seed: 1, problem: /^errno: .* rmdir /, cause: 'an open fault' }]

function passes(outcomes, expected = [], say = _line => {}) {
  const report = new Report(say, expected)
  for (const [index, outcome] of outcomes.entries())
    report.add({
      seed: index + 1,
      problems: [],
      knownFaults: [],
      excerpt: [],
      crossed: [],
      heals: {},
      ...outcome,
    })
  return report.finish(0)
}

it('fails for any problem that is not listed', () => {
  expect(passes([{}, {}])).toBe(true)
  expect(passes([{}, { problems: ['errno: client-0 rmdir p'] }])).toBe(false)
})

it('lets a listed seed fail only in the listed way, and does not let it pass', () => {
  const listed = 'errno: client-0 rmdir p'
  expect(passes([{ problems: [listed] }], EXPECTED)).toBe(true)
  expect(passes([{ problems: [listed, 'data: client-0 readv'] }], EXPECTED)).toBe(false)
  expect(passes([{}], EXPECTED)).toBe(false)
  expect(passes([{ problems: [listed] }, { problems: [listed] }], EXPECTED)).toBe(false)
})

it('fails if too many seeds meet a known issue', () => {
  const withKnown = count =>
    Array.from({ length: 1200 }, (_, n) => ({ knownFaults: n < count ? ['old'] : [] }))
  expect(passes(withKnown(12))).toBe(true)
  expect(passes(withKnown(13))).toBe(false)
})

it('reports a loss that follows other problems of its seed', () => {
  const lines = []
  const problems = ['entries: a', 'entries: b', 'entries: c', 'lost-file: d']
  passes([{ problems }], [], line => lines.push(line))
  expect(lines).toContain('  lost-file: d')
  expect(lines).toContain('lost-file fails in 1 seeds: 1')
})
