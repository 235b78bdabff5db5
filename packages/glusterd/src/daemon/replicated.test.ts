/**
 * Replicated volumes in glusterd: its self-heal daemon through all changes of volumes, and bricks
 * that come, go and are replaced. Processes are entries in a table.
 */

import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { ManagementError } from '@ashlar/contract'
import { Errno, failure, ROOT_GFID, silentLog, systemClock, systemRandom } from '@ashlar/core'
import { PretendedBrick, PretendedHealer } from '@ashlar/testkit'
import { tcpNetwork } from '@ashlar/transport'
import type { BrickHealInfo, Healer, HealEntry } from '@ashlar/xlators'
import { afterEach, describe, expect, it, vi } from 'vitest'
import type { Launcher, ProcessSpec } from '../system/launcher.ts'
import { Glusterd } from './daemon.ts'
import type { HealProgram, HealRequest } from '../services/heal-program.ts'
import { BrickService } from '../services/bricks/service.ts'
import { Prober } from '../services/prober.ts'
import { Supervisor } from '../services/supervisor.ts'
import { resolveSettings, type Settings } from '../system/settings.ts'

const env = {
  clock: systemClock,
  random: systemRandom(),
  network: tcpNetwork(),
  log: silentLog,
}

const HEALER_PID = 5000
/** No real process has such a pid. */
const BRICK_PID_MIN = 5_000_000
/** The daemon is looked after every second. */
const WATCH_MS_MAX = 10_000

/** Bricks sign in as soon as they are launched; the self-heal daemon answers on its socket. */
class Processes implements Launcher {
  readonly bricks = new Map<string, number>()
  /** By path. */
  readonly controls = new Map<string, PretendedBrick>()
  readonly launched: ProcessSpec[] = []
  healer: PretendedHealer | undefined
  /** What the daemon has. */
  healers: readonly Healer[] = []
  #healerWords: readonly string[] = []
  signIn: (spec: ProcessSpec) => void = () => {}

  async launch(spec: ProcessSpec): Promise<void> {
    this.launched.push(spec)
    if (spec.program === 'client') {
      this.#healerWords = spec.words
      this.healer = new PretendedHealer(spec, () => this.healers)
      return this.healer.listen()
    }
    const pid = BRICK_PID_MIN + this.launched.length
    await this.controls.get(spec.sign)?.close()
    const control = new PretendedBrick()
    await control.listen(spec.socket)
    this.controls.set(spec.sign, control)
    this.bricks.set(spec.sign, pid)
    this.signIn(spec)
  }

  running(spec: ProcessSpec): number | undefined {
    if (spec.program === 'brick') return this.bricks.get(spec.sign)
    return this.healer?.has(spec.pidFile) === true ? HEALER_PID : undefined
  }

  commandLine(pid: number): readonly string[] | undefined {
    return pid === HEALER_PID && this.healer !== undefined ? this.#healerWords : undefined
  }

  signal(pid: number): boolean {
    if (pid === HEALER_PID) void this.loseHealer()
    for (const [path, each] of this.bricks) if (each === pid) this.bricks.delete(path)
    return true
  }

  async loseHealer(): Promise<void> {
    const { healer } = this
    this.healer = undefined
    await healer?.close()
  }

  get daemons(): number {
    return this.launched.filter(spec => spec.program === 'client').length
  }
}

/** Notes what it was asked; fails when it shall. */
class Questions implements HealProgram {
  readonly asked: HealRequest[] = []
  failing = false
  during: () => unknown = () => {}
  answer: unknown = {}
  duringCheck: () => unknown = () => {}

  async run(_volume: string, question: HealRequest): Promise<unknown> {
    if (question.kind === 'sole-sources') {
      await this.duringCheck()
      return { count: 0, isComplete: true, unreachable: [] }
    }
    this.asked.push(question)
    await this.during()
    return this.failing
      ? Promise.reject(new Error('no brick is there'))
      : Promise.resolve(this.answer)
  }
}

class House {
  readonly scratch = mkdtempSync(join(tmpdir(), 'ashlar-replicated-'))
  readonly processes = new Processes()
  readonly questions = new Questions()
  daemon!: Glusterd

  get settings(): Settings {
    return resolveSettings(
      {
        workDirectory: join(this.scratch, 'lib'),
        runDirectory: join(this.scratch, 'run'),
        logDirectory: join(this.scratch, 'log'),
        port: 0,
        bindAddress: '127.0.0.1',
        apiSocket: join(this.scratch, 'api.sock'),
        hostnames: ['server1'],
        rootPath: '/proc',
      },
      {},
      '/nonexistent/glusterfsd',
    )
  }

