/** Decisions of heals, case by case: who wins, what is copied where, what becomes of a name. */

import {
  type AnyXlatorDefinition,
  defineXlator,
  Errno,
  failure,
  type Gfid,
  Graph,
  Iatt,
  offlineNetwork,
  parseVolfile,
  S_IFDIR,
  S_IFLNK,
  S_IFREG,
  silentLog,
  systemClock,
  systemRandom,
} from '@ashlar/core'
import {
  type BrickChangelog,
  ChangeKind,
  type Counters,
  indices,
  ZERO_COUNTERS,
} from '@ashlar/formats'
import { describe, expect, it } from 'vitest'
import { replicateOptions } from '../options.ts'
import { ReplicaSet } from '../replica-set.ts'
import { logsOf, type Replica, type Replicas } from './replicas.ts'
import { planData, settleSources } from './data-plan.ts'
import { requestChoice, SourceChoice } from './data-source.ts'
import { entrySource, planName } from './name-plan.ts'
import { HealQueue } from './heal-queue.ts'
import { newEntryBlame } from './recreate.ts'
import { byPolicy, Refusal } from './split-brain.ts'
import { undoCounters } from './undo.ts'

/** A set of `count` bricks that are nowhere. */
function setOf(count: number, options: Readonly<Record<string, string>> = {}): ReplicaSet {
  let set: ReplicaSet | undefined
  const top = defineXlator({
    type: 'testing/top',
    options: replicateOptions,
    create: self => {
      set = new ReplicaSet(self)
      return {}
    },
  })
  const leaf = defineXlator({ type: 'testing/leaf', options: {}, create: () => ({}) })
  const names = Array.from({ length: count }, (_, i) => `b${i}`)
  const texts = Object.entries(options).map(([key, value]) => `  option ${key} ${value}\n`)
  const leaves = names.map(name => `volume ${name}\n  type testing/leaf\nend-volume\n`)
  new Graph({
    volfile: parseVolfile(
      `${leaves.join('')}volume r\n  type testing/top\n${texts.join('')}  subvolumes ${names.join(' ')}\nend-volume\n`,
    ),
    definitions: new Map<string, AnyXlatorDefinition>([
      [top.type, top],
      [leaf.type, leaf],
    ]),
    env: { clock: systemClock, random: systemRandom(), log: silentLog, network: offlineNetwork },
    process: { uuid: '', name: 'test', hostname: 'here', pid: 1, volfileId: 'v' },
  })
  const made = set as ReplicaSet | undefined
  if (made === undefined) throw new Error('no set was made')
  made.up = made.all
  return made
}

interface Given {
  readonly size?: number
  readonly mtime?: number
  readonly mtimeNsec?: number
  readonly ctime?: number
  readonly gfid?: string
  readonly type?: number
  /** Counters of data against each brick. */
  readonly data?: readonly number[]
  readonly dirty?: number
}

const gfid = (text: string): Gfid => text.padEnd(16, '-') as Gfid

function copy(given: Given, count: number): Replica {
  const stat = new Iatt()
  stat.gfid = gfid(given.gfid ?? 'f')
  stat.mode = given.type ?? S_IFREG
  stat.size = given.size ?? 0
  stat.mtime = given.mtime ?? 0
  stat.mtimeNsec = given.mtimeNsec ?? 0
  stat.ctime = given.ctime ?? 0
  const pending = Array.from({ length: count }, (_, j): Counters => [given.data?.[j] ?? 0, 0, 0])
  const log: BrickChangelog = { pending, dirty: [given.dirty ?? 0, 0, 0] }
  return { stat, log, xdata: undefined }
}

function replicas(...given: readonly (Given | 'absent' | 'down')[]): Replicas {
  return given.map(each => {
    if (each === 'absent') return failure(Errno.ENOENT)
    return each === 'down' ? failure(Errno.ENOTCONN) : copy(each, given.length)
  })
}

