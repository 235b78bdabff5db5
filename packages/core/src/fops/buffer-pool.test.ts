import { expect, test } from 'vitest'
import { BufferPool } from './buffer-pool.ts'

test('a joined buffer is reused only after its last release', () => {
  const pool = new BufferPool()
  const loan = pool.join([Buffer.from('ab'), Buffer.from('c')], 3)
  expect(loan.data.toString()).toBe('abc')
  loan.keep()
  loan.release()
  expect(pool.take(3).buffer === loan.data.buffer).toBe(false)
  loan.release()
  expect(pool.take(3).buffer === loan.data.buffer).toBe(true)
})

test('a full pool turns to the size that is in use', () => {
  const pool = new BufferPool(1)
  pool.give(pool.take(1 << 20))
  const small = pool.take(4096)
  expect(small.length).toBe(8192)
  pool.give(small)
  expect(pool.take(4096) === small).toBe(true)
})