  async start(): Promise<void> {
    this.daemon = await Glusterd.start({
      settings: this.settings,
      env,
      launcher: this.processes,
      healProgram: this.questions,
    })
    const { portmap } = this.daemon
    this.processes.signIn = spec => {
      const port = Number(spec.words[spec.words.indexOf('--brick-port') + 1])
      portmap.signIn(spec.sign, port, 1, undefined)
    }
    await this.daemon.adopted
  }

  place(name: string): { host: string; path: string } {
    return { host: 'server1', path: join(this.scratch, name) }
  }

  async volume(name: string, bricks: readonly string[], replica?: number): Promise<void> {
    const { daemon } = this
    const places = bricks.map(brick => this.place(brick))
    const shape = replica === undefined ? {} : { replica }
    await daemon.call('createVolume', { body: { name, bricks: places, force: true, ...shape } })
    await daemon.call('startVolume', { name, body: {} })
  }

  /** The daemon's rows in `volume status`. */
  async rows(name: string): Promise<boolean[]> {
    const { daemons } = await this.daemon.call('getVolumeStatus', { name })
    return daemons.map(daemon => daemon.online)
  }

  /** Names of bricks and the identities that they have in volfiles. */
  async bricks(name: string): Promise<string[]> {
    const { text } = await this.daemon.call('getVolfile', { '*': name })
    const nodes = [...text.matchAll(/^volume (\S+-client-\d+)\n[^]*?remote-subvolume (\S+)/gm)]
    return nodes.map(
      ([, id, path]) => `${id?.replace(/.*-client-/, '')} ${path?.slice(this.scratch.length + 1)}`,
    )
  }
}

let house: House
afterEach(async () => {
  await house.daemon.stop()
  await house.processes.loseHealer()
  for (const control of house.processes.controls.values()) await control.close()
  rmSync(house.scratch, { recursive: true, force: true })
})

async function houseAt(): Promise<Glusterd> {
  house = new House()
  await house.start()
  return house.daemon
}

