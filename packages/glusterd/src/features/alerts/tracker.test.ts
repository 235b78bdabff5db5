import type { HealthProblem, PoolEvent } from '@ashlar/contract'
import { beforeEach, expect, test } from 'vitest'
import { causedBy, serverDown, serversDown } from '../inventory/problems.ts'
import { messageOf } from './message.ts'
import { refutedIds } from './partition.ts'
import { Tracker } from './tracker.ts'

const [TWO, THREE] = [2, 3].map(n => ({ id: `${n}`, hostname: `server${n}`, bricks: [] }))
const DOWN = serverDown(TWO!)
const space = (
  code: HealthProblem['code'],
  severity: HealthProblem['severity'],
): HealthProblem => ({
  code,
  severity,
  reason: `It is ${code}.`,
  remedy: 'grow',
  volume: 'v',
  subject: 'Set 1',
})
let tracker: Tracker
let events: PoolEvent[]
let now: number
let unknown: boolean
let hasMajority: boolean
let nodeid: string

beforeEach(() => {
  ;[tracker, events, now, unknown] = [new Tracker(), [], 0, false]
  ;[hasMajority, nodeid] = [true, '1']
})

/** Reads these problems every 5 s. Returns the headings of the new alerts. */
function during(seconds: number, ...all: HealthProblem[]): string[] {
  const before = events.length
  for (const end = now + seconds; now < end; now += 5) {
    const reading = { listed: all, all, hasMajority, isUnknown: () => unknown }
    const stamp = { nodeid, ts: now, time: new Date(now * 1000).toISOString() }
    for (const each of tracker.update(reading, events, now * 1000))
      events.push({ id: `e-${events.length}`, ...stamp, ...each })
  }
  return events
    .slice(before)
    .map(each => messageOf(each).lines[0]!.split(' ').slice(0, 4).join(' '))
}

test('a problem is raised once and cleared once, whatever its wording', () => {
  expect(during(600, DOWN)).toEqual(['Critical: Server server2 does'])
  expect(during(600, { ...DOWN, reason: 'Another text.' })).toEqual([])
  expect(during(600)).toEqual(['Resolved: Server server2 does'])
  expect(events.map(({ event, severity }) => [event, severity])).toEqual([
    ['PROBLEM_RAISED', 'critical'],
    ['PROBLEM_CLEARED', 'info'],
  ])
})

test('short problems and short gaps cause no event', () => {
  for (let n = 0; n < 10; n++) expect([during(10, DOWN), during(5)].flat()).toEqual([])
  during(20, DOWN)
  for (let n = 0; n < 10; n++) expect([during(25), during(5, DOWN)].flat()).toEqual([])
})

test('a problem that keeps returning stays open until it has been absent for 15 minutes', () => {
  for (let n = 0; n < 100; n++) {
    during(60, DOWN)
    during(120)
  }
  expect(events).toHaveLength(3)
  expect(during(900)).toHaveLength(1)
})

test('a problem is raised again when it becomes critical, and not when it eases', () => {
  expect(during(60, space('SNAPSHOT_SPACE', 'warning'))).toEqual(['Warning: It is SNAPSHOT_SPACE.'])
  expect(during(60, space('BRICK_FILLING', 'warning'))).toEqual([])
  expect(during(60, space('BRICK_FULL', 'critical'))).toEqual(['Critical: It is BRICK_FULL.'])
  expect(during(60, space('BRICK_FILLING', 'warning'))).toEqual([])
  expect(during(60, space('BRICK_FULL', 'critical'))).toEqual([])
  expect(during(60)).toEqual(['Resolved: It is BRICK_FULL.'])
  expect(events.at(-1)?.message).toMatchObject({ severity: 'critical', raised: 'e-0 e-1' })
})

test('the loss of a second server does not end the alert of the first', () => {
  during(60, DOWN)
  const both = serversDown([TWO!, THREE!])
  const servers = [DOWN, serverDown(THREE!)].map(each => causedBy(both, each))
  const consequence = causedBy(both, space('SET_UNAVAILABLE', 'critical'))
  expect(during(600, both, ...servers, consequence)).toEqual(['Critical: Server server3 does'])
  expect(events.at(-1)?.message['details']).toContain('  - It is SET_UNAVAILABLE.')
  expect(during(60, DOWN)).toEqual(['Resolved: Server server3 does'])
})

test('a problem does not end while its server cannot be asked', () => {
  during(60, space('BRICK_FULL', 'critical'))
  unknown = true
  expect(during(600)).toEqual([])
  unknown = false
  expect(during(60)).toHaveLength(1)
})

test('the next leader continues from the events, in whatever order the clocks have put them', () => {
  during(60, DOWN)
  tracker = new Tracker()
  expect(during(60, DOWN)).toEqual([])
  expect(during(60)).toHaveLength(1)
  events.reverse()
  expect(during(600)).toEqual([])
})

test('what a server has raised while it was cut off is raised again if it is real', () => {
  const full = space('BRICK_FULL', 'critical')
  during(20, DOWN)
  ;[hasMajority, nodeid] = [false, '2']
  expect(during(60, DOWN, full)).toHaveLength(1)
  expect([...refutedIds(events)]).toEqual(['e-1'])
  ;[hasMajority, nodeid] = [true, '1']
  expect(during(600, full)).toEqual([
    'Critical: It is BRICK_FULL.',
    'Resolved: Server server2 does',
  ])
  ;[hasMajority, nodeid] = [false, '2']
  during(60, full, serverDown(THREE!))
  expect([events.at(-1)?.message['minority'], ...refutedIds(events)]).toEqual(['true', 'e-1'])
})

test('a name adds no line to an alert', () => {
  during(60, { ...DOWN, reason: 'Brick /a\nBcc: x.', remedy: 'a\nRemedy: b' })
  const { subject, lines } = messageOf(events[0]!)
  expect(subject).toBe('[Ashlar] Critical: Brick /a\\x0aBcc: x.')
  expect(lines[2]).toBe('Remedy: a\\x0aRemedy: b')
})
