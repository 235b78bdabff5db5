import { execFileSync } from 'node:child_process'
import {
  groupByCause,
  type HealthProblem,
  POOL_PROBLEMS_MAX,
  type PoolEvent,
  quoted,
} from '@ashlar/contract'
import { type Env, systemRandom } from '@ashlar/core'
import { expect, test } from 'vitest'
import { QUORUM_TYPE } from '../../pool/server-quorum.ts'
import { isUnknown } from '../alerts/alerter.ts'
import { capacitiesOf } from '../metrics/service.ts'
import { toleranceOf } from '../provisioning/tolerance.ts'
import { emptyDefinition, withVolume } from '../../model/definition/definition.ts'
import { releaseRefusal } from '../../pool/format.ts'
import { newVolume } from '../volumes/shape.ts'
import type { Brick, Volume } from '../../model/volume/volume.ts'
import { poolProblem, serverDown, serversDown } from './problems.ts'
import type { RejectedVolfile, SnapshotHold } from './procedures.ts'
import { buildSnapshot } from './snapshot.ts'

/** One letter for each brick's server. A server has one file system of 100 bytes, 10 of them used. */
function volumeOn(servers: string, shape = {}): Volume {
  const bricks = servers
    .split('')
    .map((peer, n) => ({ id: `v-client-${n}`, hostname: peer, peer, path: `/b${n}` }) as Brick)
  const env = { random: systemRandom() } as Env
  return { ...newVolume({ name: 'v', bricks: [], ...shape }, bricks, env), status: 'started' }
}

function snapshotOf(
  volume: Volume,
  {
    unreachable = '',
    poolProblems = [] as string[],
    pendingHeals = 0,
    down = [] as number[],
    splitBrains = 0,
    serverQuorumLost = false,
    rejectedVolfiles = [] as RejectedVolfile[],
    usedBytes = 10,
    hold = undefined as SnapshotHold | undefined,
    problems = [] as HealthProblem[],
  } = {},
) {
  const perBrick = <T>(value: (n: number) => T) =>
    Object.fromEntries(volume.bricks.map(({ path }, n) => [path, value(n)]))
  const heals = { pendingHeals: pendingHeals + splitBrains, splitBrains }
  const report = {
    version: '0',
    faults: [],
    outdated: { glusterd: false, others: [] },
    serverQuorumLost,
    rejectedVolfiles,
    filesystems: [
      { id: '1', isRoot: false, totalBytes: 100, usedBytes, freeBytes: 100 - usedBytes },
    ],
    snapshotHolds: hold === undefined ? {} : perBrick(() => hold),
    problems,
    directories: perBrick(() => ({ filesystem: '1', missing: false })),
    bricks: perBrick(n => ({ online: !down.includes(n), pid: 1, port: 1, ...heals })),
  }
  const server = (id: string) => {
    const connected = !unreachable.includes(id)
    return {
      id,
      hostname: id,
      local: false,
      connected,
      maintenance: false,
      current: connected,
      bricks: volume.bricks.filter(({ peer }) => peer === id).map(brick => ({ volume, brick })),
      report,
    }
  }
  const survey = new Map(volume.bricks.map(({ peer: id }) => [id, server(id)]))
  const definition = withVolume(emptyDefinition(100_000), volume)
  return buildSnapshot(definition, survey, { quorum: true, problems: poolProblems })
}

const inventory = (...given: Parameters<typeof snapshotOf>) => snapshotOf(...given).volumes[0]!

test.each([
  ['abc', {}, 300, 0, 0],
  ['aab', {}, 200, 0, 0],
  ['ab', { replica: 2 }, 100, 1, 1],
  ['abcdef', { replica: 3 }, 200, 1, 1],
  ['abcd', { replica: 4 }, 100, 1, 1],
  ['aab', { replica: 3 }, 50, 1, 0],
  ['abccda', { replica: 3, arbiter: 1 }, 200, 1, 1],
  ['aabbcc', { disperse: 6, redundancy: 2 }, 200, 2, 1],
  ['abcd', { stripe: 2, replica: 2 }, 200, 1, 1],
])('usable space and tolerance on servers %s with %o', (servers, shape, bytes, bricks, whole) => {
  const volume = volumeOn(servers, shape)
  expect(inventory(volume).capacity).toMatchObject({ totalBytes: bytes, usedBytes: bytes / 10 })
  expect(toleranceOf(volume).tolerates).toEqual({ bricks, servers: whole })
})

