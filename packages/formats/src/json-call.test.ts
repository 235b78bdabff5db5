import { Dict, Errno, ROOT_CTX } from '@ashlar/core'
import { expect, test } from 'vitest'
import { inspectionCall } from './inspection-protocol.ts'
import { journalCall } from './journal-protocol.ts'

const replying = (xdata?: Dict) =>
  journalCall.send({ ipc: async () => ({ ok: true, xdata }) }, ROOT_CTX, {
    name: 'read',
    consumer: 'a:b',
  })
const result = (text: string) => new Dict().setBytes('journal.result', Buffer.from(text))

test('the ops are those of release 0.2.0', () => {
  expect([journalCall.op, inspectionCall.op]).toEqual([0x4a524e4c, 0x4348454b])
})

test('a result arrives, also a null one', async () => {
  expect(await replying(result('{"next":7}'))).toMatchObject({ ok: true, result: { next: 7 } })
  expect(await replying(result('null'))).toMatchObject({ ok: true, result: null })
})

test('a brick that ignores the call does not support it', async () => {
  expect(await replying()).toMatchObject({ errno: Errno.EOPNOTSUPP })
})

test.each(['', '{', '{"next":"7"}', '[]'])('the malformed result %j is an error', async text => {
  expect(await replying(result(text))).toMatchObject({ errno: Errno.EPROTO })
})
