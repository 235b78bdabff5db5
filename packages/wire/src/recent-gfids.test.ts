import { GFID_BYTES, NULL_GFID } from '@ashlar/core'
import { describe, expect, it } from 'vitest'
import { RecentGfids } from './recent-gfids.ts'

const AT = 3
/** Used again for each, as that of a connection is. */
const memory = Buffer.alloc(AT + GFID_BYTES)

function read(recent: RecentGfids, bytes: Buffer): string {
  bytes.copy(memory, AT)
  return recent.read(memory, new DataView(memory.buffer), AT)
}

describe('recent gfids', () => {
  it.each([0, 0x10, 0xff])('of one slot are distinguished by any byte among those of %i', fill => {
    const recent = new RecentGfids()
    const one = Buffer.alloc(GFID_BYTES, fill)
    for (let at = 0; at < GFID_BYTES; at++) {
      const other = Buffer.from(one).fill(fill ^ 0x80, at, at + 1)
      for (const bytes of [one, other, other, one])
        expect(read(recent, bytes)).toBe(bytes.toString('latin1'))
    }
    expect(read(recent, Buffer.alloc(GFID_BYTES))).toBe(NULL_GFID)
  })

  it('are decoded correctly when they outnumber the slots', () => {
    const recent = new RecentGfids()
    const all = Array.from({ length: 40 }, (_, i) => Buffer.alloc(GFID_BYTES, i))
    for (const bytes of [...all, ...all.toReversed()])
      expect(read(recent, bytes)).toBe(bytes.toString('latin1'))
  })
})
