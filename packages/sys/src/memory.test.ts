import { expect, test } from 'vitest'
import { allocatorStatistics } from './index.ts'

const glibc = 'glibcVersionRuntime' in (process.report.getReport() as { header: object }).header

test.runIf(glibc)('a buffer of the C library is seen in its statistics', () => {
  const before = allocatorStatistics()
  // Earlier tests of this worker leave free chunks that malloc would reuse, and buffers that can be
  // collected at any time. This one fits in no chunk, and exceeds all other mappings together.
  const bytes = (before?.arena ?? 0) + (before?.hblkhd ?? 0) + 64 * 1024 * 1024
  const buffer = Buffer.alloc(bytes)
  const after = allocatorStatistics()
  expect(before?.arena).toBeGreaterThan(0)
  expect(before?.uordblks).toBeGreaterThan(0)
  expect((before?.uordblks ?? 0) + (before?.fordblks ?? 0)).toBe(before?.arena)
  expect(after?.hblkhd).toBeGreaterThanOrEqual(bytes)
  expect(buffer.length).toBe(bytes)
})

test.skipIf(glibc)('another C library returns no statistics', () => {
  expect(allocatorStatistics()).toBeUndefined()
})
