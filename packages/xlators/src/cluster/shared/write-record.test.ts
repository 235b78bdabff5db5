/**
 * The invariant of write-record.ts after every short sequence of events. The model knows what each
 * brick's cache and disk hold of one file, and judges the records by that alone.
 *
 * The model assumes these services of other modules:
 *
 * - A write blames the absent bricks. The end of its lock flushes the members, and blames those
 *   that have left if a quorum remains. abandoned-writes.ts covers disperse without a quorum.
 * - A brick that has lost data is blamed as soon as it meets a current replica that has lost none.
 * - A brick that has missed the program's fsync is compared with the others before it serves.
 *   An fsync fails if it reaches only stale replicas, and one of those has been written.
 *
 * The model leaves out one known issue: another client writes while an arbiter serves the file with
 * a replica that has lost this client's write.
 *
 * The simulator's tests of shard cover the three events of parts.
 */

import {
  allChildren,
  type ChildMask,
  first,
  has,
  indices,
  only,
  size,
  where,
} from '@ashlar/formats'
import { expect, it } from 'vitest'
import {
  emptyRecord,
  type EventOf,
  nextRecord,
  type SetRules,
  verdictOnAnswer,
  verdictOnSync,
  type WriteEvent,
  type WriteRecord,
  type WrittenBack,
} from './write-record.ts'

interface Volume extends SetRules {
  readonly all: ChildMask
  readonly writes: 'data' | 'xattrs' | 'appends'
  /** The number of events in a sequence. */
  readonly depth: number
}

function volume(count: number, quorum: number, depth: number, rest: Partial<Volume>): Volume {
  const all = allChildren(count)
  const dataBricks = rest.dataBricks ?? all
  const hasQuorum = (members: ChildMask): boolean => size(members) >= quorum
  const canRestore = rest.needsBlame ? (some: ChildMask) => (some & dataBricks) !== 0 : hasQuorum
  const children = { length: count }
  return { children, all, dataBricks, hasQuorum, canRestore, writes: 'data', depth, ...rest }
}

const LONE = volume(1, 1, 8, {})
const XATTRS = volume(1, 1, 8, { writes: 'xattrs' })
const REPLICA = volume(3, 2, 5, { needsBlame: true })
const ARBITER = volume(3, 2, 5, { needsBlame: true, dataBricks: 0b011 })
const DISPERSE = volume(3, 2, 6, {})
const APPENDS = volume(3, 2, 6, { writes: 'appends' })

/** One brick's version of the file. Bit n of `data` is the client's nth write. */
interface Copy {
  readonly data: number
  readonly blames: ChildMask
  /** An appending session has begun, and has been neither ended nor committed. */
  readonly isOpen: boolean
}

interface Brick {
  readonly cache: Copy
  readonly disk: Copy
  readonly repliedAt: number
}

interface Rules {
  readonly next: typeof nextRecord
  readonly onSync: typeof verdictOnSync
  readonly onAnswer: typeof verdictOnAnswer
}

const FORGOTTEN = 'a write is forgotten too early'
const SUCCEEDS = 'an fsync succeeds too early'
const WRITES_MAX = 2
const EMPTY: Copy = { data: 0, blames: 0, isOpen: false }

/** The bricks, and a client with its records. Each step changes a clone. */
class World {
  readonly set: Volume
  readonly rules: Rules
  bricks: readonly Brick[]
  up: ChildMask
  /** The bricks that have lost data, and have not been compared with a current replica. */
  behind: ChildMask = 0
  /** The bricks on which the client holds the file's lock. */
  locked: ChildMask = 0
  /** The bricks that have disconnected under that lock, and that the client has yet to blame. */
  left: ChildMask = 0
  /** The bricks that have had any fault. */
  faulty: ChildMask = 0
  /** The writes that the client has acknowledged. */
  acknowledged = 0
  records: readonly WriteRecord[] = []
  /** A record has ended as lost, so the next fsync fails. */
  isReported = false
  serial = 0
  /** Counts the periods in which a kernel writes its cache back. */
  now = 0
  history = ''
  /** The bricks that a step has singled out. The other data bricks are interchangeable. */
  named: ChildMask = 0

  constructor(set: Volume, rules: Rules) {
    this.set = set
    this.rules = rules
    this.up = set.all
    this.bricks = indices(set.all).map(() => ({ cache: EMPTY, disk: EMPTY, repliedAt: 0 }))
  }

