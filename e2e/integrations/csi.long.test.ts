// The CSI driver on a distributed, replicated volume: interrupted calls, foreign directories and dead processes.
import { readdirSync } from 'node:fs'
import { open, readdir, readFile, writeFile } from 'node:fs/promises'
import {
  CsiDriver,
  isAlive,
  rootSkipReason,
  signal,
  succeed,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

const MIB = 1024 ** 2

describe.skipIf(rootSkipReason('the CSI driver') !== undefined)('the CSI driver', () => {
  let driver: CsiDriver
  /** The store, through a mount of the whole volume. */
  let store: string
  const sh = (script: string) => succeed('bash', ['--norc', '-ec', `cd ${store}; ${script}`])
  const gluster = (line: string) => driver.pool.first.command(...line.split(' '))
  const remove = (volumeId: string) => driver.controller.DeleteVolume({ volumeId })
  const refused = (call: Promise<unknown>, status: string, named: string) =>
    expect(call).rejects.toMatchObject({ status, message: expect.stringContaining(named) })
  const condition = (volumeId: string, volumePath: string, text: string) =>
    until(text, WAIT_MS, async () => {
      const { volumeCondition } = await driver.node.NodeGetVolumeStats({ volumeId, volumePath })
      const { volumeHealth } = await driver.node.NodeGetVolumeHealth({ volumeId })
      const [fault] = volumeHealth!.healthStatuses
      const health = fault?.message ?? 'the volume is available'
      return volumeCondition!.message.includes(text) && health.includes(text)
    })

  async function mounted(name: string) {
    const id = await driver.create(name, 64 * MIB)
    const staged = await driver.stage(id)
    const pod = await driver.publish(id)
    await writeFile(`${pod}/note`, name)
    await condition(id, pod, 'is available')
    return { id, staged, pod }
  }

  beforeAll(async () => {
    driver = await CsiDriver.start(4, ['replica', '2'])
    store = `${(await driver.pool.first.mount('gv0')).path}/kubernetes`
    await driver.create('first', MIB)
    await sh('mkdir ../outside; echo kept > ../outside/file')
  })
  afterAll(() => driver?.[Symbol.asyncDispose]())

  test('finishes a creation that was interrupted after any step', async () => {
    const mark = (name: string) =>
      `setfattr -n user.ashlar.csi -v '${JSON.stringify({ name, onDelete: 'delete', mode: 0o770, uid: 7, gid: 0 })}' ${name}`
    await sh(`mkdir -p a b c/data; ${mark('b')}; ${mark('c')}`)
    for (const name of ['a', 'b', 'c']) {
      await driver.create(name, MIB, { mode: '0770', uid: '7' })
      expect(await gluster(`volume quota gv0 list /kubernetes/${name}/data`)).toContain('1.0MB')
      await until(
        'the owner is set',
        WAIT_MS,
        async () => (await sh(`stat -c %a:%u ${name}/data`)) === '770:7\n',
      )
    }
  })

  test('touches nothing without its mark', async () => {
    await sh('mkdir foreign; touch foreign/file; cp -a first copy; ln -s ../outside link')
    for (const name of ['foreign', 'copy', 'link'])
      await refused(remove(`main/${name}`), 'FAILED_PRECONDITION', name)
    await refused(driver.create('foreign', MIB), 'ALREADY_EXISTS', 'mark')
    await refused(driver.create('link', MIB), 'FAILED_PRECONDITION', 'not a directory')
    await refused(driver.stage('main/link'), 'NOT_FOUND', 'link')
    await refused(driver.stage('main/missing'), 'NOT_FOUND', 'missing')
    expect(await driver.create('../outside', MIB)).toMatch(/^main\/_\w{64}$/)
    expect(await sh('ls ../outside; ls foreign')).toBe('file\nfile\n')
  })

  test('resumes a deletion after a crash, whatever the tree', async () => {
    const id = await driver.create('tree', 64 * MIB)
    await sh(`mkdir -p .deleted/foreign.1; cd tree/data; ln -s /outside link; touch {1..200} $'\\xff'; mkfifo pipe
      for n in {1..20}; do mkdir -m 0 ${'d'.repeat(255)}; cd d*; done`)
    await remove(id)
    await driver.kill('controller')
    await driver.run('controller')
    await until(
      'only the claim is removed',
      WAIT_MS,
      async () => (await sh('ls .deleted')) === 'foreign.1\n',
    )
    expect(await sh('cat ../outside/file')).toBe('kept\n')
  })

  test('archives each claim of a name, without its limit', async () => {
    for (const text of ['one', 'two']) {
      const id = await driver.create('old', MIB, { onDelete: 'archive' })
      await writeFile(`${await driver.stage(id)}/file`, `${text}\n`)
      await driver.unstage(id)
      // As after a crash between the two steps.
      if (text === 'two') await gluster('volume quota gv0 remove /kubernetes/old/data')
      await remove(id)
    }
    expect(await sh('sort .archived/old.*/data/file')).toBe('one\ntwo\n')
    expect(await gluster('volume quota gv0 list')).not.toContain('old')
  })

  test('uses the next server, and leaves no claim whose size would not hold', async () => {
    const { first, tokens } = driver.pool
    await writeFile(driver.path('admin'), tokens.admin)
    await first.volume('vms', 1, { 'features.shard': 'on' })
    try {
      driver.configure({ servers: ['127.0.0.12', first.host] })
      await driver.create('second', MIB)
      driver.configure({ volume: 'vms' })
      await refused(driver.create('x', MIB), 'PERMISSION_DENIED', 'its own volume')
      driver.configure({ volume: 'vms', tokenFile: driver.path('admin') })
      await refused(driver.create('x', MIB), 'FAILED_PRECONDITION', 'enable quota')
      await gluster('volume quota vms enable')
      await refused(driver.create('x', MIB), 'FAILED_PRECONDITION', 'sharded')
      expect(readdirSync(`${first.brickPath('vms', 1)}/kubernetes`)).toEqual([])
    } finally {
      driver.configure()
    }
  })

  test('mounts a static volume, and never deletes it', async () => {
    const { host, port } = driver.pool.first
    const volumeContext = { servers: host, port: String(port), volume: 'gv0', path: 'outside' }
    await refused(
      driver.stage('static', { volumeContext: { ...volumeContext, volume: 'none' } }),
      'NOT_FOUND',
      'none',
    )
    await remove('static')
    expect(await readdir(await driver.stage('static', { volumeContext }))).toEqual(['file'])
    await driver.unstage('static')
  })

  test('a restarted holder recovers a mount; without a holder, new pods get a new mount', async () => {
    const { id, pod } = await mounted('held')
    await driver.kill('holder')
    await condition(id, pod, 'no holder')
    await driver.run('holder')
    await condition(id, pod, 'is available')
    signal(driver.worker(pod), 'SIGKILL')
    expect(await readFile(`${pod}/note`, 'utf8')).toBe('held')

    await driver.kill('holder')
    signal(driver.worker(pod), 'SIGKILL')
    await condition(id, pod, 'recreate the pod')
    await driver.run('holder')
    const next = await driver.publish(id)
    expect(await readFile(`${next}/note`, 'utf8')).toBe('held')
    await driver.unstage(id, pod, next)
  })

  test('never publishes the directory of the node', async () => {
    const { id, staged, pod } = await mounted('unmounted')
    await succeed('umount', [staged])
    const next = await driver.publish(id)
    for (const path of [pod, next]) expect(await readFile(`${path}/note`, 'utf8')).toBe('unmounted')
    await driver.unstage(id, pod, next)
  })

  test('the old plug-in serves again when an upgrade is rolled back, or crashes', async () => {
    const { id, pod } = await mounted('rollback')
    const old = driver.pids.node
    const writer = await open(`${pod}/note`, 'a')
    await driver.run('node')
    await writer.write(' one')
    signal(driver.pids.node, 'SIGTERM')
    await until('the new plug-in exits', WAIT_MS, () => !isAlive(driver.pids.node!))
    await writer.write(' two')
    await writer.close()
    await driver.run('node')
    await driver.kill('node')
    driver.pids.node = old
    expect(await readFile(`${pod}/note`, 'utf8')).toBe('rollback one two')
    await driver.unstage(id, pod)
  })

  test('finishes a staging whose plug-in has died, with one mount', async () => {
    const id = await driver.create('halfway', MIB)
    const interrupted = driver.stage(id).catch(() => {})
    await until('the worker starts', WAIT_MS, () =>
      readdirSync(driver.path('state/volumes')).some(name => name.endsWith('.process')),
    )
    await driver.kill('node')
    await interrupted
    await driver.run('node')
    const staged = await driver.stage(id)
    await writeFile(`${staged}/file`, 'text')
    expect((await readFile('/proc/mounts', 'utf8')).split(staged)).toHaveLength(2)
    await driver.unstage(id)
  })

  test('keeps a claim, its size and its mark when other bricks replace all of its own', async () => {
    const { first } = driver.pool
    const bricks = (...numbers: number[]) =>
      numbers.map(n => `${first.host}:${first.brickPath('gv0', n)}`).join(' ')
    const { id, pod } = await mounted('moved')
    await gluster(`volume add-brick gv0 ${bricks(5, 6)} force`)
    const removal = `volume remove-brick gv0 ${bricks(1, 2, 3, 4)}`
    await gluster(`${removal} start`)
    await until('the bricks are removed', WAIT_MS, () => gluster(`${removal} commit`))
    expect(await readFile(`${pod}/note`, 'utf8')).toBe('moved')
    expect(
      (await driver.node.NodeGetVolumeStats({ volumeId: id, volumePath: pod })).usage[0].total,
    ).toBe(64 * MIB)
    await driver.unstage(id, pod)
    await remove(id)
  })

  test('takes the credentials of a secure volume from a Secret, also for a successor', async () => {
    await gluster('volume secure gv0 on force')
    const credentials = await gluster('client create cluster gv0')
    await refused(driver.create('secure', MIB), 'PERMISSION_DENIED', 'credentials')
    await writeFile(driver.path('credentials'), credentials)
    driver.configure({ credentialsFile: driver.path('credentials') })
    const id = await driver.create('secure', MIB)
    // A connection that is used before it has all bricks misses one.
    for (const n of [5, 6])
      expect(readdirSync(`${driver.pool.first.brickPath('gv0', n)}/kubernetes/secure`)).toEqual([
        'data',
      ])
    await refused(driver.stage(id), 'PERMISSION_DENIED', 'credentials')
    await refused(
      driver.stage(id, { secrets: { pem: credentials } }),
      'INVALID_ARGUMENT',
      '"credentials"',
    )
    const staged = await driver.stage(id, { secrets: { credentials } })
    await driver.run('node')
    await writeFile(`${staged}/file`, 'text')
    await driver.unstage(id)
    expect(readdirSync(driver.path('state/volumes'))).toEqual([])
    expect(driver.log('node')).not.toContain('PRIVATE KEY')
  })
})
