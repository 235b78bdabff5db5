import { tmpdir } from 'node:os'
import { expect, test, vi } from 'vitest'
import type { Instance } from '../../services/service.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { ShareService } from './service.ts'

const call = vi.hoisted(() => vi.fn())
vi.mock('@ashlar/host', async original => ({
  ...(await original()),
  workerAt: async () => ({ channel: { call }, [Symbol.dispose]() {} }),
}))

test('a handover fails if files have lost their locks', async () => {
  const pool = { settings: { runDirectory: tmpdir() }, state: {} }
  const service = new ShareService({ pool } as CommandContext)
  const instance = { spec: { sign: '/mount' } } as Instance
  call.mockResolvedValueOnce({ lost: [] }).mockResolvedValueOnce({ lost: ['/database'] })
  await service.handOver(instance)
  await expect(service.handOver(instance)).rejects.toThrow(/lost their locks: .*database/)
})
