/**
 * What one client may fill of a brick's memory: reads share it, by whatever call they come, and contents
 * that come with lookups are bounded.
 */

import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { defineXlator, Dict, type Fd, type Reply, ROOT_CTX, type Subvolume } from '@ashlar/core'
import {
  good,
  scratchParent,
  scratchStorage,
  settled,
  SocketBrick,
  type TestVolume,
  until,
} from '@ashlar/testkit'
import { expect, onTestFinished, test } from 'vitest'
import { locks } from '../features/locks/index.ts'
import { posix } from '../storage/posix/index.ts'

const WAIT_MS = 20_000
const READ_BYTES = 4 * 1024 * 1024
/** Of what a client's reads may fill, 64 MiB. */
const AT_A_TIME = 16
const READS = 24

/** Reads that have come as far as the storage, and wait there to be let go. */
const held: (() => void)[] = []
const holdReads = defineXlator({
  type: 'testing/hold-reads',
  options: {},
  create: ({ child }: { child: Subvolume }) => ({
    readv: async (ctx, args) => {
      await new Promise<void>(go => held.push(go))
      return child.readv(ctx, args)
    },
  }),
})

interface Reader {
  readonly volume: TestVolume
  readonly fd: Fd
}

async function reader(brick: SocketBrick): Promise<Reader> {
  const volume = await brick.mount()
  return { volume, fd: await volume.open('/file') }
}

const ask = ({ fd }: Reader) => ({ fd, size: READ_BYTES, offset: 0, flags: 0 })

/** Reads, and resolves with how many bytes came. */
const WAYS: Readonly<Record<string, (by: Reader) => Promise<number>>> = {
  'a call each': async by => good(await by.volume.top.readv(ROOT_CTX, ask(by))).data.length,
  'the ends of compounds': async by => {
    const steps = [
      { fop: 'fstat', args: { fd: by.fd } },
      { fop: 'readv', args: ask(by) },
    ] as const
    const { replies } = good(await by.volume.top.compound(ROOT_CTX, { steps }))
    return good(replies[1] as Reply<'readv'>).data.length
  },
}

test.each(Object.keys(WAYS))('%s', async way => {
  const read = WAYS[way] as (by: Reader) => Promise<number>
  await using brick = await SocketBrick.start({ layers: [scratchStorage, holdReads] })
  await (await brick.mount()).write('/file', 'x'.repeat(READ_BYTES))
  const one = await reader(brick)
  const other = await reader(brick)
  // Twice: what was taken is given back.
  for (let round = 0; round < 2; round++) {
    const reads = Array.from({ length: READS }, () => read(one))
    await until('as many reads as there is room for', WAIT_MS, () => held.length === AT_A_TIME)
    // The other client has room of its own, and its read finds those that wait behind the first's.
    const others = read(other)
    await until('the read of the other client', WAIT_MS, () => held.length > AT_A_TIME)
    await settled()
    expect(held.length).toBe(AT_A_TIME + 1)
    let answered = 0
    for (const each of [...reads, others])
      each.then(
        () => (answered += 1),
        () => undefined,
      )
    await until('the answers', WAIT_MS, () => {
      expect(held.length).toBeLessThanOrEqual(AT_A_TIME + 1)
      for (const go of held.splice(0)) go()
      return answered === READS + 1
    })
    expect(new Set(await Promise.all([...reads, others]))).toEqual(new Set([READ_BYTES]))
  }
})

test('the content returned by the lookups of one compound is limited', async () => {
  const directory = mkdtempSync(join(scratchParent(), 'ashlar-reads-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  await using brick = await SocketBrick.start({ layers: [[posix, { directory }], locks] })
  const volume = await brick.mount()
  await volume.write('/file', 'x'.repeat(300_000))
  const loc = await volume.loc('/file')
  const xdata = new Dict().setUint('glusterfs.content', 1_000_000)
  const steps = Array.from({ length: 8 }, () => ({ fop: 'lookup', args: { loc, xdata } }) as const)
  const { replies } = good(await volume.top.compound(ROOT_CTX, { steps }))
  const sizes = replies.map(
    reply => good(reply as Reply<'lookup'>).xdata?.getBytes('glusterfs.content')?.length ?? 0,
  )
  expect(sizes).toEqual([300_000, 300_000, 300_000, 0, 0, 0, 0, 0])
})
