import { expect, it } from 'vitest'
import { ALL_CAPABILITIES, NO_CAPABILITIES } from './extensions/capabilities.ts'
import { offlineNetwork, silentLog, systemClock, systemRandom } from './index.ts'
import { Errno } from './base/errno.ts'
import { FOP_NAMES, ROOT_CTX } from './fops/fops.ts'
import { Graph } from './graph.ts'
import { parseVolfile } from './volfile.ts'
import { defineXlator } from './xlator.ts'

const ipc = async () => ({ ok: true as const })
const leaf = defineXlator({
  type: 'test/leaf',
  options: {},
  create: () => ({ ipc, capabilities: () => ALL_CAPABILITIES }),
})

function build(cluster: object, subvolumes = 'a b') {
  const definition = { type: 'test/cluster', options: {}, create: () => ({}), ...cluster }
  const plain = { type: 'test/plain', options: {}, create: () => ({}) }
  const leaves = subvolumes.split(' ').map(name => `volume ${name}\ntype test/leaf\nend-volume\n`)
  return new Graph({
    volfile: parseVolfile(`${leaves.join('')}
      volume set\ntype test/cluster\nsubvolumes ${subvolumes}\nend-volume
      volume top\ntype test/plain\nsubvolumes set\nend-volume`),
    definitions: new Map([leaf, definition, plain].map(each => [each.type, each])),
    env: { clock: systemClock, random: systemRandom(), log: silentLog, network: offlineNetwork },
    process: { uuid: '', name: 'test', hostname: 'host', pid: 1, volfileId: 'test' },
  })
}

it('rejects a cluster translator that omits a fop, and names the fop', () => {
  const declines = FOP_NAMES.filter(fop => fop !== 'seek')
  expect(() => build({ declines })).toThrow(/'set' has 2 subvolumes.* declines seek$/)
})

it('fails a declined fop instead of sending it to the first child', async () => {
  const { top } = build({ declines: FOP_NAMES })
  expect(await top.ipc(ROOT_CTX, { op: 0 })).toMatchObject({ errno: Errno.EOPNOTSUPP })
})

it('sends omitted fops to the first child where the translator opts in', async () => {
  const { top } = build({ defaultsToFirstChild: true })
  expect(await top.ipc(ROOT_CTX, { op: 0 })).toEqual({ ok: true })
})

it('inherits capabilities from an only child, but not from several', () => {
  expect(build({}, 'a').top.capabilities()).toEqual(ALL_CAPABILITIES)
  expect(build({ declines: FOP_NAMES }).top.capabilities()).toEqual(NO_CAPABILITIES)
})

it("gives a set its brick's links through translators with one child, and tells the brick", () => {
  const inSet: Record<string, boolean> = {}
  const seen: unknown[] = []
  const brick = defineXlator({
    type: 'testing/brick',
    options: {},
    create: self => ((inSet[self.name] = self.isInSet), { lockLink: self.name as never }),
  })
  const filter = defineXlator({ type: 'testing/filter', options: {}, create: () => ({}) })
  const many = { ...filter, type: 'testing/many', defaultsToFirstChild: true }
  const set = defineXlator({
    ...many,
    type: 'testing/set',
    isSet: true,
    create: self => (seen.push(...self.children.map(child => child.lockLink)), {}),
  })
  const node = (name: string, type: string, children = ''): string =>
    `volume ${name}\ntype testing/${type}\n${children && `subvolumes ${children}\n`}end-volume\n`
  const text = [
    ...['direct', 'filtered', 'left', 'right', 'alone'].map(name => node(name, 'brick')),
    node('filter', 'filter', 'filtered'),
    node('pair', 'many', 'left right'),
    node('set', 'set', 'direct filter pair'),
    node('top', 'many', 'set alone'),
  ].join('')
  const definitions = new Map([brick, filter, many, set].map(each => [each.type, each]))
  void new Graph({
    volfile: parseVolfile(text),
    definitions,
    env: { log: silentLog } as never,
    process: {} as never,
  })
  expect(inSet).toEqual({ direct: true, filtered: true, left: false, right: false, alone: false })
  expect(seen).toEqual(['direct', 'filtered', undefined])
})