/** Who wins by each policy, as GlusterFS 10.3 was seen to decide; undefined: the split stays. */
interface Decided {
  readonly what: string
  /** DATA when absent; ENTRY: of files that want one name. */
  readonly kind?: ChangeKind
  readonly given: readonly Given[]
  readonly before?: readonly Given[]
  readonly size: number | undefined
  readonly mtime: number | undefined
  readonly ctime: number | undefined
  readonly majority: number | undefined
}

const decided: readonly Decided[] = [
  {
    what: 'the older copy is larger',
    given: [
      { size: 9, mtime: 1, ctime: 1 },
      { size: 2, mtime: 2, ctime: 2 },
    ],
    size: 0,
    mtime: 1,
    ctime: 1,
    majority: undefined,
  },
  {
    what: 'two copies of one size, written in one second',
    given: [
      { size: 2, mtime: 1, mtimeNsec: 1, ctime: 1 },
      { size: 2, mtime: 1, mtimeNsec: 5, ctime: 2 },
    ],
    size: undefined,
    mtime: 1,
    ctime: 1,
    majority: 0,
  },
  {
    what: 'attributes alone: nobody has written',
    kind: ChangeKind.METADATA,
    given: [
      { size: 5, mtime: 1, ctime: 1 },
      { size: 5, mtime: 1, ctime: 2 },
    ],
    size: undefined,
    mtime: 0,
    ctime: 1,
    majority: 0,
  },
  {
    what: 'extended attributes alone, which change no time',
    kind: ChangeKind.METADATA,
    given: [
      { size: 5, mtime: 1, ctime: 1 },
      { size: 5, mtime: 1, ctime: 1 },
    ],
    size: undefined,
    mtime: 0,
    ctime: 0,
    majority: 0,
  },
  {
    what: 'attributes, after a heal of the data has made the times alike',
    kind: ChangeKind.METADATA,
    given: [
      { mtime: 2, ctime: 2 },
      { mtime: 2, ctime: 2 },
    ],
    before: [
      { mtime: 1, ctime: 1 },
      { mtime: 2, ctime: 2 },
    ],
    size: undefined,
    mtime: 1,
    ctime: 1,
    majority: 0,
  },
  {
    what: 'two of three are the largest, and the first two the latest',
    given: [
      { size: 3, mtime: 4, ctime: 4 },
      { size: 7, mtime: 4, ctime: 4 },
      { size: 7, mtime: 2, ctime: 2 },
    ],
    size: undefined,
    mtime: 0,
    ctime: 0,
    majority: undefined,
  },
  {
    what: 'two of three are alike',
    given: [
      { size: 9, mtime: 3, ctime: 1 },
      { size: 7, mtime: 1, ctime: 3 },
      { size: 7, mtime: 1, ctime: 2 },
    ],
    size: 0,
    mtime: 0,
    ctime: 1,
    majority: 1,
  },
  {
    what: 'directories have no size that matters',
    kind: ChangeKind.METADATA,
    given: [
      { type: S_IFDIR, size: 4096, mtime: 1, ctime: 2 },
      { type: S_IFDIR, size: 8192, mtime: 2, ctime: 1 },
    ],
    size: undefined,
    mtime: 1,
    ctime: 0,
    majority: undefined,
  },
  {
    what: 'two files of one name are no majority, however alike',
    kind: ChangeKind.ENTRY,
    given: [
      { gfid: 'f', size: 2, mtime: 1, ctime: 1 },
      { gfid: 'g', size: 2, mtime: 1, ctime: 2 },
    ],
    size: undefined,
    mtime: 0,
    ctime: 1,
    majority: undefined,
  },
  {
    what: 'two of three have the same file under a name',
    kind: ChangeKind.ENTRY,
    given: [
      { gfid: 'f', size: 2, mtime: 2, ctime: 2 },
      { gfid: 'g', size: 2, mtime: 1, ctime: 1 },
      { gfid: 'g', size: 3, mtime: 1, ctime: 1 },
    ],
    size: 2,
    mtime: 0,
    ctime: 0,
    majority: 1,
  },
]