test('a volume is critical only when files are unavailable', () => {
  const summary = (volume: Volume, options: Parameters<typeof inventory>[1]) => {
    const { state, problems } = inventory(volume, options).health
    return [state, ...problems.map(({ code }) => code)].join(' ')
  }
  const replicated = volumeOn('abcabc', { replica: 3 })
  expect(summary(replicated, {})).toBe('ok')
  expect(summary(replicated, { down: [0, 3] })).toBe('warning BRICK_DOWN BRICK_DOWN')
  expect(summary(replicated, { down: [0, 1] })).toBe(
    'critical SET_UNAVAILABLE BRICK_DOWN BRICK_DOWN',
  )
  expect(summary(replicated, { splitBrains: 1 })).toBe('critical SPLIT_BRAIN HEAL_PENDING')
  expect(summary(volumeOn('ab'), { down: [1] })).toBe('critical BRICK_DOWN')
})

test('a brick that server quorum has stopped has no restart action', () => {
  const problems = (volume: Volume) =>
    inventory(volume, { down: [0, 1], serverQuorumLost: true }).health.problems
  const volume = volumeOn('abc', { replica: 3 })
  expect(problems(volume).map(({ action }) => action?.label)).toEqual(
    Array(3).fill('Restart brick'),
  )
  const stopped = problems({ ...volume, options: new Map([[QUORUM_TYPE, 'server']]) })
  expect(stopped.map(({ action }) => action)).toEqual([undefined, undefined, undefined])
  expect(stopped[1]?.reason).toContain('lost server quorum')
})

test('an entry that several bricks of a set list counts once', () => {
  const { pendingHeals, health } = inventory(volumeOn('abcabc', { replica: 3 }), { splitBrains: 4 })
  expect(pendingHeals).toBe(8)
  expect(health.problems.at(-1)?.reason).toBe('Volume v has 8 entries to heal.')
})

test('a recovery is not the remedy for lost quorum', () => {
  expect(poolProblem('etcd has no quorum: bring servers back')).toMatchObject({
    code: 'POOL_QUORUM_LOST',
    reason: expect.stringContaining('only for servers that are permanently lost'),
    remedy: 'gluster pool status',
  })
})

test('a brick keeps its id in a renamed volume, and its replacement gets another', () => {
  const volume = volumeOn('ab', { replica: 2 })
  const bricks = volume.bricks.map((brick, n) => ({
    ...brick,
    path: n === 0 ? brick.path : '/new',
  }))
  const [before, after] = [volume, { ...volume, name: 'w', bricks }].map(each =>
    inventory(each).sets[0]!.bricks.map(({ id }) => id),
  )
  expect(after!.map((id, n) => id === before![n])).toEqual([true, false])
})

test('a path in a remedy is one word for the shell', () => {
  const path = `host:/a b/$(echo x)'"\`;*`
  expect(execFileSync('sh', ['-c', `printf %s ${quoted(path)}`]).toString()).toBe(path)
})

test('health names a refused server and what to upgrade, also among servers that are down', () => {
  const refusal = releaseRefusal('old', 6)
  const [old, down] = [
    { id: 'o', hostname: 'old', bricks: [], refusal },
    { id: 'd', hostname: 'd', bricks: [] },
  ]
  expect(serverDown(old).reason).toMatch(/^Server old is refused.* Upgrade it to 0\.5\.0/)
  expect(serversDown([old, down]).reason).toContain(refusal)
})

test('a rejected volfile is one problem of its volume for each server', () => {
  const rejectedVolfiles = ['v', 'v', 'w'].map(volume => ({
    title: 'brick',
    volume,
    reason: 'bad',
  }))
  expect(inventory(volumeOn('aa'), { rejectedVolfiles }).health).toMatchObject({
    state: 'critical',
    problems: [{ code: 'VOLFILE_REJECTED', remedy: 'gluster volume reset v OPTION force' }],
  })
})

