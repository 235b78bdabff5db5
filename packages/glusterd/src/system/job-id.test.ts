import { type Clock, systemRandom } from '@ashlar/core'
import { expect, test } from 'vitest'
import * as z from 'zod'
import { newJobId, startOfJob } from './job-id.ts'

test('the id of a job is a UUID that has the time of its start', () => {
  const clock = { wall: () => ({ sec: 1_798_264_800, nsec: 120_000_000 }) } as Clock
  const env = { clock, random: systemRandom() }
  expect(z.uuidv7().parse(newJobId(env))).not.toBe(newJobId(env))
  expect(startOfJob(newJobId(env))).toBe('2026-12-26T06:00:00.120Z')
  expect(startOfJob(newJobId(env, 1000))).toBe('2026-12-26T05:59:59.120Z')
  expect(startOfJob('5c1f0e77-ab12-4def-8123-456789abcdef')).toBeUndefined()
})