  clone(): World {
    return Object.assign(Object.create(World.prototype) as World, this)
  }

  /** Equal for worlds whose futures are equal. Later serial numbers exceed all present ones. */
  get key(): string {
    const faulty = size(this.faulty) > 1 ? -1 : this.faulty
    let key = `${this.up}${this.behind}${this.locked}${this.left}${faulty}${this.acknowledged}`
    for (const { cache, disk, repliedAt } of this.bricks) {
      for (const { data, blames, isOpen } of [cache, disk]) key += `${data}${blames}${+isOpen}`
      key += repliedAt
    }
    for (const each of this.records) {
      const [postOp, flushableFrom] = [each.postOp > this.serial, each.flushableFrom > this.serial]
      key += Object.values({ ...each, serial: 0, postOp, flushableFrom }).join()
    }
    return `${key} ${this.now}${this.isReported}`
  }

  // The bricks.

  change(bricks: ChildMask, changed: (brick: Brick) => Partial<Brick>): void {
    this.bricks = this.bricks.map((each, i) =>
      has(bricks, i) ? { ...each, ...changed(each) } : each,
    )
  }

  blame(on: ChildMask, blamed: ChildMask): void {
    this.change(on, ({ cache }) => ({ cache: { ...cache, blames: cache.blames | blamed } }))
  }

  flush(bricks: ChildMask, isFull: boolean): void {
    if (isFull || this.set.writes !== 'xattrs')
      this.change(bricks, ({ cache }) => ({ disk: cache }))
  }

  endSession(bricks: ChildMask): void {
    this.change(bricks, ({ cache }) => ({ cache: { ...cache, isOpen: false } }))
  }

  blamedBy(members: ChildMask, store: 'cache' | 'disk' = 'cache'): ChildMask {
    return this.bricks.reduce((all, each, i) => all | (has(members, i) ? each[store].blames : 0), 0)
  }

  /** The data bricks that no connected brick blames. They can be absent. */
  get current(): ChildMask {
    return this.set.dataBricks & ~this.blamedBy(this.up)
  }

  get canServe(): boolean {
    return this.set.hasQuorum(this.up) && this.set.canRestore(this.current & this.up)
  }

  catchUp(): void {
    const witnesses = this.current & this.up & ~this.behind
    const due = this.behind & this.up
    if (due === 0) return
    if (!this.set.canRestore(witnesses)) {
      if (this.up === this.set.all && this.set.needsBlame) this.behind = 0
      return
    }
    this.blame(this.up, (due & this.set.dataBricks) | this.blamedBy(this.up))
    this.flush(this.up, true)
    this.behind &= ~due
  }

  /** True if a blackout now would leave every acknowledged write to each of these quorums. */
  isSafe(quorums: readonly ChildMask[]): boolean {
    const { set, bricks, acknowledged } = this
    const complete = where(bricks.length, i => bricks[i]?.disk.data === acknowledged)
    const open = where(bricks.length, i => bricks[i]?.disk.isOpen === true)
    return quorums.every(members => {
      const unblamed = set.dataBricks & ~this.blamedBy(members, 'disk')
      const sources = members & unblamed
      if (set.canRestore(sources) && (sources & ~complete) !== 0) return false
      // Recovery cuts off the appends of a session that no source knows to have ended.
      if (set.canRestore(sources) && (sources & ~open) === 0) return false
      return set.canRestore(complete & unblamed)
    })
  }

  // The client.

  tell(event: WriteEvent): void {
    this.records = this.records
      .map(record => this.rules.next(record, event, this.set))
      .filter(({ fate }) => {
        this.isReported ||= fate === 'lost'
        return fate === 'unsynced'
      })
  }

  writtenBack(): WrittenBack {
    return at => where(this.bricks.length, i => (this.bricks[i]?.repliedAt ?? 0) > at)
  }

  /** The bricks that get a fop. Disperse leaves out those that are stale or behind. */
  get members(): ChildMask {
    return this.set.needsBlame ? this.up : this.up & this.current & ~this.behind
  }

