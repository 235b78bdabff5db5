import * as core from '@ashlar/core'
import { Dict, LISTED_CONTENT, ONLY_GRANTED, ROOT_CTX, UNLINK_GFID } from '@ashlar/core'
import { EXTENSIONS, LOOKUP_CONTENT } from '@ashlar/formats'
import { expect, test } from 'vitest'
import { confineExtensions } from './confine-extensions.ts'

const KEYS = [LISTED_CONTENT, LOOKUP_CONTENT, UNLINK_GFID, ONLY_GRANTED, 'ashlar.new', 'user.a']
const all = () => Dict.from(Object.fromEntries(KEYS.map(key => [key, 1])))

class Recorder {
  #seen: string[] = []
  get seen() {
    return this.#seen
  }
  async readdirp(_ctx, { xdata }) {
    this.#seen = [...xdata.keys()]
    return { ok: true, xdata: all(), entries: [{ name: 'a', dict: all() }], eof: true }
  }
}

test('every extension key that core exports is registered', () => {
  const keys = Object.values(core).filter(
    key => typeof key === 'string' && key.startsWith('ashlar.'),
  )
  expect(keys.length).toBeGreaterThan(10)
  expect(keys.filter(key => !EXTENSIONS.has(key))).toEqual([])
})

test.each([
  [[], [ONLY_GRANTED, 'user.a']],
  [[UNLINK_GFID], [UNLINK_GFID, ONLY_GRANTED, 'user.a']],
])('with %j handled, only %j pass in either direction', async (handled, passing) => {
  const xlator = confineExtensions(new Recorder(), handled)
  const xdata = all()
  const reply = await xlator.readdirp(ROOT_CTX, { xdata })
  expect(xlator.seen).toEqual(passing)
  expect([...reply.xdata.keys()]).toEqual(passing)
  expect([...reply.entries[0].dict.keys()]).toEqual(passing)
  expect([...xdata.keys()]).toEqual(KEYS)
})

test('the request for a whole listing passes, or a backup would miss a subvolume that is down', async () => {
  const xlator = confineExtensions(new Recorder(), [])
  await xlator.readdirp(ROOT_CTX, { xdata: new Dict().setInt(core.WHOLE_LISTING, 1) })
  expect(xlator.seen).toEqual([core.WHOLE_LISTING])
})
