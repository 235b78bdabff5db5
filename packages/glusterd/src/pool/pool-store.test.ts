// Commits and the keeper of three servers, on a simulated clock and an etcd in memory.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Env, silentLog, systemRandom } from '@ashlar/core'
import { MemoryEtcd, Timeline } from '@ashlar/testkit'
import { describe, expect, onTestFinished, test } from 'vitest'
import type * as z from 'zod'
import { newVolume } from '../features/volumes/shape.ts'
import {
  type Definition,
  emptyDefinition,
  PeerState,
  withFormat,
  withOperation,
  withVolume,
  withPeer,
} from '../model/definition/definition.ts'
import type { Epoch } from '../model/definition/epoch.ts'
import { FORMAT_MAX, FORMAT_MIN } from '../model/definition/format.ts'
import type { Brick } from '../model/volume/volume.ts'
import { LocalState } from '../store/local-state.ts'
import { type EtcdClient, EtcdError } from './etcd/client.ts'
import { Ledger } from './etcd/ledger.ts'
import { Keeper } from './keeper.ts'
import { PoolStore } from './pool-store.ts'
import { JOIN_MS_MAX } from './probe.ts'

const EPOCH: Epoch = {
  number: 1,
  id: 'e1',
  ancestors: [],
  etcd: { kind: 'external', endpoints: ['memory'] },
}

async function simulatedPool(format = FORMAT_MIN) {
  const directory = mkdtempSync(join(tmpdir(), 'ashlar-pool-store-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const timeline = new Timeline()
  const env = { clock: timeline.clock(() => true), random: systemRandom(), log: silentLog } as Env
  const etcd = new MemoryEtcd()
  const client = {
    call: async (path: string, body: unknown, reply: z.ZodType) => {
      try {
        return reply.parse(etcd.call(path, body))
      } catch (error) {
        throw new EtcdError((error as Error).message)
      }
    },
    close: () => undefined,
  } as unknown as EtcdClient
  const ledger = new Ledger(client, EPOCH.id)
  // The first server has the lowest UUID, and is the keeper while it is up.
  const states = [1, 2, 3]
    .map(n => new LocalState(join(directory, String(n)), env))
    .sort((a, b) => (a.serverId < b.serverId ? -1 : 1))
  const views = states.map(({ serverId: uuid }, n) => ({
    peer: { uuid, hostnames: [`server${n + 1}`], state: PeerState.MEMBER, joined: 0 },
    format: FORMAT_MAX,
    downSince: Infinity,
    get connected() {
      return this.downSince === Infinity
    },
    get responsive() {
      return this.connected
    },
    get downMs() {
      return Math.max(0, timeline.now - this.downSince)
    },
  }))
  const definition = views.reduce((each, { peer }) => withPeer(each, peer), {
    ...emptyDefinition(100_000),
    format,
  })
  await ledger.seed(definition)
  const servers = states.map((state, n) => {
    state.commit({ definition, epoch: EPOCH })
    const all = () => views.filter(view => view !== views[n])
    const get = (uuid: string) => all().find(({ peer }) => peer.uuid === uuid)
    const links = {
      all,
      members: all,
      get,
      check: async () => undefined,
      settled: async () => undefined,
    } as never
    const connect = async () => ({ client, ledger, cluster: undefined })
    const store = new PoolStore({ env, settings: {} as never, state, links, connect })
    const pool = { env, state, store, links, etcd: { keepRunning: async () => undefined } }
    const keeper = new Keeper(
      pool as never,
      { admission: { confirm: async () => undefined } } as never,
    )
    return { state, store, keeper, view: views[n]!, id: state.serverId }
  })
  async function finish<T>(work: Promise<T>): Promise<T> {
    let done = false
    work.finally(() => (done = true)).catch(() => undefined)
    expect(await timeline.run(timeline.now + 60_000, () => done)).toBe(true)
    return work
  }
  const pass = (ms: number) => timeline.run(timeline.now + ms)
  const [one, two, three] = servers as [
    (typeof servers)[0],
    (typeof servers)[0],
    (typeof servers)[0],
  ]
  return { env, etcd, timeline, one, two, three, finish, pass }
}

const count = (definition: Definition) => ({
  ...definition,
  optionsVersion: definition.optionsVersion + 1,
})

function volumeOn(env: Env, peer: string) {
  const place = {
    hostname: 'server1',
    path: '/b',
    realPath: '/b',
    peer,
    mountDirectory: '',
    fsid: '0',
  }
  const brick: Brick = {
    ...place,
    id: 'v-client-0',
    port: 0,
    rdmaPort: 0,
    decommissioned: false,
    extra: [],
  }
  return newVolume({ name: 'v', bricks: [] }, [brick], env)
}

describe('commits', () => {
  test('concurrent changes of all servers take effect once each', async () => {
    const { one, two, three, finish } = await simulatedPool()
    const changes = [one, two, three].flatMap(({ store }) =>
      [1, 2, 3].map(() => store.update(count)),
    )
    const generations = (await finish(Promise.all(changes))).map(each => each.generation)
    expect(generations.sort((a, b) => a - b)).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9])
    expect(await finish(two.store.refresh())).toMatchObject({ optionsVersion: 9 })
  })

  test('a commit whose reply is lost is not applied twice', async () => {
    const { etcd, one, finish } = await simulatedPool()
    etcd.repliesToLose = 2
    expect(await finish(one.store.update(count))).toMatchObject({
      generation: 1,
      optionsVersion: 1,
    })
  })

  test('without quorum a change fails in time and changes nothing', async () => {
    const { etcd, timeline, one, finish } = await simulatedPool()
    etcd.hasQuorum = false
    await expect(finish(one.store.update(count))).rejects.toMatchObject({ code: 'QUORUM_LOST' })
    expect(timeline.now).toBeLessThan(6_000)
    etcd.hasQuorum = true
    expect(await finish(one.store.refresh())).toMatchObject({ generation: 0 })
  })

  test('a volume above the size limit cannot grow, but can shrink', async () => {
    const { env, one, finish } = await simulatedPool()
    const volume = volumeOn(env, one.id)
    const noted = (bytes: number) => (definition: Definition) =>
      withVolume(definition, { ...volume, options: new Map([['user.note', 'x'.repeat(bytes)]]) })
    await expect(finish(one.store.update(noted(1_100_000)))).rejects.toThrow(
      /volume v would have \d+ bytes; the limit is 1048576/,
    )
    one.state.commit({ definition: noted(1_200_000)(emptyDefinition(100_000)), epoch: undefined })
    await expect(finish(one.store.update(noted(1_300_000)))).rejects.toThrow('the limit is')
    await finish(one.store.update(noted(1_100_000)))
  })

  test('a new format is refused, by name, until every server reads it', async () => {
    const { one, two, three, finish } = await simulatedPool()
    const raise = () => finish(one.store.update(each => withFormat(each, FORMAT_MAX + 1)))
    two.view.format = FORMAT_MAX + 1
    await expect(raise()).rejects.toThrow('server3 runs an earlier release. Upgrade it first.')
    three.view.downSince = 0
    await expect(raise()).rejects.toThrow('server3 is down.')
    three.view.format = FORMAT_MAX + 1
    expect(await raise()).toMatchObject({ format: FORMAT_MAX + 1 })
  })

  test.each([1, 6])(
    'the first commit raises format %i in etcd, although a server is down',
    async format => {
      const { one, two, three, finish } = await simulatedPool(format)
      Object.assign(three.view, { format, downSince: 0 })
      await finish(one.store.update(count))
      expect(await finish(two.store.refresh())).toMatchObject({ format: FORMAT_MIN })
    },
  )
})

