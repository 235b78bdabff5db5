import type { Env } from '@ashlar/core'
import { expect, test, vi } from 'vitest'
import { ConditionEvents } from './condition-events.ts'

const TARGET = '/var/lib/kubelet/pods/1/volumes/kubernetes.io~csi/pvc-1/mount'

test('an event marks each change of a condition, is renewed, and is retried', async () => {
  let ms = 0
  const clock = { monotonic: () => ms, wall: () => ({ sec: 0, nsec: 0 }) }
  const log = { info() {}, warning() {} }
  const posted: string[] = []
  const api = vi.fn(async (path: string, body?: object) => {
    if (body !== undefined) posted.push(`${path} ${(body as { reason: string }).reason}`)
    else expect(path).toBe('/api/v1/persistentvolumes/pvc-1')
    return { spec: { claimRef: { namespace: 'shop', name: 'web' } } }
  })
  const events = new ConditionEvents({ clock, log } as unknown as Env, 'node1', api)
  const report = async (abnormal: boolean) => {
    await events.report(TARGET, { abnormal, message: String(abnormal) })
    return posted.splice(0)
  }
  const warning = ['/api/v1/namespaces/shop/events VolumeConditionAbnormal']

  expect(await report(false)).toEqual([])
  api.mockRejectedValueOnce(new Error('timeout'))
  expect(await report(true)).toEqual([])
  expect(await report(true)).toEqual(warning)
  expect(await report(true)).toEqual([])
  ms += 31 * 60_000
  expect(await report(true)).toEqual(warning)
  expect(await report(false)).toEqual(['/api/v1/namespaces/shop/events VolumeConditionNormal'])
  expect(await report(false)).toEqual([])
})
