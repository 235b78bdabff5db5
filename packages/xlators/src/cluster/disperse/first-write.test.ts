/** A file's first write carries its size and version, which no brick may have without the data. */

import { defineXlator, Errno, failure, type Fd, OpenFlag } from '@ashlar/core'
import { decodeState, requestState } from '@ashlar/formats'
import { BrickSet, errnoOf, good, type SetGraph, until, WAIT_MS } from '@ashlar/testkit'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { disperse } from './index.ts'

const OPTIONS = { redundancy: '2' }
const DATA = '0123456789'.repeat(1000)
let bricks: BrickSet
let client: SetGraph
/** A letter for each brick: its write is short (s), exceeds a quota (q) or has no post-op (x). */
let faults = ''

const failing = (index: number) =>
  defineXlator({
    type: 'testing/failing',
    options: {},
    create: ({ child }) => ({
      async writev(ctx, args) {
        if (faults[index] === 'q') return failure(Errno.EDQUOT)
        return child.writev(
          ctx,
          faults[index] === 's' ? { ...args, data: args.data.subarray(0, 512) } : args,
        )
      },
      fxattrop: async (ctx, args) =>
        faults[index] === 'x' ? failure(Errno.EIO) : child.fxattrop(ctx, args),
    }),
  })

beforeAll(async () => {
  bricks = await BrickSet.start({ count: 6, layers: index => [failing(index)] })
  client = await bricks.join(disperse, OPTIONS)
})
afterAll(() => bricks.stop())

/** A digit for each brick: 1 if it has stored the size. */
async function sizes(path: string): Promise<string> {
  const replies = await Promise.all(bricks.bricks.map(brick => brick.lookup(path, requestState())))
  return replies.map(reply => decodeState(good(reply).xdata).size / DATA.length).join('')
}

async function expectUsable(path: string, fd: Fd, content: string): Promise<void> {
  expect(String(await client.volume.read(path))).toBe(content)
  good(await client.volume.writeFd(fd, 'more', content.length))
  expect(String(await client.volume.read(path))).toBe(`${content}more`)
  fd.unref()
}

test.each([
  ['s---q-', 0, '011101'],
  ['-x---x', 0, '101110'],
  ['ssssss', Errno.ENOSPC, '000000'],
  ['qqq---', Errno.EDQUOT, '000000'],
  ['qqqq--', Errno.EDQUOT, '000000'],
  ['xxx---', Errno.EIO, '000111'],
])('with the faults %s it returns errno %i', async (pattern, errno, stored) => {
  const path = `/${pattern}`
  const { fd } = await client.volume.create(path)
  faults = pattern
  expect(errnoOf(await client.volume.writeFd(fd, DATA))).toBe(errno)
  faults = ''
  expect(await sizes(path)).toBe(stored)
  await expectUsable(path, fd, errno === 0 ? DATA : '')
})

test.each([1, 2, 3, 4, 5])(
  'a client that crashes after reaching %i bricks leaves all or nothing',
  async reached => {
    const path = `/${reached}`
    const crashing = await bricks.join(disperse, OPTIONS)
    const { fd } = await crashing.volume.create(path)
    for (let index = reached; index < 6; index++)
      crashing.faultInjector(index).interfere(() => new Promise(() => {}))
    void crashing.volume.writeFd(fd, DATA)
    await until(
      'the write',
      WAIT_MS,
      async () => (await sizes(path)) === '1'.repeat(reached).padEnd(6, '0'),
    )
    await Promise.all(bricks.roots.map((_, index) => crashing.cut(index)))
    await expectUsable(
      path,
      await client.volume.open(path, OpenFlag.RDWR),
      reached >= 4 ? DATA : '',
    )
  },
)