describe('the self-heal daemon', () => {
  it('connects to the local bricks that run before glusterd exits', async () => {
    const daemon = await houseAt()
    await house.volume('one', ['a1', 'a2'], 2)
    house.processes.bricks.delete(house.place('a1').path)
    const bricks = [{ up: false }, { up: false }]
    let queries = 0
    const statistics = () => ((bricks[1].up = ++queries >= 3), [])
    house.processes.healers = [{ name: 'one-replicate-0', bricks, statistics } as unknown as Healer]
    await daemon.settle()
    expect(queries).toBe(3)
  })

  it('runs as long as a started volume needs it, once for all of them', async () => {
    const daemon = await houseAt()
    const { processes } = house
    await house.volume('dist', ['d1', 'd2'])
    expect(processes.daemons).toBe(0)
    expect(await house.rows('dist')).toEqual([])

    await house.volume('one', ['a1', 'a2', 'a3'], 3)
    const [spec] = processes.launched.filter(each => each.program === 'client')
    const { runDirectory, logDirectory } = house.settings
    expect(spec?.words.join(' ')).toMatch(
      new RegExp(
        `^-s 127.0.0.1 --volfile-server-port 0 --volfile-id shd/one -p ${runDirectory}/shd/one/` +
          `one-shd.pid -l ${logDirectory}/glustershd.log -S ${runDirectory}/[0-9a-f]+.socket ` +
          '--xlator-option \\*replicate\\*.node-uuid=[0-9a-f-]{36} ' +
          '--xlator-option \\*disperse\\*.node-uuid=[0-9a-f-]{36} --process-name glustershd ' +
          '--client-pid=-6$',
      ),
    )
    await house.volume('two', ['b1', 'b2'], 2)
    expect(processes.daemons).toBe(1)
    expect(processes.healer?.volumes).toEqual(['one', 'two'])
    expect(await house.rows('two')).toEqual([true])

    await daemon.call('setVolumeOptions', {
      name: 'one',
      body: { options: [{ key: 'cluster.self-heal-daemon', value: 'off' }] },
    })
    expect(processes.healer?.volumes).toEqual(['two'])
    expect(await house.rows('one')).toEqual([])
    await expect(
      daemon.call('getVolumeStatus', { name: 'one', query: { daemon: 'selfHeal' } }),
    ).rejects.toMatchObject({
      message: 'Self-heal Daemon is disabled for volume one',
    })
    await daemon.call('stopVolume', { name: 'two', body: {} })
    expect(processes.healer).toBeUndefined()
    await daemon.call('resetVolumeOption', { name: 'one', key: 'cluster.self-heal-daemon' })
    expect(processes.healer?.volumes).toEqual(['one'])
  })

  it('reports its status, and none when it is not running', async () => {
    await houseAt()
    const { daemon } = house
    await house.volume('one', ['a1', 'a2', 'a3'], 3)
    const { bricks, daemons } = await daemon.call('getVolumeStatus', {
      name: 'one',
      query: {
        daemon: 'selfHeal',
        detail: 'memory',
      },
    })
    expect(bricks).toEqual([])
    expect(daemons[0]?.memory?.node?.rss).toBeGreaterThan(0)
    const calls = await daemon.call('getVolumeStatus', {
      name: 'one',
      query: { daemon: 'selfHeal', detail: 'calls' },
    })
    expect(calls.daemons[0]?.calls).toEqual({ count: 0, listed: [] })
    // These bricks are online, and have no socket to answer on.
    const silent = await daemon.call('getVolumeStatus', {
      name: 'one',
      query: { detail: 'inodes' },
    })
    expect(silent.bricks.map(({ online, inodes }) => [online, inodes])).toEqual(
      Array.from({ length: 3 }, () => [true, undefined]),
    )
    expect(silent.daemons[0]?.inodes).toBeUndefined()

    await house.processes.loseHealer()
    await expect(
      daemon.call('getVolumeStatus', {
        name: 'one',
        query: { daemon: 'selfHeal', detail: 'inodes' },
      }),
    ).rejects.toMatchObject({
      code: 'HEAL_UNAVAILABLE',
      message: 'Unable to obtain volume status information.',
    })
  })

  it('is started again when it dies, and found again by the next glusterd', async () => {
    await houseAt()
    const { processes } = house
    await house.volume('one', ['a1', 'a2', 'a3'], 3)
    await processes.loseHealer()
    expect(await house.rows('one')).toEqual([false])
    await expect.poll(() => processes.daemons, { timeout: WATCH_MS_MAX }).toBe(2)
    expect(await house.rows('one')).toEqual([true])

    await house.daemon.stop()
    await house.start()
    expect(processes.daemons).toBe(2)
    expect(await house.rows('one')).toEqual([true])
    await house.daemon.stop()
    await processes.loseHealer()
    await house.start()
    expect(processes.daemons).toBe(3)
  })

  it('is queried only for volumes that it serves', async () => {
    const daemon = await houseAt()
    await house.volume('dist', ['d1'])
    await house.volume('one', ['a1', 'a2', 'a3'], 3)
    await daemon.call('startHeal', { name: 'one', body: { scope: 'index' } })
    await expect(
      daemon.call('startHeal', { name: 'dist', body: { scope: 'full' } }),
    ).rejects.toMatchObject({
      code: 'HEAL_UNAVAILABLE',
      message: 'Self-heal-daemon is disabled. Heal will not be triggered on volume dist',
    })
    await daemon.call('setHealSettings', { name: 'one', body: { enabled: false } })
    await expect(
      daemon.call('startHeal', { name: 'one', body: { scope: 'index' } }),
    ).rejects.toMatchObject({
      message: 'Self-heal-daemon is disabled. Heal will not be triggered on volume one',
    })
    await daemon.call('setHealSettings', { name: 'one', body: { enabled: true } })
    await house.processes.loseHealer()
    await expect(
      daemon.call('startHeal', { name: 'one', body: { scope: 'index' } }),
    ).rejects.toMatchObject({
      message: 'Self-heal daemon is not running. Check self-heal daemon log file.',
    })
  })
})

describe('self-heal options', () => {
  // They were refused.
  it('can be changed while the volume is stopped', async () => {
    const daemon = await houseAt()
    await house.volume('one', ['a1', 'a2'], 2)
    await daemon.call('stopVolume', { name: 'one', body: {} })
    await daemon.call('setHealSettings', { name: 'one', body: { enabled: false } })
    await daemon.call('setHealSettings', { name: 'one', body: { granular: false } })
    await expect(
      daemon.call('setHealSettings', { name: 'one', body: { granular: true } }),
    ).rejects.toThrow('one: Not able to fetch volfile from glusterd')
    const { options } = await daemon.call('getVolume', { name: 'one' })
    expect(options.filter(({ key }) => key.startsWith('cluster.'))).toEqual([
      { key: 'cluster.self-heal-daemon', value: 'disable' },
      { key: 'cluster.granular-entry-heal', value: 'disable' },
    ])
  })

  it('do not apply to volumes without replicas', async () => {
    const daemon = await houseAt()
    await house.volume('dist', ['d1'])
    for (const settings of [{ enabled: true }, { enabled: false }, { granular: false }]) {
      await expect(
        daemon.call('setHealSettings', { name: 'dist', body: settings }),
      ).rejects.toThrow('operation failed')
    }
    const noCopies =
      'This command is supported for only volumes of replicate type. ' +
      'Volume dist is not of type replicate'
    await expect(
      daemon.call('setHealSettings', { name: 'dist', body: { granular: true } }),
    ).rejects.toThrow(noCopies)
    await expect(
      daemon.call('getHealInfo', { name: 'dist', query: { only: 'split-brain' } }),
    ).rejects.toThrow(noCopies)
    const request = { policy: 'latest-mtime', file: '/f' } as const
    await expect(daemon.call('resolveSplitBrain', { name: 'dist', body: request })).rejects.toThrow(
      noCopies,
    )
  })
})

