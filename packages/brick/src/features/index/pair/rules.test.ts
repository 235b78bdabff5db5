/**
 * Explores every order of events between two bricks that follow rules.ts, with a bounded number of
 * faults. The volume has one file. A connection fails only if the brick at its other end has ended
 * or is paused, so that the two servers are never cut off from each other.
 */

import { IS_LONG_RUN, longOnly } from '@ashlar/testkit'
import { expect, it } from 'vitest'
import * as rules from './rules.ts'

const BRICKS = [0, 1]

function firstWorld(faults) {
  const brick = index => ({
    state: rules.initialState(`${index}.0`, false),
    ...{ runs: true, isPaused: false, isStopping: false, epochs: 0 },
    /** `dead`: the partner's process has ended, and this brick has not noticed. */
    link: 'down',
    /** The reply that is on its way, and the copy that has read the partner's index. */
    ...{ reply: null, copy: null },
    ...{ record: false, isStale: false, blamesPartner: false, blamesItself: false },
  })
  return { faults, bricks: BRICKS.map(brick) }
}

/** Each step changes a copy of the world, or returns false if it cannot happen. */
function stepsOf({ nextState, serviceOf, reportOf, dueCopy, forwardsBlame, initialState }) {
  const apply = (brick, event) => void (brick.state = nextState(brick.state, event))
  const newEpoch = (brick, index) => `${index}.${++brick.epochs}`
  const works = brick => brick.runs && !brick.isPaused
  const talks = (own, other) => works(own) && own.link === 'up' && works(other)
  const fault = world => world.faults-- > 0
  const unlink = own => Object.assign(own, { link: 'down', reply: null, copy: null })
  const end = (own, other) => {
    Object.assign(unlink(own), { runs: false, isPaused: false, isStopping: false, state: null })
    if (other.link === 'up') other.link = 'dead'
  }
  const change = isStored => (own, other, world) => {
    if (!works(own) || serviceOf(own.state) !== 'independent' || own.blamesItself) return false
    if (forwardsBlame(own.state)) {
      if (!talks(own, other) || other.isStopping || other.blamesPartner) return false
      if (isStored) other.blamesItself = true
      else if (!fault(world)) return false
      else {
        apply(other, { kind: 'unmarked' })
        if (other.copy) other.copy.isComplete = false
      }
    } else if (!isStored) return false
    own.blamesPartner = other.isStale = true
  }
  return {
    connect(own, other) {
      if (!works(own) || own.link !== 'down' || !works(other) || other.isStopping) return false
      own.link = 'up'
    },
    poll(own, other) {
      if (!talks(own, other) || own.reply) return false
      own.reply = reportOf(other.state)
    },
    receive(own) {
      if (!works(own) || !own.reply) return false
      apply(own, { kind: 'reported', partner: own.reply })
      own.reply = null
    },
    read(own, other) {
      if (!talks(own, other) || own.copy || dueCopy(own.state) === undefined) return false
      own.copy = { from: dueCopy(own.state), isBlamed: other.blamesPartner, isComplete: true }
    },
    store(own) {
      if (!works(own) || !own.copy) return false
      own.blamesItself ||= own.copy.isBlamed
      apply(own, { kind: 'copied', ...own.copy })
      own.copy = null
    },
    notice(own, other, _, index) {
      if (!works(own) || !(own.link === 'dead' || (own.link === 'up' && other.isPaused)))
        return false
      apply(own, { kind: 'disconnected', epoch: newEpoch(own, index), isStopping: own.isStopping })
      unlink(own)
    },
    record(own) {
      if (!works(own) || own.record === own.state.isAlone) return false
      own.record = own.state.isAlone
      apply(own, { kind: 'recorded', isRecorded: own.record })
    },
    change: change(true),
    changeOnFullDisk: change(false),
    heal(own, other) {
      const serves = brick => works(brick) && serviceOf(brick.state) !== 'waiting'
      if (!serves(own) || !serves(other) || !(own.blamesPartner || other.blamesItself)) return false
      if (own.blamesItself || other.blamesPartner) return false
      own.blamesPartner = other.blamesItself = other.isStale = false
      // The model leaves out a heal that overtakes a copy: that only causes a second heal.
      if (other.copy) other.copy.isBlamed = false
    },
    kill(own, other, world) {
      if (!own.runs || !(own.isStopping || fault(world))) return false
      end(own, other)
    },
    /** The brick closes its port and its clients' connections, but still has its own connection. */
    stop(own, other, world) {
      if (!works(own) || own.isStopping || !fault(world)) return false
      own.isStopping = true
      if (other.link === 'up') other.link = 'dead'
    },
    start(own, _, __, index) {
      if (own.runs) return false
      Object.assign(own, { runs: true, state: initialState(newEpoch(own, index), own.record) })
    },
    pause(own, _, world) {
      if (!works(own) || !fault(world)) return false
      own.isPaused = true
    },
    resume(own, _, __, index) {
      if (!own.isPaused) return false
      own.isPaused = false
      own.copy = null
      apply(own, { kind: 'paused', epoch: newEpoch(own, index) })
    },
  }
}