  /** `believedStale` may have been healed since the client's last lookup. */
  write(believedStale: ChildMask): boolean {
    // A brick that has returned takes part only under the next lock.
    if ((this.left & this.up) !== 0 && !this.unlock()) return false
    const { set, members } = this
    const bit = this.acknowledged + 1
    const stale = members & set.dataBricks & (believedStale | ~this.current)
    const holders = members & ~stale
    if (!set.hasQuorum(members) || !set.canRestore(holders) || bit >= 2 ** WRITES_MAX) return false
    if ((believedStale & ~(members & this.current)) !== 0) return false
    const isOpen = set.writes === 'appends'
    this.blame(members, set.all & ~members)
    this.change(members, ({ cache }) => ({ cache: { ...cache, data: cache.data | bit, isOpen } }))
    this.acknowledged |= bit
    this.faulty |= believedStale
    if (set.needsBlame) this.tell({ kind: 'blamed', bricks: this.left })
    if (set.needsBlame) this.tell({ kind: 'changedOn', bricks: members })
    this.locked = members
    this.left = 0
    const same = this.records.find(each => each.holders === holders && !each.isReduced)
    const written = { kind: 'written', stale, serial: ++this.serial, at: this.now } as const
    let record = this.rules.next(
      same ?? emptyRecord(holders, set.writes === 'xattrs'),
      written,
      set,
    )
    if (isOpen) record = this.rules.next(record, { kind: 'appended' }, set)
    this.records = [...this.records.filter(each => each !== same), record]
    return true
  }

  /** Another client's write blames the absent bricks. */
  writeElsewhere(): boolean {
    if (!this.release() || !this.set.hasQuorum(this.members)) return false
    if (this.set.dataBricks !== this.set.all && (this.behind & this.current) !== 0) return false
    this.blame(this.members, this.set.all & ~this.members)
    return this.canServe
  }

  /** `meanwhile` runs after the bricks have flushed, and before their replies arrive. */
  sync(bricks: ChildMask, isFull: boolean, commits = false, meanwhile = () => true): boolean {
    const sent = this.serial
    if (commits) this.endSession(bricks)
    this.flush(bricks, isFull)
    if ((bricks & ~this.up) !== 0 || !meanwhile()) return false
    for (const brick of indices(bricks).map(only))
      this.tell({ kind: 'synced', brick, sent, isFull, commits, connected: this.up })
    return true
  }

  blameLeft(): boolean {
    const { set, left } = this
    const members = this.locked & this.members
    if (left === 0 || !set.hasQuorum(members) || !set.canRestore(members & this.current))
      return false
    this.blame(members, left)
    if (set.needsBlame) this.tell({ kind: 'blamed', bricks: left })
    this.left = 0
    return true
  }

  unlock(): boolean {
    const { set } = this
    const members = this.locked & this.members
    if ((this.locked | this.left) === 0) return false
    if (!set.hasQuorum(members) && !set.needsBlame && set.all > 1) return false
    this.blameLeft()
    this.sync(members, false)
    this.tell({ kind: 'postOpDone', serial: ++this.serial })
    this.endSession(members)
    this.tell({ kind: 'sessionEnded', sent: this.serial, serial: ++this.serial })
    this.locked = this.left = 0
    return true
  }

  /** Ends the lock if the client has one: it has become idle, or another process wants it. */
  release(): boolean {
    return this.acknowledged !== 0 && ((this.locked | this.left) === 0 || this.unlock())
  }

  /** The program's fsync. Returns whether it succeeds. */
  fsync(): boolean {
    const { set, rules, up } = this
    this.sync(this.members, true, true)
    return (
      !this.isReported &&
      this.records.every(record => {
        const verdict = rules.onSync(record, up, set)
        if (typeof verdict === 'string') return verdict === 'stored'
        const answer = set.needsBlame ? (verdict.bricks & this.current) !== 0 : undefined
        return rules.onAnswer(record, up, set, verdict, answer) === 'stored'
      })
    )
  }

  /** The file migrates, or the graph retires. Returns whether its records end as stored. */
  leave(): boolean {
    if (!this.release()) return false
    this.tell({ kind: 'postOpDone', serial: this.serial })
    this.sync(this.up, true)
    this.tell({ kind: 'leftSet' })
    return this.records.length === 0 && !this.isReported
  }

  // Faults and repairs.

  disconnect(brick: ChildMask): boolean {
    if ((this.up & brick) === 0) return false
    this.up &= ~brick
    this.left |= this.locked & brick
    this.locked &= ~brick
    this.faulty |= brick
    return true
  }

  reconnect(brick: ChildMask): boolean {
    if ((this.up & brick) !== 0) return false
    this.up |= brick
    return true
  }

