/** The changes that a recovery takes from the undo logs. */

import { RecordKind } from '@ashlar/formats'
import { expect, it } from 'vitest'
import { History } from './history.ts'

it('lists a discard once, however often a failed repair has logged it', () => {
  const records = [0, 4096, 0, 4096, 0].map((offset, index) => ({
    kind: RecordKind.DISCARD,
    number: index + 1,
    offset,
    length: 512,
    intact: true,
    previous: Buffer.alloc(0),
  }))
  const log = { session: 7, expired: 0, records }
  expect(new History([log, log], 8192, 0).intents.map(({ offset }) => offset)).toEqual([0, 4096])
})
