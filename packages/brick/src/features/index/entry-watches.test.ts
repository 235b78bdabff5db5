import { Errno, gfidText, ROOT_CTX, ROOT_GFID, SpecialPid } from '@ashlar/core'
import { entryWatchCall, WATCHED_NAMES_MAX, WATCHED_NAMES_PER_REPLY } from '@ashlar/formats'
import { beforeEach, expect, test } from 'vitest'
import { EntryWatches } from './entry-watches.ts'

const HEALER = { ...ROOT_CTX, client: 'healer', pid: SpecialPid.SELF_HEALD }
const CLIENT = { ...ROOT_CTX, client: 'client' }
let watches: EntryWatches

async function send(action, ctx = HEALER, directory = gfidText(ROOT_GFID)) {
  const reply = await entryWatchCall.send(watches, ctx, { action, directory })
  return reply.ok ? reply.result : reply.errno
}

function change(count: number, ctx = CLIENT): void {
  for (let n = 0; n < count; n++) watches.record(ctx, { pargfid: ROOT_GFID, name: `${n}` })
}

beforeEach(async () => {
  watches = new EntryWatches()
  await send('begin')
})

test('returns each changed name once, in pages, and none of the healer', async () => {
  change(WATCHED_NAMES_PER_REPLY + 1)
  expect(await send('take')).toHaveLength(WATCHED_NAMES_PER_REPLY)
  change(5, HEALER)
  expect(await send('take')).toEqual([`${WATCHED_NAMES_PER_REPLY}`])
  expect(await send('take')).toEqual([])
})

test.each([
  ['an overflow', async () => change(WATCHED_NAMES_MAX + 1)],
  ['a disconnect', async () => watches.clientGone('healer')],
  ['the begin of another healer', () => send('begin', { ...HEALER, client: 'other' })],
  ['its end', () => send('end')],
])('a watch is stale after %s', async (_, cause) => {
  await cause()
  expect(await send('take')).toBe(Errno.ESTALE)
})

test('rejects other callers and malformed requests', async () => {
  expect(await send('begin', CLIENT)).toBe(Errno.EPERM)
  expect(await send('begin', HEALER, 'no gfid')).toBe(Errno.EINVAL)
})