  reboot(brick: ChildMask): boolean {
    if (this.acknowledged === 0) return false
    this.disconnect(brick)
    this.change(brick, ({ disk }) => ({ cache: disk }))
    this.behind |= brick
    const loss = { bricks: brick, at: this.now, connected: this.up }
    this.tell({ kind: 'timePassed', writtenBack: this.writtenBack(), connected: this.up })
    this.tell({ kind: 'cacheLost', ...loss, writtenBack: this.writtenBack() })
    return this.reconnect(brick)
  }

  failSync(brick: ChildMask): boolean {
    const failing = this.bricks[first(brick & this.up)]
    if (failing === undefined || failing.cache.data === failing.disk.data) return false
    this.change(brick, ({ cache, disk }) => ({ cache: { ...cache, data: disk.data } }))
    this.faulty |= brick
    this.behind |= brick
    this.tell({ kind: 'syncFailed', bricks: brick, at: this.now, connected: this.up })
    return true
  }

  /** The connected bricks write their caches back, and reply afterwards. */
  wait(): boolean {
    if (this.now > 0 || !this.release()) return false
    this.now += 1
    this.flush(this.up, true)
    this.change(this.up, () => ({ repliedAt: this.now }))
    this.tell({ kind: 'timePassed', writtenBack: this.writtenBack(), connected: this.up })
    return true
  }

  /** All bricks return. A heal copies a current replica to the blamed ones, and syncs all. */
  heal(): boolean {
    if (!this.release()) return false
    this.up = this.set.all
    this.catchUp()
    const source = this.bricks[first(this.current)]
    if (source === undefined || !this.canServe || this.current === this.set.dataBricks) return false
    const copy = { ...EMPTY, data: source.cache.data }
    this.change(this.up, () => ({ cache: copy, disk: copy }))
    this.behind = 0
    return true
  }
}

function stepsOf(set: Volume): [string, (world: World) => boolean][] {
  const steps: [string, (world: World) => boolean][] = [
    ['write', world => world.write(0)],
    ['blame', world => world.blameLeft()],
    ['unlock', world => world.unlock()],
    ['wait', world => world.wait()],
    ['another client writes', world => world.writeElsewhere()],
    ['heal', world => world.heal()],
    ['sync all', world => world.sync(world.up, true)],
    ['write during a sync', world => world.sync(world.up, true, false, () => world.write(0))],
  ]
  for (const index of indices(set.all)) {
    const brick = only(index)
    const isRepeat = ({ named }: World): boolean =>
      (brick & set.dataBricks) !== 0 && index > 0 && (named & (brick | (brick >> 1))) === 0
    const add = (name: string, step: (world: World) => boolean): void => {
      steps.push([
        `${name} ${index}`,
        world => {
          if (isRepeat(world)) return false
          world.named |= brick
          return step(world)
        },
      ])
    }
    add('fdatasync', world => world.sync(brick, false))
    add('disconnect', world => world.disconnect(brick))
    add('reconnect', world => world.reconnect(brick))
    add('reboot', world => world.reboot(brick))
    add('fail a sync on', world => world.failSync(brick))
    if (set.needsBlame) add('write with stale', world => world.write(brick))
  }
  return steps
}

/** True if the set must survive the faults so far without an error. */
function isTolerable({ faulty, set }: World): boolean {
  return size(faulty) <= Math.min(1, set.all - 1)
}

/** Returns the promise that the records break in this world, if any. */
function brokenIn(world: World, quorums: readonly ChildMask[]): string | undefined {
  if (world.isReported) return isTolerable(world) ? 'a loss is reported needlessly' : undefined
  if (world.records.length === 0) return world.isSafe(quorums) ? undefined : FORGOTTEN
  const leaving = world.clone()
  if (leaving.leave() && !leaving.isSafe(quorums)) return FORGOTTEN
  const written = where(world.bricks.length, i => world.bricks[i]?.cache.data !== 0)
  const isRefused = !world.canServe && (written & world.up & world.set.dataBricks) !== 0
  if (isRefused || !world.set.hasQuorum(world.members)) return undefined
  const synced = world.clone()
  if (synced.fsync()) return synced.isSafe([world.members]) ? undefined : SUCCEEDS
  return isTolerable(world) ? 'an fsync fails needlessly' : undefined
}

