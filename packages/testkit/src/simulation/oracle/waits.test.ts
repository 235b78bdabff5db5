import { expect, test } from 'vitest'
import { History } from './history.ts'
import { judgeWaits } from './waits.ts'

const [STALE, CURRENT] = ['0000000a', '0000000b']

/** One brick has missed a write, and then a second is down. Returns the verdicts on a read that waits meanwhile. */
function verdicts({ gfid, cause = 'reply', to = 100_000, killedAt = Infinity, isDown = true }) {
  let now = 10_000
  const history = new History(() => now)
  const begin = (fop, id) =>
    Object.assign(history.begin({ client: 'c', observer: 'c', fop, open: undefined }), {
      gfid: id,
      text: id,
    })
  history.disturb('fault')
  const write = begin('writev', STALE)
  write.writes.set(`${STALE} cell 0`, 'new')
  history.end(write, 0)
  now = 20_000
  if (isDown) history.disturb('outage', undefined, { hasOnlyStops: () => true })
  const call = {
    waits: [{ cause, from: now, to }],
    pinned: [],
    killedAt,
    process: { isKilled: killedAt < to },
  }
  history.programCalls.push({
    client: 'c',
    text: 'read',
    steps: [begin('readv', gfid)],
    call: call as never,
  })
  return judgeWaits(history).map(({ known, guarantee }) => known ?? guarantee)
}

test.each([
  ['a file that needs the brick', { gfid: STALE }, []],
  ['another file', { gfid: CURRENT }, ['needless-wait']],
  ['another file, briefly', { gfid: CURRENT, to: 25_000 }, []],
  ['a file whose bricks are up', { gfid: STALE, isDown: false }, ['needless-wait']],
  [
    'a directory that no change has locked',
    { gfid: CURRENT, cause: 'directory' },
    ['needless-wait'],
  ],
  ['a slot', { gfid: CURRENT, cause: 'slot' }, ['needless-wait']],
  [
    'a slot while all bricks are up',
    { gfid: CURRENT, cause: 'slot', isDown: false },
    ['needless-wait'],
  ],
  ['a reply after SIGKILL', { gfid: STALE, killedAt: 21_000 }, ['needless-wait']],
  ["a file's lock after SIGKILL", { gfid: STALE, cause: 'file', killedAt: 21_000 }, []],
  ['a slot, for ever', { gfid: STALE, cause: 'slot', to: Number.POSITIVE_INFINITY }, ['hang']],
])('judges a wait for %s', (_, wait, expected) => {
  expect(verdicts(wait)).toEqual(expected)
})
