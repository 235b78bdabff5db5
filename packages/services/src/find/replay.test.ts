/** The order of the lines, for random changes of a tree that is only a model. */

import { type Gfid, NULL_GFID, ROOT_GFID } from '@ashlar/core'
import { SeededRandom, sized } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { History } from './history.ts'
import { type FindLine, Replay } from './replay.ts'

const NAMES = ['a', 'b', 'c']
const SOURCES = ['one', 'other'].map(brick => ({ set: 'set', brick, isNew: false }))

class Tree {
  /** A file has no entries. */
  readonly entries = new Map<Gfid, Map<string, Gfid>>([[ROOT_GFID, new Map()]])
  records: object[] = []

  walk(parent = ROOT_GFID, above = '') {
    return [...(this.entries.get(parent) ?? [])].flatMap(([name, gfid]) => [
      { parent, name, gfid, path: above + name },
      ...this.walk(gfid, `${above}${name}/`),
    ])
  }

  paths = () => new Map(this.walk().map(({ path, gfid }) => [path, gfid]))
  stat = (gfid?: Gfid) => gfid && { gfid, isDirectory: this.entries.has(gfid) }

  set({ parent, name }, gfid?: Gfid) {
    const directory = this.entries.get(parent)
    const previous = directory.get(name) ?? NULL_GFID
    this.records.push({ kind: 'entry', origin: 'client', gfid: parent, name, previous })
    if (gfid === undefined) directory.delete(name)
    else directory.set(name, gfid)
  }

  change(rng: SeededRandom) {
    const all = this.walk()
    const directories = [
      { gfid: ROOT_GFID, path: '' },
      ...all.filter(({ gfid }) => this.entries.has(gfid)),
    ]
    const [old, home] = [rng.pick(all), rng.pick(directories)]
    const to = { parent: home.gfid, name: rng.pick(NAMES) }
    const there = this.entries.get(to.parent).get(to.name)
    const kind = rng.weighted({ file: 2, directory: 3, remove: 1, rename: 6, link: 1 })
    if (kind === 'remove' && old) {
      for (const each of [old, ...this.walk(old.gfid)].reverse()) this.set(each)
    } else if (kind === 'rename' && old) {
      const isInside = `${home.path}/`.startsWith(`${old.path}/`)
      if (isInside || there === old.gfid || this.entries.get(there)?.size > 0) return
      this.set(old)
      this.set(to, old.gfid)
    } else if (there === undefined) {
      const gfid = kind === 'link' && old && !this.entries.has(old.gfid) ? old.gfid : rng.uuid()
      if (kind === 'directory') this.entries.set(gfid, new Map())
      this.set(to, gfid)
    }
  }

  /** The first `doubted` records were written during the last backup. One brick has lacked the `healed` entries. */
  async lines(doubted: number, healed: object[]): Promise<FindLine[]> {
    const history = new History()
    for (const { parent, name } of healed)
      history.add(
        SOURCES[1],
        { kind: 'entry', origin: 'client', gfid: parent, name, previous: NULL_GFID },
        true,
      )
    for (const [n, record] of this.records.splice(0).entries())
      for (const source of SOURCES) history.add(source, record, n >= doubted)
    const all = this.walk()
    const places = {
      of: (gfid: Gfid) => all.filter(each => each.gfid === gfid),
      children: async (gfid: Gfid) =>
        [...this.entries.get(gfid)].map(([name, child]) => ({ name, stat: this.stat(child) })),
    }
    const entries = [...history.entries(SOURCES)].map(entry => ({
      ...entry,
      now: this.stat(this.entries.get(entry.parent).get(entry.name)),
    }))
    const lines: FindLine[] = []
    await new Replay(places, entries, line => void lines.push(line)).run()
    return lines
  }
}

/** As docs/backups.md says. Returns the lines that could not be applied. */
function apply(copy: Map<string, Gfid>, lines: readonly FindLine[], tree: Tree): FindLine[] {
  const volume = tree.paths()
  const below = (path: string, paths = copy) =>
    [...paths].filter(([each]) => `${each}/`.startsWith(`${path}/`))
  const hasParent = (path: string) =>
    !path.includes('/') || tree.entries.has(copy.get(path.slice(0, -2)))
  return lines.filter(line => {
    const { path } = line
    const to = line.tag === 'RENAME' ? line.to : path
    const has = (line.tag === 'RENAME' ? copy : volume).has(path)
    const applies = has && hasParent(to)
    if (line.tag === 'NEW') return !(applies && copy.set(path, volume.get(path)))
    const fails = line.tag === 'RENAME' && (!applies || copy.has(to))
    for (const [each, gfid] of below(path)) {
      copy.delete(each)
      if (line.tag === 'RENAME' && !fails) copy.set(to + each.slice(path.length), gfid)
    }
    for (const [each, gfid] of fails && hasParent(to) ? below(to, volume) : []) copy.set(each, gfid)
    return fails
  })
}

test.each([
  [false, false],
  [true, false],
  [false, true],
  [true, true],
])(
  'the copy equals the tree (changes during backups: %s, heals by clients: %s)',
  async (busy, heals) => {
    for (let seed = 0; seed < sized(300, 20_000); seed++) {
      const rng = new SeededRandom(seed, 'replay')
      const tree = new Tree()
      const copy = new Map<string, Gfid>()
      const change = (most: number) => {
        for (let steps = rng.integer(most); steps >= 0; steps--) tree.change(rng)
      }
      for (let round = 0, doubted = 0; round < 6; round++) {
        const healed = tree.walk().filter(() => heals && rng.integer(4) === 0)
        change(round === 0 ? 30 : 10)
        const lines = await tree.lines(doubted, healed)
        if (busy && round % 2 === 0) change(3)
        doubted = tree.records.length
        const failed = apply(copy, lines, tree)
        const context = `seed ${seed}, round ${round}`
        if (!busy) expect(failed, context).toEqual([])
        if (doubted === 0) expect(copy, context).toEqual(tree.paths())
      }
    }
  },
  120_000,
)
