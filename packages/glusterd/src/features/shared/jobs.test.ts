import { type Env, systemRandom } from '@ashlar/core'
import { expect, test } from 'vitest'
import { emptyDefinition, jobsOf, withJob, withVolume } from '../../model/definition/definition.ts'
import { type Job, MOVEMENTS } from '../../model/definition/job.ts'
import type { Brick } from '../../model/volume/volume.ts'
import { deserialize, serialize } from '../../store/records.ts'
import { newVolume } from '../volumes/shape.ts'
import type { CommandContext } from './command-context.ts'
import { type JobKind, JobTable } from './job-kind.ts'
import { sumProgress, withJobChange } from './jobs.ts'

const brick = {
  hostname: 'a',
  path: '/b',
  realPath: '/b',
  peer: 'a',
  id: 'v-client-0',
  mountDirectory: '',
  extra: [],
}
const volume = newVolume(
  { name: 'v', bricks: [] },
  [{ ...brick, port: 0, rdmaPort: 0, fsid: '0', decommissioned: false } as Brick],
  { random: systemRandom() } as Env,
)
const base = withVolume(emptyDefinition(100_000), volume)

const jobs = new JobTable()
for (const [name, excludes] of Object.entries({
  rebalance: MOVEMENTS,
  survey: ['survey'],
  audit: ['rebalance'],
})) {
  jobs.add({ name, excludes } as JobKind)
}

function job(kind: string, id = kind): Job {
  const parameters = { force: false, commitHash: 7, bricks: [], shares: [['a']] }
  return { id, kind, volume: 'v', stopped: false, workers: ['a'], parameters } as Job
}

function start(definition: typeof base, next: Job, replaced: Job[] = []) {
  return withJobChange({ jobs } as CommandContext, definition, { volume, job: next, replaced })
}

test('a volume has several jobs of kinds that do not conflict, and stores them', () => {
  const both = start(start(base, job('rebalance')), job('survey'))
  const stored = deserialize(serialize(both))
  expect(jobsOf(stored, 'v')).toEqual([job('rebalance'), job('survey')])
})

test.each([
  ['rebalance', 'rebalance'],
  ['rebalance', 'audit'],
  ['audit', 'rebalance'],
])('a %s job keeps out a %s job that does not replace it', (first, second) => {
  const running = withJob(base, job(first, '1'))
  expect(() => start(running, job(second, '2'))).toThrow('Volume v has just changed')
  expect([...start(running, job(second, '2'), [job(first, '1')]).jobs.keys()]).toEqual(['2'])
})

test.each([
  '{"id":"1","kind":"remove-brick","stopped":false,"force":true,"commitHash":9,"bricks":["v-client-0"],"workers":[["a","b"],[]]}',
  '{"id":"1","kind":"replace-brick","stopped":true,"force":false,"commitHash":0,"bricks":["v-client-0"],"workers":[["a"]],' +
    '"destination":{"hostname":"b","path":"/c","peer":"b","realPath":"/d","mountDirectory":"/"}}',
])('a job that moves data keeps the record of format 2: %s', text => {
  const stored = { generation: 0, records: { ...serialize(base).records, 'jobs/v': text } }
  expect(serialize(deserialize(stored))).toEqual(stored)
})

test('the state of a later release is refused with its format', () => {
  const records = { ...serialize(base).records, format: '99', 'future/x': '' }
  expect(() => deserialize({ generation: 0, records })).toThrow(/has format 99, .* Upgrade it/)
})

test.each([
  [3, 93_600, null],
  [3, 50, 50],
  [600, 93_600, 93_600],
  [0, 0, 0],
])('after %d s, an estimate of %d s is reported as %s', (seconds, secondsLeft, expected) => {
  const server = { state: 'running', seconds, secondsLeft, problems: [] }
  expect(sumProgress([server as never]).secondsLeft).toBe(expected)
})