describe('a split-brain', () => {
  // `d4` was taken for `/d4`, and was healed.
  it.each([
    { policy: 'bigger-file', file: 'd4' },
    { policy: 'latest-mtime', file: './d4' },
    { policy: 'source-brick', brick: 'server1:/b', file: 'd4' },
  ] as const)('of a file without a slash is not touched: $policy', async request => {
    const daemon = await houseAt()
    await house.volume('one', ['a1', 'a2'], 2)
    await expect(daemon.call('resolveSplitBrain', { name: 'one', body: request })).rejects.toThrow(
      "<FILE> must be absolute path w.r.t. the volume, starting with '/'",
    )
    expect(house.questions.asked).toEqual([])
  })
})

describe('heal info', () => {
  const entry: HealEntry = {
    gfid: ROOT_GFID,
    path: '/',
    state: 'pending',
    reason: 'the last heal: no space left',
    age: 7,
  }

  /** Of one set of two bricks; the second has `second`. */
  function healer(second: BrickHealInfo['entries'], count = 1, dropped = false): Healer {
    return {
      name: 'one-replicate-0',
      bricks: [{ dropped: false }, { dropped }],
      counts: () => Promise.resolve([0, dropped ? undefined : count]),
      info: ({ paths = true } = {}) =>
        Promise.resolve([
          { brick: 'one-client-0', entries: [] },
          {
            brick: 'one-client-1',
            entries: 'errno' in second || paths ? second : [{ ...entry, path: undefined }],
          },
        ]),
    } as unknown as Healer
  }

  async function asked(): Promise<Glusterd> {
    const daemon = await houseAt()
    await house.volume('one', ['a1', 'a2'], 2)
    const [one, two] = ['a1', 'a2'].map(name => ({ ...house.place(name), connected: true }))
    house.questions.answer = {
      bricks: [one, two].map(brick => ({ ...brick, status: 'Connected', entries: [] })),
    }
    return daemon
  }

  it('comes from the daemon, which knows the results of its heals', async () => {
    const daemon = await asked()
    house.processes.healers = [healer([entry])]
    const { bricks } = await daemon.call('getHealInfo', { name: 'one' })
    expect(bricks).toMatchObject([
      { ...house.place('a1'), connected: true, entries: [] },
      {
        ...house.place('a2'),
        status: 'Connected',
        entries: [{ ...entry, gfid: '00000000-0000-0000-0000-000000000001' }],
      },
    ])
    expect(bricks[0]?.peer).not.toBe('')
    const split = await daemon.call('getHealInfo', { name: 'one', query: { only: 'split-brain' } })
    expect(split.bricks.map(({ entries }) => entries)).toEqual([[], []])
    const counted = await daemon.call('getHealInfo', { name: 'one', query: { paths: 'no' } })
    expect(counted.bricks[1]?.entries).toMatchObject([{ path: null }])
    expect(house.questions.asked).toEqual([])
  })

  it('names bricks by host and path', async () => {
    const daemon = await asked()
    const reason = 'one-client-1, one-client-9 missed changes that one-client-0 has'
    house.processes.healers = [healer([{ ...entry, reason }])]
    const { bricks } = await daemon.call('getHealInfo', { name: 'one' })
    const [first, second] = ['a1', 'a2'].map(name => `server1:${house.place(name).path}`)
    expect(bricks[1]?.entries[0]?.reason).toBe(
      `${second}, one-client-9 missed changes that ${first} has`,
    )
  })

  it('comes from the daemon also while a brick is down', async () => {
    const daemon = await asked()
    house.processes.healers = [healer(failure(Errno.ENOTCONN))]
    house.processes.bricks.delete(house.place('a2').path)
    const { bricks } = await daemon.call('getHealInfo', { name: 'one' })
    expect(bricks[1]).toMatchObject({ connected: false, entries: [] })
    expect(bricks[1]?.status).not.toBe('')
    expect(house.questions.asked).toEqual([])
  })

  it.each(['the daemon', 'glusterd'])(
    'starts no process for a brick that %s has found hung',
    async finder => {
      const daemon = await asked()
      house.processes.healers = [healer(failure(Errno.ENOTCONN), 1, finder === 'the daemon')]
      const hung = finder === 'glusterd' && house.processes.bricks.get(house.place('a2').path)
      using _ = vi.spyOn(Prober.prototype, 'isHung').mockImplementation(pid => pid === hung)
      const { bricks } = await daemon.call('getHealInfo', { name: 'one' })
      expect(bricks.map(({ connected }) => connected)).toEqual([true, false])
      expect(house.questions.asked).toEqual([])
    },
  )

  it.each([
    ['does not run', () => house.processes.loseHealer()],
    ['does not look after it', () => (house.processes.healers = [])],
    ['misses a brick', () => (house.processes.healers = [healer(failure(Errno.ENOTCONN))])],
    ['has too much to tell', () => (house.processes.healers = [healer([entry], 20_001)])],
  ])('is collected by a separate process when the daemon %s', async (_why, change) => {
    const daemon = await asked()
    house.processes.healers = [healer([entry])]
    await change()
    expect((await daemon.call('getHealInfo', { name: 'one' })).bricks[1]?.entries).toEqual([])
    expect(house.questions.asked).toEqual([{ kind: 'info', paths: true }])
  })
})