test('servers that differ in secure-access are named', () => {
  const reasons = (...settings: (boolean | undefined)[]) => {
    const base = { version: '0', faults: [], filesystems: [], directories: {}, bricks: {} }
    const outdated = { glusterd: false, others: [] }
    const state = { local: false, connected: true, maintenance: false, current: true }
    const survey = new Map(
      settings.map((secureAccess, n) => {
        const id = `s${n}`
        return [id, { id, hostname: id, ...state, report: { ...base, outdated, secureAccess } }]
      }),
    )
    const { pool } = buildSnapshot(emptyDefinition(100_000), survey, { quorum: true, problems: [] })
    return pool.health.problems.map(({ reason }) => reason)
  }
  expect(reasons(true, true, undefined)).toEqual([])
  expect(reasons(true, false, true)).toEqual([expect.stringContaining('on s0, s2, but not on s1.')])
})

test('servers that are down lead the list, however many consequences they have', () => {
  const { health, counts } = snapshotOf(volumeOn('abc'.repeat(30), { replica: 3 }), {
    unreachable: 'bc',
    poolProblems: ['etcd has no quorum', 'a recovery has dropped changes'],
  }).pool
  expect(health.problems).toHaveLength(POOL_PROBLEMS_MAX)
  expect(health.problems.slice(0, 5)).toMatchObject([
    {
      code: 'SERVERS_DOWN',
      severity: 'critical',
      reason: expect.stringContaining('Servers b and c do not reply'),
      unavailable: [{ volume: 'v', all: true }],
    },
    { code: 'SERVER_DOWN', serverId: 'b' },
    { code: 'SERVER_DOWN', serverId: 'c' },
    { code: 'POOL_QUORUM_LOST' },
    { code: 'SET_UNAVAILABLE', reason: expect.stringContaining('on Set 1 of volume v') },
  ])
  const causes = groupByCause(health.problems).map(({ cause }) => cause.code)
  expect(causes).toEqual(['SERVERS_DOWN', 'POOL_NEEDS_ATTENTION'])
  expect(counts.causes).toBe(2)
})

test('a server is critical for the pool only if files are unavailable without it', () => {
  const first = (volume: Volume) => snapshotOf(volume, { unreachable: 'b' }).pool.health.problems[0]
  expect(first(volumeOn('abc', { replica: 3 }))).toMatchObject({ severity: 'warning' })
  expect(first(volumeOn('abc'))).toMatchObject({
    code: 'SERVER_DOWN',
    severity: 'critical',
    unavailable: [{ volume: 'v', all: false }],
  })
  expect(first(volumeOn('ab', { stripe: 2 }))?.unavailable).toEqual([{ volume: 'v', all: true }])
})

test('unavailable files are blamed on the cause that has taken the most bricks down', () => {
  const { pool } = snapshotOf(volumeOn('abc', { replica: 3 }), { down: [0], unreachable: 'bc' })
  const blamed = pool.health.problems.filter(({ unavailable }) => unavailable !== undefined)
  expect(blamed.map(({ code }) => code)).toEqual(['SERVERS_DOWN', 'SET_UNAVAILABLE'])
})

test('a heal is not offered while every set with entries has a brick down', () => {
  const pending = (down: number[]) =>
    inventory(volumeOn('abcabc', { replica: 3 }), { down, pendingHeals: 1 }).health.problems.at(-1)
  expect(pending([0])?.action?.label).toBe('Heal now')
  expect(pending([0, 3])).toMatchObject({ code: 'HEAL_PENDING', cause: { code: 'BRICK_DOWN' } })
  expect(pending([0, 3])?.action).toBeUndefined()
})

test('a heal that waits for space is a consequence of the full brick', () => {
  const causes = usedBytes =>
    groupByCause(
      snapshotOf(volumeOn('abc', { replica: 3 }), { usedBytes, pendingHeals: 1 }).problems,
    ).map(({ cause }) => cause.code)
  expect(causes(95)).toEqual(['BRICK_FILLING', 'HEAL_PENDING'])
  expect(causes(99)).toEqual(['BRICK_FULL'])
})

test('the bricks of a stopped volume are counted apart', () => {
  const { pool, servers } = snapshotOf({ ...volumeOn('aab'), status: 'stopped' })
  expect(pool.counts).toMatchObject({ bricks: 3, bricksOnline: 0, bricksStopped: 3 })
  expect(servers.map(({ bricksStopped }) => bricksStopped)).toEqual([2, 1])
})

