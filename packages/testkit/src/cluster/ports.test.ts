import { afterEach, expect, test, vi } from 'vitest'
import { PORT_BLOCK_SIZE, reservePortBlock } from './ports.ts'

afterEach(() => vi.restoreAllMocks())

test('concurrent reservations that start at the same block get disjoint ports', async () => {
  vi.spyOn(Math, 'random').mockReturnValue(0.5)
  const blocks = await Promise.all(Array.from({ length: 20 }, reservePortBlock))
  const ports = blocks.flatMap(first =>
    Array.from({ length: PORT_BLOCK_SIZE }, (_, offset) => first + offset),
  )
  expect(new Set(ports).size).toBe(20 * PORT_BLOCK_SIZE)
})
