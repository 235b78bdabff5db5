// Replays the writes of fixtures/disperse, and compares each brick's file with GlusterFS 10.3's.
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { BrickSet, good } from '@ashlar/testkit'
import { expect, onTestFinished, test } from 'vitest'
import { disperse } from './index.ts'

interface Stage {
  size: number
  config: string
  fragments: string[]
  offset?: number
  length?: number
  truncate?: number
}
const recorded: { data: number; redundancy: number; files: Stage[][] }[] = JSON.parse(
  readFileSync(new URL('../../../fixtures/disperse/fragments.json', import.meta.url), 'utf8'),
)

const created = (length: number) =>
  Buffer.from(Array.from({ length }, (_, i) => i * 31 + (i >> 8) * 17 + 7))
const overwritten = (length: number) => Buffer.from(Array.from({ length }, (_, i) => i * 101 + 59))

test.each(recorded)('$data+$redundancy', async ({ data, redundancy, files }) => {
  const bricks = await BrickSet.start({ count: data + redundancy })
  onTestFinished(() => bricks.stop())
  const { volume } = await bricks.join(disperse, { redundancy: String(redundancy) })
  const { top, ctx } = volume
  for (const [n, stages] of files.entries()) {
    const path = `/f${n}`
    const { fd } = await volume.create(path)
    for (const { size, config, fragments, offset = 0, length, truncate } of stages) {
      const content = length === undefined ? created(size) : overwritten(length)
      if (truncate === undefined)
        good(await top.writev(ctx, { fd, data: content, offset, flags: 0 }))
      else good(await top.ftruncate(ctx, { fd, offset: truncate }))
      for (const [i, root] of bricks.roots.entries()) {
        const hash = createHash('sha256')
          .update(readFileSync(root + path))
          .digest('hex')
        expect(hash.slice(0, 16)).toBe(fragments[i])
        expect(bricks.xattr(i, path, 'trusted.ec.config')?.toString('hex')).toBe(config)
        expect(bricks.xattr(i, path, 'trusted.ec.size')?.readBigUInt64BE()).toBe(BigInt(size))
      }
    }
    fd.unref()
  }
})