describe('bricks of a replicated volume', () => {
  it('added replicas follow those of their set, and are marked before clients are notified', async () => {
    const daemon = await houseAt()
    await house.volume('one', ['a1', 'a2', 'b1', 'b2'], 2)
    await daemon.call('addBricks', {
      name: 'one',
      body: {
        bricks: [house.place('a3'), house.place('b3')],
        replica: 3,
        force: true,
      },
    })
    expect(await house.bricks('one')).toEqual(['0 a1', '1 a2', '4 a3', '2 b1', '3 b2', '5 b3'])
    expect(house.questions.asked).toEqual([
      { kind: 'mark-empty', bricks: ['one-client-4', 'one-client-5'] },
    ])
    expect(await daemon.call('getVolume', { name: 'one' })).toMatchObject({
      replicaCount: 3,
      distributeCount: 2,
    })

    await daemon.call('removeBricks', {
      name: 'one',
      body: {
        bricks: [house.place('b1'), house.place('a2')],
        replica: 2,
        step: 'force',
      },
    })
    expect(await house.bricks('one')).toEqual(['0 a1', '4 a3', '3 b2', '5 b3'])
    expect([...house.processes.bricks.keys()].map(path => path.slice(-2)).sort()).toEqual([
      'a1',
      'a3',
      'b2',
      'b3',
    ])
    await daemon.call('addBricks', {
      name: 'one',
      body: { bricks: [house.place('c1'), house.place('c2')], force: true },
    })
    expect((await house.bricks('one')).slice(4)).toEqual(['6 c1', '7 c2'])
    expect(house.questions.asked.slice(1)).toEqual([
      { kind: 'create-directories', before: 2, paths: [] },
    ])
    await daemon.call('removeBricks', {
      name: 'one',
      body: {
        bricks: [house.place('c1'), house.place('c2')],
        step: 'force',
      },
    })
    expect((await daemon.call('getVolume', { name: 'one' })).distributeCount).toBe(2)
  })

  it('a distributed volume becomes a replicated one with self-heal, and back', async () => {
    const daemon = await houseAt()
    await house.volume('one', ['a1'])
    await daemon.call('addBricks', {
      name: 'one',
      body: { bricks: [house.place('a2')], replica: 2, force: true },
    })
    const grown = await daemon.call('getVolume', { name: 'one' })
    expect(grown).toMatchObject({ kind: 'replicate', replicaCount: 2 })
    expect(grown.options).toContainEqual({ key: 'performance.client-io-threads', value: 'off' })
    expect(house.processes.healer?.volumes).toEqual(['one'])
    await daemon.call('removeBricks', {
      name: 'one',
      body: { bricks: [house.place('a1')], replica: 1, step: 'force' },
    })
    expect(await daemon.call('getVolume', { name: 'one' })).toMatchObject({
      kind: 'distribute',
      replicaCount: 1,
    })
    expect(house.processes.healer).toBeUndefined()
    expect(await house.bricks('one')).toEqual(['1 a2'])
  })

  it('other work runs between the bricks that a command claims', async () => {
    const daemon = await houseAt()
    const bricks = ['a1', 'a2', 'a3'].map(name => house.place(name))
    const count = (file: string) => bricks.filter(({ path }) => existsSync(join(path, file))).length
    const seen = new Set<string>()
    const created = daemon.call('createVolume', { body: { name: 'one', bricks, force: true } })
    while ((await Promise.race([created, setImmediate()])) === undefined)
      seen.add(`${count('.')} created`).add(`${count('.glusterfs/place.json')} placed`)
    for (const state of ['1 created', '2 created', '1 placed', '2 placed'])
      expect(seen).toContain(state)
  })

  it('a third brick may be an arbiter', async () => {
    const daemon = await houseAt()
    await house.volume('one', ['a1', 'a2'], 2)
    await daemon.call('addBricks', {
      name: 'one',
      body: {
        bricks: [house.place('a3')],
        replica: 3,
        arbiter: 1,
        force: true,
      },
    })
    expect(
      (await daemon.call('getVolume', { name: 'one' })).bricks.map(brick => brick.arbiter),
    ).toEqual([false, false, true])
    const refused = daemon.call('removeBricks', {
      name: 'one',
      body: {
        bricks: [house.place('a1')],
        replica: 2,
        step: 'force',
      },
    })
    await expect(refused).rejects.toMatchObject({
      message: 'Remove arbiter brick(s) only when converting from arbiter to replica 2 subvolume.',
    })
    await daemon.call('removeBricks', {
      name: 'one',
      body: { bricks: [house.place('a3')], replica: 2, step: 'force' },
    })
    expect(await daemon.call('getVolume', { name: 'one' })).toMatchObject({
      replicaCount: 2,
      arbiterCount: 0,
    })
  })

  it('pauses self-heal while an added replica is marked but not published', async () => {
    const daemon = await houseAt()
    await house.volume('one', ['a1', 'a2'], 2)
    const duringMarking: unknown[] = []
    house.questions.during = () => duringMarking.push(house.processes.healer?.volumes)
    await daemon.call('addBricks', {
      name: 'one',
      body: { bricks: [house.place('a3')], replica: 3, force: true },
    })
    expect(duringMarking).toEqual([undefined])
    expect(house.processes.healer?.volumes).toEqual(['one'])
  })

  it('a replacement brick inherits the identity and port of the old one', async () => {
    const daemon = await houseAt()
    await house.volume('one', ['a1', 'a2', 'a3'], 3)
    const port = house.daemon.portmap.port(house.place('a2').path)
    const duringMarking: unknown[] = []
    house.questions.during = async () =>
      duringMarking.push(
        await house.bricks('one'),
        await house.bricks('+pending/one'),
        house.processes.bricks.size,
      )
    await daemon.call('replaceBrick', {
      name: 'one',
      body: {
        brick: house.place('a2'),
        replacement: house.place('new'),
      },
    })
    expect(await house.bricks('one')).toEqual(['0 a1', '1 new', '2 a3'])
    // Clients still get the old volfile, and neither the old nor the new brick runs.
    expect(duringMarking).toEqual([['0 a1', '1 a2', '2 a3'], ['0 a1', '1 new', '2 a3'], 2])
    expect(house.daemon.portmap.port(house.place('new').path)).toBe(port)
    expect(house.daemon.portmap.port(house.place('a2').path)).toBeUndefined()
    expect(house.questions.asked).toEqual([{ kind: 'mark-empty', bricks: ['one-client-1'] }])
  })

  it('nothing changes when the new brick cannot be marked', async () => {
    const daemon = await houseAt()
    await house.volume('one', ['a1', 'a2', 'a3'], 3)
    house.questions.failing = true
    const change = { brick: house.place('a2'), replacement: house.place('new') }
    await expect(daemon.call('replaceBrick', { name: 'one', body: change })).rejects.toThrow(
      'no brick is there',
    )
    expect(await house.bricks('one')).toEqual(['0 a1', '1 a2', '2 a3'])
    const { bricks } = await daemon.call('getVolumeStatus', { name: 'one' })
    expect(bricks.map(brick => brick.online)).toEqual([true, true, true])
    expect(existsSync(change.replacement.path)).toBe(false)
    const more = { bricks: [house.place('a4')], replica: 4, force: true }
    await expect(daemon.call('addBricks', { name: 'one', body: more })).rejects.toThrow(
      'no brick is there',
    )
    expect((await daemon.call('getVolume', { name: 'one' })).replicaCount).toBe(3)
    expect(await house.bricks('one')).toEqual(['0 a1', '1 a2', '2 a3'])
    house.questions.failing = false
    await daemon.call('replaceBrick', { name: 'one', body: change })
  })

  it('the definition is unchanged when the new brick cannot be created', async () => {
    const daemon = await houseAt()
    await house.volume('one', ['a1', 'a2', 'a3'], 3)
    const file = join(house.settings.workDirectory, 'vols/one/info')
    const before = readFileSync(file, 'utf8')
    const [first, impossible] = [house.place('a4'), house.place('missing/new')]
    const change = { brick: house.place('a2'), replacement: impossible }
    const refusal = 'Failed to create brick directory'
    await expect(daemon.call('replaceBrick', { name: 'one', body: change })).rejects.toThrow(
      refusal,
    )
    const more = { bricks: [first, impossible], replica: 5, force: true }
    await expect(daemon.call('addBricks', { name: 'one', body: more })).rejects.toThrow(refusal)
    expect(readFileSync(file, 'utf8')).toBe(before)
    expect(existsSync(first.path)).toBe(false)
  })

  it('a brick that is reset returns empty', async () => {
    const daemon = await houseAt()
    await house.volume('one', ['a1', 'a2', 'a3'], 3)
    const brick = house.place('a2')
    const commit = { brick, replacement: brick, step: 'commit', force: true } as const
    for (const force of [true, false]) {
      await expect(
        daemon.call('resetBrick', { name: 'one', body: { ...commit, force } }),
      ).rejects.toThrow(/must be stopped/)
    }
    await daemon.call('resetBrick', { name: 'one', body: { brick, step: 'start' } })
    expect(house.processes.bricks.has(brick.path)).toBe(false)
    await expect(
      daemon.call('resetBrick', {
        name: 'one',
        body: { ...commit, replacement: house.place('x') },
      }),
    ).rejects.toThrow(/replace-brick/)
    await expect(
      daemon.call('replaceBrick', { name: 'one', body: { brick, replacement: brick } }),
    ).rejects.toThrow(/reset-brick/)
    const unforced = () =>
      daemon.call('resetBrick', { name: 'one', body: { ...commit, force: false } })
    await expect(unforced()).rejects.toThrow(/Use 'force'/)
    rmSync(brick.path, { recursive: true })
    await unforced()
    expect(existsSync(join(brick.path, '.glusterfs'))).toBe(true)
    expect(house.questions.asked).toEqual([{ kind: 'mark-empty', bricks: ['one-client-1'] }])
    const { bricks } = await daemon.call('getVolumeStatus', { name: 'one' })
    expect(bricks.map(each => each.online)).toEqual([true, true, true])
  })

  it('a refused reset starts no dead brick, and leaves it offline only if it was before', async () => {
    const daemon = await houseAt()
    await house.volume('one', ['a1', 'a2', 'a3'], 3)
    const brick = house.place('a2')
    const reset = (step: 'start' | 'commit') =>
      daemon.call('resetBrick', { name: 'one', body: { brick, step } })
    const health = async () => JSON.stringify(await daemon.call('getInventoryPool'))
    house.processes.signal(house.processes.bricks.get(brick.path) as number)
    await expect.poll(() => reset('commit').catch(String)).toMatch(/Use 'force'/)
    expect(house.processes.bricks.has(brick.path)).toBe(false)
    expect(await health()).not.toContain('stopped by reset-brick')
    await reset('start')
    await expect(reset('commit')).rejects.toThrow(/Use 'force'/)
    expect(await health()).toContain('stopped by reset-brick')
  })

  it('a brick without other replicas can be reset, too', async () => {
    const daemon = await houseAt()
    await house.volume('dist', ['d1', 'd2'])
    const brick = house.place('d2')
    await daemon.call('resetBrick', { name: 'dist', body: { brick, step: 'start' } })
    expect(house.processes.bricks.has(brick.path)).toBe(false)
    await daemon.call('resetBrick', {
      name: 'dist',
      body: { brick, replacement: brick, step: 'commit', force: true },
    })
    expect(house.processes.bricks.has(brick.path)).toBe(true)
    expect(house.questions.asked).toEqual([])
  })
})