describe('favorite-child-policy', () => {
  it.each(decided)('$what', ({ kind = ChangeKind.DATA, given, before, ...winners }) => {
    const candidates = 2 ** given.length - 1
    const rivals = {
      kind,
      replicas: replicas(...given),
      candidates,
      before: before === undefined ? undefined : replicas(...before),
    }
    const found = {
      size: byPolicy(rivals, 'size'),
      mtime: byPolicy(rivals, 'mtime'),
      ctime: byPolicy(rivals, 'ctime'),
      majority: byPolicy(rivals, 'majority'),
    }
    expect({ ...found, what: winners.what }).toEqual(winners)
    expect(byPolicy(rivals, 'none')).toBeUndefined()
  })
})

describe('planData', () => {
  it('copies from the heal source to the bricks that it blames', () => {
    const given = replicas({ data: [0, 0, 1] }, { data: [0, 0, 1] }, {})
    const plan = planData(setOf(3), given, undefined)
    expect(plan).toMatchObject({ sinks: 0b100 })
  })

  it('copies nothing from a replica that lost power during a write, though it is the largest', () => {
    const given = replicas({ size: 9, dirty: 1 }, { size: 4, dirty: 1 }, { size: 4, dirty: 1 })
    Object.assign(logsOf(given)[0]!, { torn: true })
    expect(planData(setOf(3), given, undefined)).toMatchObject({ source: 1 })
  })

  it.each([
    ['the majority', [4, 9, 4], 0b010],
    ['the largest without a majority', [4, 9, 5], 0b101],
    ['data over an empty majority', [0, 9, 0], 0b101],
  ])('takes %s, of good replicas that differ in size', (_, sizes, sinks) => {
    const given = replicas(...sizes.map(size => ({ size })))
    const source = sinks === 0b101 ? 1 : 2
    expect(planData(setOf(3), given, undefined)).toEqual({ source, sinks })
  })

  it('takes the highest witness count after an interrupted operation, then the newest', () => {
    const given = replicas({ dirty: 1, ctime: 5 }, { dirty: 2, ctime: 3 }, { dirty: 2, ctime: 4 })
    expect(indices(settleSources(given, 0b111, [1, 2, 2]))).toEqual([2])
    expect(planData(setOf(3), given, undefined)).toEqual({ source: 2, sinks: 0b011 })
  })

  it('never copies from an arbiter, nor measures it', () => {
    const set = setOf(3, { 'arbiter-count': '1' })
    const fine = replicas({ size: 9 }, { size: 9 }, { size: 0 })
    expect(planData(set, fine, undefined)).toMatchObject({ sinks: 0 })
    // Only the arbiter was reached: there is nothing to copy, but its dirty is to go.
    const dirty = replicas({ size: 9 }, { size: 9 }, { dirty: 1 })
    expect(planData(set, dirty, undefined)).toMatchObject({ sinks: 0b100 })
    const bad = replicas({ size: 9 }, { size: 9 }, { data: [1, 1, 0] })
    expect(planData(set, bad, undefined)).toMatchObject({ kind: 'failed' })
  })

  it('does not verify the signature of an arbiter, as the source of an empty file', () => {
    const choice = new SourceChoice({ set: setOf(3, { 'arbiter-count': '1' }) })
    const empty = replicas({ size: 0 }, { size: 0 }, { size: 0, data: [1, 1, 0] })
    const signed = empty.map(replica => ({ ...replica, xdata: requestChoice() }))
    const plan = choice.plan(empty, undefined)
    expect(plan).toEqual({ source: 2, sinks: 0b011 })
    expect(choice.needsVerifying(signed, plan)).toBe(false)
    expect(choice.needsVerifying(signed, { source: 0, sinks: 0b010 })).toBe(true)
  })

  // Found by simulation: a brick that was cut off had blamed one of those that went on without it.
  it('ignores blame by a brick that a quorum blames, when only the arbiter is unblamed', () => {
    const set = setOf(3, { 'arbiter-count': '1', 'quorum-type': 'auto' })
    const given = replicas(
      { size: 4, data: [0, 1, 0] },
      { size: 9, data: [1, 0, 0] },
      { data: [1] },
    )
    expect(planData(set, given, undefined)).toEqual({ source: 1, sinks: 0b001 })
    const each = replicas({ size: 4, data: [0, 1] }, { size: 9 }, { data: [1] })
    expect(planData(set, each, undefined)).toMatchObject({ kind: 'failed' })
  })

  it('takes the first of two bricks, which met quorum, not the newer or larger', () => {
    const set = setOf(2, { 'quorum-type': 'auto' })
    const given = replicas({ size: 4, ctime: 1, data: [0, 1] }, { size: 9, ctime: 9, data: [1, 0] })
    expect(planData(set, given, undefined)).toEqual({ source: 0, sinks: 0b10 })
  })

  it('heals a split-brain of empty files from the first', () => {
    const given = replicas({ data: [0, 1] }, { data: [1, 0] })
    expect(planData(setOf(2), given, undefined)).toEqual({ source: 0, sinks: 0b10 })
  })

  it('guesses nothing in a split-brain', () => {
    const given = replicas({ data: [0, 1], size: 3 }, { data: [1, 0], size: 3, mtime: 1 })
    const set = setOf(2)
    expect(planData(set, given, undefined)).toMatchObject({ splitBrain: true, errno: Errno.EIO })
    const bigger = planData(set, given, { policy: 'bigger-file' })
    expect(bigger).toMatchObject({ reason: Refusal.NO_BIGGER })
    const latest = planData(set, given, { policy: 'latest-mtime' })
    expect(latest).toEqual({ source: 1, sinks: 0b01 })
    const brick = planData(set, given, { policy: 'source-brick', brick: 'b0' })
    expect(brick).toEqual({ source: 0, sinks: 0b10 })
    const none = planData(set, given, { policy: 'source-brick', brick: 'b9' })
    expect(none).toMatchObject({ reason: Refusal.NO_SUCH_BRICK })
  })

  it('follows the policy of the volume in a split-brain', () => {
    const given = replicas({ data: [0, 1], size: 3 }, { data: [1, 0], size: 5 })
    const set = setOf(2, { 'favorite-child-policy': 'size' })
    expect(planData(set, given, undefined)).toEqual({ source: 1, sinks: 0b01 })
  })

  it('resolves nothing that is not in split-brain', () => {
    const given = replicas({ data: [0, 1] }, {})
    const plan = planData(setOf(2), given, { policy: 'bigger-file' })
    expect(plan).toMatchObject({ reason: Refusal.NOT_SPLIT })
  })
})