/** Returns each world with the shortest history that leads to it. */
function* explore(rules, faults, from = firstWorld(faults)) {
  const steps = Object.entries(stepsOf(rules))
  const histories = new Map([[JSON.stringify(from), '']])
  for (const [text, history] of histories) {
    const before = JSON.parse(text)
    yield { world: before, history }
    for (const [name, step] of steps)
      for (const index of BRICKS) {
        const bricks = before.bricks.map(each => ({ ...each, copy: each.copy && { ...each.copy } }))
        const world = { ...before, bricks }
        const isStopped = bricks[index].isStopping && name.startsWith('change')
        if (isStopped || step(bricks[index], bricks[1 - index], world, index) === false) continue
        histories.getOrInsert(JSON.stringify(world), `${history} ${name}(${index})`)
      }
  }
}

function servesAlone(rules, brick) {
  const admits = brick.runs && !brick.isPaused && !brick.isStopping
  return admits && rules.serviceOf(brick.state) === 'independent' && !brick.blamesItself
}

function firstStaleRead(rules, faults) {
  for (const { world, history } of explore(rules, faults))
    if (world.bricks.some(brick => brick.isStale && servesAlone(rules, brick))) return history
  return undefined
}

const FAULTS = IS_LONG_RUN ? 3 : 2

it('never lets a stale brick serve alone', { timeout: 600_000 }, () => {
  expect(firstStaleRead(rules, FAULTS)).toBeUndefined()
})

it.each(BRICKS)('lets brick %i take over, also after its own restart', survivor => {
  const hasTakenOver = ({ world: { bricks }, history }) =>
    history.endsWith(`kill(${survivor}) start(${survivor})`) &&
    !bricks[1 - survivor].runs &&
    servesAlone(rules, bricks[survivor])
  expect(explore(rules, 2).some(hasTakenOver)).toBe(true)
})

it('makes both bricks independent again after any fault', () => {
  const isJoined = ({ world }) =>
    world.bricks.every(brick => servesAlone(rules, brick) && !brick.state.isAlone && !brick.record)
  const struck = explore(rules, 1).filter(({ world }) => world.faults === 0)
  const sample = struck.toArray().filter((_, index) => index % 97 === 0)
  expect(sample.length).toBeGreaterThan(10)
  for (const { world, history } of sample)
    expect(explore(rules, 0, world).some(isJoined), history).toBe(true)
})

const ignoring = changed => ({
  nextState: (state, event) => rules.nextState(state, changed(event) ?? event),
})
const NOTHING = { kind: 'copied', from: 'none' }

longOnly(it).each([
  ['a brick is alone when it starts', { initialState: epoch => rules.initialState(epoch, true) }],
  ['a pause goes unnoticed', ignoring(({ kind }) => (kind === 'paused' ? NOTHING : undefined))],
  ['a failed mark is ignored', ignoring(({ kind }) => (kind === 'unmarked' ? NOTHING : undefined))],
  ['a brick that stops takes over', ignoring(event => ({ ...event, isStopping: false }))],
  ['blame is not forwarded', { forwardsBlame: () => false }],
  [
    'the report omits the solo record',
    { reportOf: state => rules.reportOf({ ...state, isRecorded: false }) },
  ],
])('finds a stale read if %s', { timeout: 600_000 }, (_, mistake) => {
  expect(firstStaleRead({ ...rules, ...mistake }, 3)).toBeDefined()
})