describe.each(['replace', 'reset', 'remove'] as const)('the brick of %s-brick', kind => {
  async function leaving() {
    using started = vi.spyOn(Supervisor.prototype, 'start')
    const daemon = await houseAt()
    const supervisor = started.mock.contexts[0] as Supervisor
    await house.volume('one', ['a1', 'a2', 'a3'], 3)
    const brick = house.place('a2')
    const name = 'one'
    const commands = {
      replace: () =>
        daemon.call('replaceBrick', { name, body: { brick, replacement: house.place('new') } }),
      reset: () => daemon.call('resetBrick', { name, body: { brick, step: 'start' } }),
      remove: () =>
        daemon.call('removeBricks', { name, body: { bricks: [brick], replica: 2, step: 'force' } }),
    }
    const { bricks, controls, launched } = house.processes
    return {
      command: commands[kind],
      control: controls.get(brick.path)!,
      kill: () => bricks.delete(brick.path),
      runs: () => bricks.has(brick.path),
      starts: () => launched.filter(({ sign }) => sign === brick.path).length,
      startDead: () => supervisor.run(name),
    }
  }

  it('stays if it fails to exclude its clients', async () => {
    const { command, control, runs } = await leaving()
    control.onExclude = () => {
      throw new Error('the brick is not running')
    }
    await expect(command()).rejects.toThrow('has not confirmed that it refuses clients')
    await control.close()
    await expect(command()).rejects.toThrow('has not confirmed that it refuses clients')
    expect(runs()).toBe(true)
  })

  it('is checked although its glusterd reports no status', async () => {
    const { command } = await leaving()
    using state = vi.spyOn(BrickService.prototype, 'state')
    state.mockRejectedValue(new ManagementError('BUSY', 'no status'))
    house.questions.duringCheck = () => Promise.reject(new ManagementError('BUSY', 'checked'))
    await expect(command()).rejects.toThrow('cannot be inspected (checked)')
  })

  it('stays if it dies after the first check', async () => {
    const { command, kill, runs } = await leaving()
    house.questions.duringCheck = kill
    await expect(command()).rejects.toThrow('may have changed it')
    expect(runs()).toBe(false)
    await command()
  })

  it('gets no new process after the second check', async () => {
    const { command, control, kill, starts, startDead } = await leaving()
    control.onExclude = wasInForce => {
      if (wasInForce && kill()) void startDead()
    }
    await command()
    expect(starts()).toBe(1)
  })

  it('gets the process that was due once the command has failed', async () => {
    const { command, control, kill, runs, startDead } = await leaving()
    let ranDuringCheck
    house.questions.duringCheck = async () => {
      if (!control.excludesClients) return
      kill()
      await startDead()
      ranDuringCheck = runs()
    }
    await expect(command()).rejects.toThrow('may have changed it')
    expect([ranDuringCheck, runs()]).toEqual([false, true])
  })
})