test("the history of the pool's space has a gap until every server has reported", () => {
  const whole = snapshotOf(volumeOn('ab'), { unreachable: 'b' })
  expect(capacitiesOf(whole).get('pool')).toEqual([20, 200])
  const survey = new Map(whole.survey).set('b', { ...whole.survey.get('b')!, report: undefined })
  const partial = buildSnapshot(whole.definition, survey, { quorum: true, problems: [] })
  expect(capacitiesOf(partial).has('pool')).toBe(false)
})

test('a full set is one problem, which explains a failed snapshot and advises what helps', () => {
  const reason = 'The scheduled snapshot of v failed: not enough space on /b0'
  const missed = {
    code: 'SNAPSHOT_MISSED',
    severity: 'warning',
    reason,
    remedy: '',
    volume: 'v',
  } as const
  const causes = (usedBytes: number, hold?: SnapshotHold) => {
    const given = { usedBytes, hold, problems: [missed] }
    return groupByCause(snapshotOf(volumeOn('abc', { replica: 3 }), given).problems)
  }
  const deletion = { first: 's2', last: 's3', count: 2, bytes: 60 }
  expect(causes(99, { count: 3, heldBytes: 61, deletion })).toMatchObject([
    {
      severity: 'critical',
      cause: {
        code: 'BRICK_FULL',
        reason:
          'The file system of brick a:/b0 of volume v is 99% full. 2 more bricks of its set are filling too. ' +
          'It holds 3 snapshots, which take 61 B. Deleting 2 of them frees 60 B.',
        remedy: 'gluster snapshot delete s2 through s3',
      },
      consequences: [missed],
    },
  ])
  const [useless] = causes(85, { count: 3, heldBytes: 1 })
  expect(useless?.cause).toMatchObject({
    code: 'SNAPSHOT_SPACE',
    remedy: expect.stringContaining('add-brick'),
  })
  expect(causes(85).map(({ cause }) => cause.code)).toEqual(['SNAPSHOT_MISSED'])
})

test('the remedy of a lost server replaces its bricks, and then detaches it', () => {
  const [problem] = snapshotOf(volumeOn('abc', { replica: 3 }), { unreachable: 'c' }).problems
  expect(problem?.alternatives?.map(({ remedy }) => remedy)).toEqual([
    'gluster volume replace-brick v c:/b2 NEW-BRICK commit force',
  ])
  expect(serverDown({ id: 'c', hostname: 'c', bricks: [] }).remedy).toBe(
    'gluster peer detach c force',
  )
})

test('entries in split-brain are one problem, although they also wait for a heal', () => {
  const causes = (pendingHeals: number) =>
    snapshotOf(volumeOn('ab', { replica: 2 }), { splitBrains: 1, pendingHeals }).pool.counts.causes
  expect([causes(0), causes(1)]).toEqual([1, 2])
})

test('a file system that two volumes fill is one problem', () => {
  const volume = volumeOn('abc', { replica: 3 })
  const { definition, survey } = snapshotOf(volume, { usedBytes: 99 })
  const other = { ...volume, id: 'other', name: 'w', bricks: volume.bricks.toReversed() }
  const status = { quorum: true, problems: [] }
  const { problems } = buildSnapshot(withVolume(definition, other), survey, status)
  expect(groupByCause(problems)).toMatchObject([
    {
      cause: {
        volume: 'v',
        alternatives: [{ remedy: expect.stringContaining('add-brick w') }],
      },
      consequences: [{ volume: 'w' }],
    },
  ])
})

test("a volume's alert does not end while the bricks that could report it are down", () => {
  const unknown = (code: string, unreachable: string) =>
    isUnknown(snapshotOf(volumeOn('abc', { replica: 3 }), { unreachable }), {
      volume: 'v',
      message: { code },
    } as unknown as PoolEvent)
  expect(['', 'a'].map(down => unknown('SPLIT_BRAIN', down))).toEqual([false, true])
  expect(['a', 'ab'].map(down => unknown('QUOTA_FULL', down))).toEqual([false, true])
})
