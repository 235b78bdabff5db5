import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as core from '@ashlar/core'
import { Dict, LISTED_CONTENT, ONLY_GRANTED, ROOT_CTX, UNLINK_GFID } from '@ashlar/core'
import { LOOKUP_CONTENT } from '@ashlar/formats'
import { expect, test } from 'vitest'
import './cluster/shared/read-fence.ts'
import { confiningExtensions } from './confine-extensions.ts'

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

test('no source spells out an extension key, so each one is registered', () => {
  const packages = join(import.meta.dirname, '../..')
  const sources = readdirSync(packages).flatMap(name =>
    readdirSync(join(packages, name, 'src'), { recursive: true })
      .filter(file => /(?<!\.test)\.ts$/.test(file))
      .map(file => join(name, 'src', file)),
  )
  const spelled = sources.filter(file =>
    /['"`]ashlar\.(?:[a-z-]+['"`]|['"]|\$)/.test(readFileSync(join(packages, file), 'utf8')),
  )
  expect(spelled).toEqual(['core/src/base/extension-keys.ts'])
})

test('the manual describes every extension key of a fop', () => {
  const page = readFileSync(
    join(import.meta.dirname, '../../../docs/protocol-extensions.md'),
    'utf8',
  )
  const keys = [...core.EXTENSIONS].filter(
    ([key, use]) => key !== LOOKUP_CONTENT && use !== core.OF_MANAGEMENT,
  )
  expect(keys.length).toBeGreaterThan(30)
  expect(keys.map(([key]) => key).filter(key => !page.includes(`\`${key}\``))).toEqual([])
})

test.each([
  [[], [ONLY_GRANTED, 'user.a']],
  [[UNLINK_GFID], [UNLINK_GFID, ONLY_GRANTED, 'user.a']],
])('with %j handled, only %j pass in either direction', async (handled, passing) => {
  const recorder = new Recorder()
  const xlator = core.layered(recorder, confiningExtensions(handled))
  const xdata = all()
  const reply = await xlator.readdirp(ROOT_CTX, { xdata })
  expect(recorder.seen).toEqual(passing)
  expect([...reply.xdata.keys()]).toEqual(passing)
  expect([...reply.entries[0].dict.keys()]).toEqual(passing)
  expect([...xdata.keys()]).toEqual(KEYS)
})

test('the request for a whole listing passes, or a backup would miss a subvolume that is down', async () => {
  const recorder = new Recorder()
  const xlator = core.layered(recorder, confiningExtensions([]))
  await xlator.readdirp(ROOT_CTX, { xdata: new Dict().setInt(core.WHOLE_LISTING, 1) })
  expect(recorder.seen).toEqual([core.WHOLE_LISTING])
})
