import { describe, expect, it } from 'vitest'
import { emptyDefinition, withOperation, withVolume } from '../../model/definition/definition.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { commitEvents } from './commit-events.ts'

const brick = (n: number, members = {}) => {
  return {
    id: `c${n}`,
    hostname: 'h',
    peer: 'p',
    path: `/b${n}`,
    decommissioned: false,
    ...members,
  }
}
const empty = emptyDefinition(100_000)
const volume = (members: object) => {
  const bricks = [brick(0), brick(1)]
  return {
    id: 'id',
    name: 'v',
    status: 'started',
    options: new Map(),
    bricks,
    ...members,
  } as Volume
}
const pool = (members: object = {}) => withVolume(empty, volume(members))
const second = (members: object) => pool({ bricks: [brick(0), brick(1, members)] })
const operation = { id: '', owner: '', phase: 'starting', pauseHeal: false } as const
const resetting = withOperation(second({ offline: true }), { ...operation, pending: volume({}) })
const draining = second({ decommissioned: true })
const shrunk = pool({ bricks: [brick(0)] })

describe('the events of a commit', () => {
  it.each([
    ['VOLUME_CREATE', empty, pool({ status: 'created' }), { bricks: 'h:/b0 h:/b1' }],
    ['VOLUME_STOP', pool(), pool({ status: 'stopped' }), { name: 'v' }],
    ['VOLUME_DELETE', pool(), empty, { name: 'v' }],
    ['VOLUME_RENAME', pool(), pool({ name: 'w' }), { name: 'w', previous: 'v' }],
    ['VOLUME_SET', pool(), pool({ options: new Map([['a', '{name}']]) }), { options: 'a,{name}' }],
    ['VOLUME_RESET', pool({ options: new Map([['a', '1']]) }), pool(), { option: 'a' }],
    ['VOLUME_ADD_BRICK', shrunk, pool(), { bricks: 'h:/b1' }],
    ['VOLUME_REMOVE_BRICK_START', pool(), draining, { bricks: 'h:/b1' }],
    ['VOLUME_REMOVE_BRICK_STOP', draining, pool(), { bricks: 'h:/b1' }],
    ['VOLUME_REMOVE_BRICK_COMMIT', draining, shrunk, { bricks: 'h:/b1' }],
    ['VOLUME_REMOVE_BRICK_FORCE', pool(), shrunk, { bricks: 'h:/b1' }],
    ['BRICK_REPLACE', pool(), second({ path: '/new' }), { 'destination-brick': 'h:/new' }],
    ['BRICK_RESET_START', pool(), second({ offline: true }), { 'source-brick': 'h:/b1' }],
    ['BRICK_RESET_COMMIT', resetting, pool(), { 'source-brick': 'h:/b1' }],
  ])('include %s', (event, before, after, message) => {
    expect(commitEvents(before, after)).toMatchObject([{ event, message }])
  })

  it('hide passwords and truncate long values', () => {
    const options = new Map([
      ['user.smb-password', 'hunter2'],
      ['user.note', 'x'.repeat(5000)],
    ])
    const [event] = commitEvents(pool(), pool({ options }))
    expect(JSON.stringify(event)).not.toContain('hunter2')
    expect([event?.message['options']?.length, event?.summary.length]).toEqual([2048, 512])
  })
})