describe('invalid changes', () => {
  it("are rejected with GlusterFS's messages", async () => {
    const daemon = await houseAt()
    await house.volume('dist', ['d1', 'd2'])
    await house.volume('one', ['a1', 'a2', 'b1', 'b2'], 2)
    await house.volume('single', ['c1', 'c2'], 2)
    const added = (name: string, bricks: string[], replica?: number) =>
      daemon.call('addBricks', {
        name,
        body: {
          bricks: bricks.map(brick => house.place(brick)),
          force: true,
          ...(replica === undefined ? {} : { replica }),
        },
      })
    const removed = (name: string, bricks: string[], replica?: number, step = 'force') =>
      daemon.call('removeBricks', {
        name,
        body: {
          bricks: bricks.map(brick => house.place(brick)),
          step: step as 'force',
          ...(replica === undefined ? {} : { replica }),
        },
      })
    const cases: [() => Promise<unknown>, string][] = [
      [() => added('none', ['x']), 'Unable to get volinfo for volume name none'],
      [() => added('one', ['x']), 'Incorrect number of bricks supplied 1 with count 2'],
      [
        () => added('one', ['x'], 3),
        'Incorrect number of bricks (1) supplied for replica count (3).',
      ],
      [() => removed('none', ['x']), 'Volume none does not exist'],
      [() => removed('one', ['a1']), 'Remove brick incorrect brick count of 1 for replica 2'],
      [
        () => removed('single', ['c1']),
        'Removing bricks from replicate configuration is not allowed without reducing replica ' +
          'count explicitly.',
      ],
      [
        () => removed('one', ['a1', 'x']),
        `Incorrect brick server1:${house.place('x').path} for volume one`,
      ],
      [() => removed('one', ['a1', 'b1']), 'Bricks not from same subvol for replica'],
      [() => removed('one', ['a1', 'a2'], 1), 'Remove exactly 1 brick(s) from each subvolume.'],
      [
        () => removed('one', ['a1'], 1),
        'need 2(xN) bricks for reducing replica count of the volume from 2 to 1',
      ],
      [
        () => removed('one', ['a1'], 3),
        "given replica count (3) option is more than volume one's replica count (2)",
      ],
      [
        () => removed('dist', ['d1'], 2),
        'replica count (2) option given for non replicate volume dist',
      ],
      [
        () => removed('one', ['a1', 'a2', 'b1', 'b2']),
        'Deleting all the bricks of the volume is not allowed',
      ],
      [
        () => removed('one', ['a1', 'b1'], 1, 'start'),
        "Migration of data is not needed when reducing replica count. Use the 'force' option",
      ],
    ]
    for (const [action, message] of cases) await expect(action()).rejects.toThrow(message)

    house.processes.signal(house.processes.bricks.get(house.place('a1').path) as number)
    await expect(added('one', ['x', 'y'], 3)).rejects.toThrow(/a1 is down, changing replica count/)
    await daemon.call('stopVolume', { name: 'one', body: {} })
    await expect(added('one', ['x', 'y'], 3)).rejects.toThrow(/must not be in stopped state/)
  })
})
