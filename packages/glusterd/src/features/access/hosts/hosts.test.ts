/** The list of refused clients, and the order of the bricks' records of access rules. */

import { mkdirSync, mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { type Clock, type Env, systemRandom } from '@ashlar/core'
import { describe, expect, test } from 'vitest'
import { emptyDefinition } from '../../../model/definition/definition.ts'
import { withTombstones } from '../../../model/definition/tombstones.ts'
import { newVolumeAccess } from '../../../model/volume/access.ts'
import { newVolume } from '../../volumes/shape.ts'
import { REFUSAL_LISTED_MS, REFUSALS_MAX, RefusedClients } from './refused-clients.ts'
import { isNewer, RollbackGuard } from './rollback-guard.ts'

describe('refused clients', () => {
  function start() {
    const volume = newVolume({ name: 'gv0', bricks: [] }, [], { random: systemRandom() } as Env)
    volume.options = newVolumeAccess(undefined, true)
    const time = { now: 0 }
    const state = { volumes: () => [volume], clientAccess: { secured: [], clients: [] } }
    const refused = new RefusedClients({ monotonic: () => time.now } as Clock, state)
    const add = (host: string) => refused.add(volume, { host, lacks: 'listed address' })
    const listed = () => refused.problems().map(({ remedy }) => remedy.split(' ').at(-1))
    return { volume, time, add, listed }
  }

  test('leave the list one by one, when they are admitted or stop trying', () => {
    const { volume, time, add, listed } = start()
    for (const host of ['10.0.0.1', '10.0.1.1', '10.0.2.1']) add(host)
    volume.options.set('auth.allow', '127.0.0.1,10.0.0.0/24')
    expect(listed()).toEqual(['10.0.1.1', '10.0.2.1'])
    time.now = REFUSAL_LISTED_MS - 1
    add('10.0.2.1')
    time.now += 1
    expect(listed()).toEqual(['10.0.2.1'])
  })

  test('are limited in number', () => {
    const { add, listed } = start()
    for (let n = 0; n < 100; n++) add(`10.0.0.${n}`)
    expect(listed()).toHaveLength(REFUSALS_MAX)
  })
})

test.each([
  ['a later version of the volume', { volumeVersion: 6 }, true],
  ['a later generation', { generation: 21 }, true],
  ['an uncommitted revocation', { uncommitted: 1 }, true],
  ['a later epoch', { epoch: 3, epochId: 'c', generation: 1 }, true],
  ['the same definition', {}, false],
  ['a revocation that has been committed since', { generation: 19, uncommitted: 1 }, false],
  ['an epoch before a recovery', { epoch: 1, epochId: 'a', volumeVersion: 9 }, false],
  ['a version before changes under GlusterFS', { volumeVersion: 4, generation: 99 }, false],
])('a record with %s is newer: %j %s', (_, stored, expected) => {
  const position = { epoch: 2, epochId: 'b', generation: 20, uncommitted: 0 }
  const current = { volume: 'id', digest: '', volumeVersion: 5, ...position }
  expect(isNewer({ ...current, ...stored }, current)).toBe(expected)
})

test.each([
  ['committed', ['token'], false],
  ['uncommitted', [], true],
])('the end of a pending revocation that is %s holds the server: %j %s', async (_, ids, isHeld) => {
  using brick = mkdtempDisposableSync(`${tmpdir()}/ashlar-rules-`)
  mkdirSync(`${brick.path}/.glusterfs`)
  const volume = newVolume({ name: 'gv0', bricks: [] }, [], { random: systemRandom() } as Env)
  const state = {
    definition: withTombstones(emptyDefinition(100_000), ids),
    position: { epoch: 1, epochId: 'a', generation: 7 },
    volumes: () => [volume],
    localBricks: () => [brick],
  }
  const revocations = { pending: ['token'] }
  const env = { clock: { after: () => ({ cancel() {} }) } }
  const guard = new RollbackGuard({ env, state, revocations } as never)
  await guard.check()
  revocations.pending = []
  await guard.check()
  expect(guard.objection !== undefined).toBe(isHeld)
})