describe('a restore from a backup', () => {
  test('of etcd: the changes that it has lost are written back', async () => {
    const { etcd, one, two, finish } = await simulatedPool()
    await finish(one.store.update(count))
    const restore = etcd.backup()
    for (const { store } of [one, two]) await finish(store.update(count))
    restore()
    expect(await finish(two.store.update(count))).toMatchObject({ optionsVersion: 4 })
    expect(await finish(one.store.refresh())).toMatchObject({ optionsVersion: 4 })
  })

  test.each([1, 2, 3])(
    'that is followed by %i changes is a fork of the two lost ones',
    async changes => {
      const { etcd, one, two, finish } = await simulatedPool()
      await finish(one.store.update(count))
      const restore = etcd.backup()
      for (const _ of [1, 2]) await finish(two.store.update(count))
      const kept = two.state.definition
      restore()
      for (let n = 0; n < changes; n++) await finish(one.store.update(count))
      await expect(finish(two.store.update(count))).rejects.toThrow('have different definitions')
      expect(two.state.definition).toBe(kept)
    },
  )
})

describe('the keeper', () => {
  function operationOf(env: Env, owner: string) {
    const pending = volumeOn(env, owner)
    return (definition: Definition) =>
      withOperation(definition, { id: 'op', owner, phase: 'claiming', pending, pauseHeal: false })
  }

  test("undoes a dead server's operation after 10 s, and no earlier", async () => {
    const { env, timeline, one, two, finish, pass } = await simulatedPool()
    await finish(two.store.update(operationOf(env, two.id)))
    one.keeper.wake()
    await pass(60_000)
    two.view.downSince = timeline.now
    await pass(9_000)
    expect(one.state.definition.operations.size).toBe(1)
    await pass(4_000)
    expect(one.state.definition.operations.size).toBe(0)
  })

  test('undoes its own operation as soon as no command runs it', async () => {
    const { env, three, finish, pass } = await simulatedPool()
    three.keeper.activeOperations.add('op')
    await finish(three.store.update(operationOf(env, three.id)))
    three.keeper.wake()
    await pass(60_000)
    expect(three.state.definition.operations.size).toBe(1)
    three.keeper.activeOperations.clear()
    await pass(3_000)
    expect(three.state.definition.operations.size).toBe(0)
  })

  test('is the next server when the first is down, and expires an interrupted probe', async () => {
    const { timeline, one, two, finish, pass } = await simulatedPool()
    const joining = {
      uuid: 'f'.repeat(36),
      hostnames: ['server4'],
      state: PeerState.JOINING,
      joined: 1,
    }
    await finish(one.store.update(definition => withPeer(definition, joining)))
    two.keeper.wake()
    await pass(2 * JOIN_MS_MAX)
    expect(two.state.definition.peers.has(joining.uuid)).toBe(true)
    one.view.downSince = timeline.now
    await pass(JOIN_MS_MAX + 5_000)
    expect(two.state.definition.peers.has(joining.uuid)).toBe(false)
  })

  test('completes a detach, and remembers the key of the server', async () => {
    const { one, three, finish, pass } = await simulatedPool()
    const leaving = { ...three.view.peer, state: PeerState.LEAVING, fingerprint: 'key3' }
    await finish(one.store.update(definition => withPeer(definition, leaving)))
    one.keeper.wake()
    await pass(3_000)
    expect(one.state.definition).toMatchObject({ detached: ['key3'], peers: { size: 2 } })
  })
})
