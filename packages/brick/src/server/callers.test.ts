import {
  offlineNetwork,
  parseOptions,
  ROOT_CTX,
  silentLog,
  systemClock,
  systemRandom,
} from '@ashlar/core'
import { isSquashed, onBehalfOf, privilegedGroups } from '@ashlar/formats'
import { groupsOfUser } from '@ashlar/sys'
import { MANAGEMENT_CREDENTIAL } from '@ashlar/wire'
import { expect, test } from 'vitest'
import { Callers } from './callers.ts'
import { serverOptions } from './options.ts'

const env = { clock: systemClock, random: systemRandom(), log: silentLog, network: offlineNetwork }
const MANY = Array.from({ length: 120 }, (_, i) => 5001 + i)

function callers(...keys: string[]) {
  const options = parseOptions(serverOptions, new Map(keys.map(key => [key, 'on'])))
  const all = new Callers(env, options, uid => Promise.resolve(uid === 4000 ? MANY : undefined))
  return async (credential: object, trusted = false) =>
    await all.identify({ ...MANAGEMENT_CREDENTIAL, ...credential }, trusted)
}

test.each([-1, -4, -6, 0, 7])('root of an outside client is squashed with pid %i', async pid => {
  const identity = await callers('root-squash')({ pid, groups: [0] })
  expect(identity).toMatchObject({ uid: 65_534, gid: 65_534 })
  expect(identity.groups).not.toContain(0)
  expect(isSquashed(identity)).toBe(true)
})

test('a client with the password is exempt for internal fops only', async () => {
  const identify = callers('root-squash')
  expect((await identify({ pid: -6 }, true)).uid).toBe(0)
  expect((await identify({ pid: 7, groups: onBehalfOf(ROOT_CTX) }, true)).uid).toBe(0)
  expect((await identify({ pid: 7 }, true)).uid).toBe(65_534)
})

test('an internal fop from outside runs as its user, and never as root', async () => {
  const groups = onBehalfOf({ uid: 3000, gid: 3001, groups: [3002] })
  const identity = await callers('root-squash')({ groups })
  expect(identity).toMatchObject({ uid: 3000, gid: 3001, groups: expect.arrayContaining([3002]) })
  expect((await callers('root-squash')({ groups: onBehalfOf(ROOT_CTX) })).uid).toBe(65_534)
  expect((await callers('all-squash')({ groups })).uid).toBe(65_534)
})

test('manage-gids replaces the groups; an unknown user has none', async () => {
  const identify = callers('manage-gids')
  expect((await identify({ uid: 4000, groups: [6000] })).groups).toEqual(MANY)
  expect((await identify({ uid: 4001, groups: [6000] })).groups).toEqual([])
})

test('the user database is read through the C library', async () => {
  expect(await groupsOfUser(0)).toContain(0)
  expect(await groupsOfUser(3_999_999_999)).toBeUndefined()
})

const privileges = {
  effective: 15,
  uids: [[200_000, 65_536]],
  gids: [
    [0, 7],
    [9, 1],
  ],
} as const
const PRIVILEGED = { uid: 4000, gid: 4000, pid: 7, groups: privilegedGroups(privileges, [6000]) }

test('a caller keeps its privileges where its client could claim uid 0', async () => {
  expect(await callers()(PRIVILEGED)).toEqual({ uid: 4000, gid: 4000, groups: [6000], privileges })
  expect(await callers('manage-gids')(PRIVILEGED)).toMatchObject({ groups: MANY, privileges })
  expect(await callers('root-squash')({ ...PRIVILEGED, pid: -4 }, true)).toMatchObject({
    privileges,
  })
})

test.each(['root-squash', 'all-squash'])('privileges change nothing under %s', async option => {
  const identify = callers(option)
  const plain = await identify({ ...PRIVILEGED, groups: [6000] })
  expect(await identify(PRIVILEGED, true)).toEqual(plain)
  expect(await identify({ ...PRIVILEGED, pid: -4 })).toEqual(plain)
  expect(await identify({ groups: onBehalfOf(PRIVILEGED) })).not.toHaveProperty('privileges')
})

test('truncated privileges grant nothing, and are not taken for groups', async () => {
  const groups = PRIVILEGED.groups.slice(0, 7)
  expect(await callers()({ ...PRIVILEGED, groups })).toEqual({ uid: 4000, gid: 4000, groups: [] })
})