describe('planName', () => {
  const good = { source: 0, sources: 0b011, sinks: 0b100 }
  const merge = { source: -1, sources: 0, sinks: 0b111 }
  const set = setOf(3)

  it('creates an entry that only the sources have', () => {
    const plan = planName(set, good, replicas({}, {}, 'absent'))
    expect(plan).toEqual([{ kind: 'create', on: 2, from: 0 }])
  })
  it('removes an entry that no source has', () => {
    expect(planName(set, good, replicas('absent', 'absent', {}))).toEqual([
      { kind: 'remove', on: 2 },
    ])
  })
  it('replaces an entry with another gfid or type', () => {
    const other = planName(set, good, replicas({}, {}, { gfid: 'g' }))
    expect(other).toEqual([{ kind: 'replace', on: 2, from: 0 }])
  })
  it('removes nothing that some source has', () => {
    const plan = planName(set, good, replicas('absent', {}, {}))
    expect(plan).toEqual([{ kind: 'create', on: 0, from: 1 }])
  })
  it('removes nothing in a merge', () => {
    const plan = planName(set, merge, replicas('absent', {}, 'absent'))
    expect(plan).toEqual([
      { kind: 'create', on: 0, from: 1 },
      { kind: 'create', on: 2, from: 1 },
    ])
  })
  // Found by simulation: a file that was removed while a brick was away came back with it.
  it('keeps the entries of two bricks that blame each other while the third blames neither', () => {
    const pending = { pending: true, dirty: false, splitBrain: false }
    const at = entrySource({ sources: 0b010, sinks: 0, witness: [0, 0, 0], ...pending }, 0b111)
    expect(planName(set, at, replicas('absent', 'absent', {}))).toEqual([
      { kind: 'create', on: 0, from: 2 },
      { kind: 'create', on: 1, from: 2 },
    ])
  })
  it('removes an entry that only a blamed brick has, even after an interrupted operation', () => {
    const pending = { pending: true, dirty: true, splitBrain: false }
    const direction = { sources: 0b110, sinks: 0b001, witness: [0, 2, 2], ...pending }
    const at = entrySource(direction, 0b111)
    expect(at).toEqual({ source: -1, sources: 0b110, sinks: 0b111 })
    expect(planName(set, at, replicas({}, 'absent', 'absent'))).toEqual([{ kind: 'remove', on: 0 }])
    expect(planName(set, at, replicas({ gfid: 'old' }, {}, 'absent'))).toEqual([
      { kind: 'replace', on: 0, from: 1 },
      { kind: 'create', on: 2, from: 1 },
    ])
  })
  // Found by simulation: a rename had failed half way, and the bricks had different files for ever.
  it('follows the quorum when no brick is blamed', () => {
    const three = replicas({ gfid: 'g' }, {}, {})
    const plan = [{ kind: 'replace', on: 0, from: 1 }]
    const strict = setOf(3, { 'quorum-type': 'auto' })
    expect(planName(strict, merge, three)).toEqual(plan)
    expect(planName(strict, { ...merge, disputed: true }, three)).toMatchObject({ kind: 'failed' })
    const lax = setOf(3, { 'quorum-type': 'none' })
    expect(planName(lax, merge, three)).toMatchObject({ kind: 'failed', splitBrain: true })
    const two = { ...merge, sinks: 0b11 }
    expect(planName(setOf(2, { 'quorum-type': 'auto' }), two, replicas({ gfid: 'g' }, {}))).toEqual(
      [{ kind: 'replace', on: 1, from: 0 }],
    )
  })
  // A brick died in a rename over a file, while another one was away: each of the three had its own.
  it('takes differing linkto files for no split-brain', () => {
    const disputed = { source: -1, sources: 0, sinks: 0b111, disputed: true }
    const linktos = replicas({ gfid: 'old' }, 'absent', { gfid: 'late' })
    for (const index of [0, 2])
      Object.assign((linktos[index] as { stat: Iatt }).stat, { mode: S_IFREG | 0o1000, size: 0 })
    expect(planName(setOf(3, {}), disputed, linktos)).toEqual([
      { kind: 'create', on: 1, from: 0 },
      { kind: 'replace', on: 2, from: 0 },
    ])
  })

  it('completes a half-failed rename when no two bricks agree', () => {
    const strict = setOf(3, { 'quorum-type': 'auto' })
    const unaccused = { source: -1, sources: 0b110, sinks: 0b111 }
    const three = replicas({ gfid: 'old' }, { gfid: 'done', ctime: 5 }, { gfid: 'late', ctime: 9 })
    expect(planName(strict, unaccused, three)).toEqual([
      { kind: 'replace', on: 0, from: 2 },
      { kind: 'replace', on: 1, from: 2 },
    ])
    const linkto = replicas({ gfid: 'old' }, { gfid: 'done', ctime: 5 }, { gfid: 'late', ctime: 9 })
    Object.assign((linkto[2] as { stat: Iatt }).stat, { mode: S_IFREG | 0o1000 })
    expect(planName(strict, unaccused, linkto)).toEqual([
      { kind: 'replace', on: 0, from: 1 },
      { kind: 'replace', on: 2, from: 1 },
    ])
    const links = replicas('absent', { type: S_IFLNK, ctime: 5 }, { type: S_IFLNK, gfid: 'g' })
    expect(planName(strict, { ...unaccused, sources: 0b110 }, links)).toEqual([
      { kind: 'create', on: 0, from: 1 },
      { kind: 'replace', on: 2, from: 1 },
    ])
    const split = { kind: 'failed', splitBrain: true }
    expect(planName(strict, { ...unaccused, disputed: true }, three)).toMatchObject(split)
    expect(planName(setOf(3, { 'quorum-type': 'none' }), unaccused, three)).toMatchObject(split)
  })
  it('leaves a file type mismatch alone', () => {
    const plan = planName(set, merge, replicas({}, { type: S_IFDIR, gfid: 'd' }, 'absent'))
    expect(plan).toMatchObject({ kind: 'failed', splitBrain: true })
  })
  it('leaves two files alone, unless one is chosen', () => {
    const two = replicas({ size: 1 }, { gfid: 'g', size: 2 }, 'absent')
    expect(planName(set, merge, two)).toMatchObject({ kind: 'failed', splitBrain: true })
    expect(planName(set, merge, two, { policy: 'bigger-file' })).toEqual([
      { kind: 'replace', on: 0, from: 1 },
      { kind: 'create', on: 2, from: 1 },
    ])
  })
  it('takes a named brick, unless that has no data or not the name', () => {
    const arbiter = setOf(3, { 'arbiter-count': '1' })
    const given = replicas({ type: S_IFDIR, gfid: 'd' }, 'absent', {})
    const by = (brick: string): ReturnType<typeof planName> =>
      planName(arbiter, merge, given, { policy: 'source-brick', brick })
    expect(by('b0')).toEqual([
      { kind: 'create', on: 1, from: 0 },
      { kind: 'replace', on: 2, from: 0 },
    ])
    expect(by('b1')).toMatchObject({ reason: 'b1 does not have it' })
    expect(by('b2')).toMatchObject({ reason: 'b2 keeps no data' })
  })
  it('decides nothing without a reply from every brick', () => {
    expect(planName(set, good, replicas({}, {}, 'down'))).toMatchObject({ errno: Errno.ENOTCONN })
  })
})

