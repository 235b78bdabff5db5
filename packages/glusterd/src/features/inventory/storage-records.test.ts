import { expect, test } from 'vitest'
import { PROVISIONING_JOBS_MAX, type ProvisioningJob, sizesOf } from './storage-records.ts'

const job = (kind: string, volumeId: string) => ({ kind, volumeId }) as ProvisioningJob

test('the size that release 0.5.0 has stored for a volume of given bricks is dropped', () => {
  const sizes = { provisioned: 1, given: 2 }
  const jobs = [job('provision', 'provisioned'), job('grow', 'given')]
  expect(sizesOf({ sizes, jobs })).toEqual({ provisioned: 1 })
  const truncated = Array.from({ length: PROVISIONING_JOBS_MAX }, () => job('grow', 'given'))
  expect(sizesOf({ sizes, jobs: truncated })).toEqual(sizes)
})