function explore(set: Volume, rules: Rules): { worlds: number; broken?: string } {
  const steps = stepsOf(set)
  const quorums = Array.from({ length: set.all + 1 }, (_, i) => i).filter(i => set.hasQuorum(i))
  const seen = new Set<string>()
  let worlds = [new World(set, rules)]
  for (let depth = 0; depth < set.depth; depth++) {
    const reached: World[] = []
    for (const world of worlds)
      for (const [name, step] of steps) {
        const next = world.clone()
        if (!step(next)) continue
        next.catchUp()
        const { key } = next
        if (seen.has(key)) continue
        seen.add(key)
        next.history += `${name}, `
        const broken = brokenIn(next, quorums)
        if (broken !== undefined) return { worlds: seen.size, broken: next.history + broken }
        if (!next.isReported) reached.push(next)
      }
    worlds = reached
  }
  return { worlds: seen.size }
}

const RULES: Rules = { next: nextRecord, onSync: verdictOnSync, onAnswer: verdictOnAnswer }

/** The rules, except that they see other events of one kind, or none. */
function seeing<K extends WriteEvent['kind']>(kind: K, other?: Partial<EventOf<K>>): Rules {
  const next: Rules['next'] = (record, event, set) => {
    if (event.kind !== kind) return nextRecord(record, event, set)
    return other === undefined ? record : nextRecord(record, { ...event, ...other }, set)
  }
  return { ...RULES, next }
}

/** The rules, except that these fields never change. */
function fixing(fields: Partial<WriteRecord>): Rules {
  return { ...RULES, next: (...args) => ({ ...nextRecord(...args), ...fields }) }
}

const EVERY = -1
const FLAWS: [string, Volume, Rules][] = [
  ['1: a sync counts for a later write', LONE, seeing('synced', { sent: Number.MAX_VALUE })],
  ['2: an fdatasync counts for an xattr', XATTRS, seeing('synced', { isFull: true })],
  ['2: any flush counts for appends', APPENDS, seeing('appended')],
  ['3: a lost cache goes unnoticed', LONE, seeing('cacheLost')],
  ['3: a failed sync goes unnoticed', LONE, seeing('syncFailed')],
  ['4: a stale replica need not sync', REPLICA, seeing('written', { stale: 0 })],
  ['5: a flush before the post-op counts', REPLICA, fixing({ postOp: 0 })],
  [
    '5: a flush need not reach a quorum',
    ARBITER,
    {
      ...RULES,
      next: (record, event, set) =>
        nextRecord(
          record,
          event,
          event.kind === 'synced' ? { ...set, hasQuorum: () => true } : set,
        ),
    },
  ],
  ['6: an absent replica needs no blame', REPLICA, fixing({ unblamed: 0 })],
  ['7: an outage counts as writeback', REPLICA, seeing('timePassed', { writtenBack: () => EVERY })],
  [
    '8: absent holders count',
    ARBITER,
    { ...RULES, onSync: (record, _, set) => verdictOnSync(record, EVERY, set) },
  ],
  [
    '8: a replica catches up without a holder',
    ARBITER,
    {
      ...RULES,
      next: (record, event, set) => {
        const settled = event.kind === 'timePassed' ? event.writtenBack(record.unblamedAt) : 0
        return nextRecord({ ...record, unblamed: record.unblamed & ~settled }, event, set)
      },
    },
  ],
  ['9: a blamed holder counts', ARBITER, fixing({ sinks: 0 })],
  ['9: a holder counts although it has missed a change', ARBITER, seeing('changedOn')],
  ['10: no replica need be current', ARBITER, { ...RULES, onAnswer: () => 'stored' }],
]

it.each([
  ['one brick', LONE, 50],
  ['one brick with xattrs', XATTRS, 50],
  ['replica 3', REPLICA, 5000],
  ['an arbiter set', ARBITER, 5000],
  ['disperse 2+1', DISPERSE, 5000],
  ['disperse 2+1 with appends', APPENDS, 5000],
])('keeps the invariant on %s, and survives one faulty brick of a set', (_, set, atLeast) => {
  const { worlds, broken } = explore(set, RULES)
  expect(broken).toBeUndefined()
  expect(worlds).toBeGreaterThan(atLeast)
})

it.each(FLAWS)('breaks the invariant without rule %s', (_, set, rules) => {
  expect(explore(set, rules).broken).toMatch(/too early$/)
})