it('blames a sink for everything in a new inode', () => {
  const of = (mode: number): Iatt => Object.assign(new Iatt(), { mode })
  expect(newEntryBlame(of(S_IFREG), true)).toEqual([1, 1, 0])
  expect(newEntryBlame(of(S_IFDIR), true)).toEqual([1, 1, 1])
  expect(newEntryBlame(of(S_IFDIR), false)).toEqual([0, 1, 1])
  expect(newEntryBlame(of(0o120000), true)).toEqual([0, 1, 0])
})

describe('undo-pending', () => {
  const counters = (bytes: Buffer | undefined): number[] =>
    [0, 4, 8].map(at => bytes?.readInt32BE(at) ?? Number.NaN)

  it('subtracts the counters that were read, and blames unhealed sinks again', () => {
    const set = setOf(3)
    const given = replicas({ data: [0, 2, 3], dirty: 1 }, {}, {})
    const undone = { kind: 0, replicas: given, sinks: 0b110, healed: 0b010 } as const
    const own = undoCounters(set, undone, 0)
    expect(counters(own.getBytes('trusted.afr.b1'))).toEqual([-2, 0, 0])
    expect(counters(own.getBytes('trusted.afr.b2'))).toEqual([1, 0, 0])
    expect(counters(own.getBytes('trusted.afr.dirty'))).toEqual([-1, 0, 0])
    const sink = undoCounters(set, undone, 2)
    expect(counters(sink.getBytes('trusted.afr.dirty'))).toEqual([...ZERO_COUNTERS])
  })
})

describe('HealQueue', () => {
  it('limits the running and the queued heals, and rejects the rest', async () => {
    const pool = new HealQueue<string, string>(() => ({ running: 1, waiting: 1 }))
    const ends: (() => void)[] = []
    const work = (name: string) => () =>
      new Promise<string>(resolve => ends.push(() => resolve(name)))
    const one = pool.run('one', work('one'))
    const again = pool.run('one', work('another'))
    const two = pool.run('two', work('two'))
    expect(pool.run('three', work('three'))).toBeUndefined()
    expect([pool.active, pool.waiting]).toEqual([1, 1])
    await Promise.resolve()
    ends.shift()?.()
    expect(await one).toBe('one')
    expect(await again).toBe('one')
    await Promise.resolve()
    ends.shift()?.()
    expect(await two).toBe('two')
    expect([pool.active, pool.waiting]).toEqual([0, 0])
  })

  it('runs nothing when the limit is zero', () => {
    const pool = new HealQueue<string, void>(() => ({ running: 0, waiting: 9 }))
    expect(pool.run('one', () => Promise.resolve())).toBeUndefined()
  })
})
