// The CSI driver over its sockets, against a real volume. csi.long.test.ts has the rarer faults.
import { existsSync, readdirSync } from 'node:fs'
import { open, readFile, stat, statfs, writeFile } from 'node:fs/promises'
import { constants } from 'node:os'
import { getSystemErrorName } from 'node:util'
import {
  CsiDriver,
  defaultAccess,
  isAlive,
  READ_WRITE_MANY,
  rootSkipReason,
  signal,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

beforeAll(defaultAccess)

const MIB = 1024 ** 2

describe.skipIf(rootSkipReason('the CSI driver') !== undefined)('the CSI driver', () => {
  const volumeId = 'main/pvc-1'
  const parameters = { mode: '2770', gid: '2000', 'csi.storage.k8s.io/pv/name': 'pvc-1' }
  const withOption = (option: string) => ({
    volumeCapability: { ...READ_WRITE_MANY, mount: { mountFlags: [option] } },
  })
  const onBrick = (path = '') =>
    readdirSync(`${driver.pool.first.brickPath('gv0', 1)}/kubernetes/${path}`)
  let driver: CsiDriver
  let pod: string

  beforeAll(async () => {
    driver = await CsiDriver.start(1)
    const twice = <T>(call: () => Promise<T>) => Promise.all([call(), call()])
    expect(await twice(() => driver.create('pvc-1', 4 * MIB, parameters))).toEqual([
      volumeId,
      volumeId,
    ])
    await twice(() => driver.stage(volumeId, withOption('noexec')))
    pod = await driver.publish(volumeId)
    await driver.publish(volumeId, { targetPath: pod })
    await writeFile(`${pod}/note`, 'text')
  })
  afterAll(() => driver?.[Symbol.asyncDispose]())

  test('holds a claim to its size, and expands it while it is mounted', async () => {
    expect(await stat(pod)).toMatchObject({ mode: 0o42770, gid: 2000 })
    const { blocks, bsize } = await statfs(pod)
    expect(blocks * bsize).toBe(4 * MIB)
    await expect(writeFile(`${pod}/a`, Buffer.alloc(6 * MIB))).rejects.toMatchObject({
      // Node joins the errors of a write and the close, and keeps only their code.
      code: getSystemErrorName(-constants.errno.EDQUOT),
    })
    for (const requiredBytes of [16 * MIB, 8 * MIB])
      expect(
        await driver.controller.ControllerExpandVolume({
          volumeId,
          capacityRange: { requiredBytes },
        }),
      ).toEqual({ capacityBytes: 16 * MIB })
    await writeFile(`${pod}/b`, Buffer.alloc(6 * MIB))
    const { usage } = await driver.node.NodeGetVolumeStats({ volumeId, volumePath: pod })
    expect(usage[0].total).toBe(16 * MIB)
    expect(usage[0].used).toBeGreaterThan(9 * MIB)
  })

  test('publishes read-only, with the mount options', async () => {
    const targetPath = await driver.publish(volumeId, { readonly: true })
    expect(await readFile(`${targetPath}/note`, 'utf8')).toBe('text')
    await expect(writeFile(`${targetPath}/note`, '')).rejects.toMatchObject({ code: 'EROFS' })
    expect(await readFile('/proc/mounts', 'utf8')).toContain(
      `${targetPath.replace(' ', '\\040')} fuse.glusterfs ro,noexec`,
    )
    await driver.node.NodeUnpublishVolume({ volumeId, targetPath })
  })

  test('refuses a wrong request with its status and its name, and changes nothing', async () => {
    const { controller, node } = driver
    const remove = (id: string) => controller.DeleteVolume({ volumeId: id })
    const volumeContext = { servers: driver.pool.first.host, volume: 'gv0', path: '/a/../..' }
    // biome-ignore format: a table
    for (const [status, named, call] of [
      ['ALREADY_EXISTS', 'a size of', () => driver.create('pvc-1', 99 * MIB, parameters)],
      ['ALREADY_EXISTS', 'other parameters', () => driver.create('pvc-1', MIB)],
      ['INVALID_ARGUMENT', '"ondelete"', () => driver.create('x', MIB, { ondelete: 'archive' })],
      ['INVALID_ARGUMENT', 'mode "rwx"', () => driver.create('x', MIB, { mode: 'rwx' })],
      ['INVALID_ARGUMENT', 'store ".."', () => driver.create('x', MIB, { store: '..' })],
      ['INVALID_ARGUMENT', '-1', () => driver.create('x', -1)],
      ['OUT_OF_RANGE', '8 PiB', () => driver.create('x', 2 ** 60)],
      ['INVALID_ARGUMENT', 'Block', () => controller.CreateVolume({ name: 'x', volumeCapabilities: [{ block: {} }] })],
      ['INVALID_ARGUMENT', 'main/..', () => remove('main/..')],
      ['INVALID_ARGUMENT', 'main/', () => remove('main/')],
      ['INVALID_ARGUMENT', 'pvc-1/data', () => remove('main/pvc-1/data')],
      ['FAILED_PRECONDITION', 'other/pvc-1', () => remove('other/pvc-1')],
      ['NOT_FOUND', 'main/x', () => controller.ControllerExpandVolume({ volumeId: 'main/x', capacityRange: {} })],
      ['INVALID_ARGUMENT', 'main/../x', () => driver.stage('main/../x')],
      ['INVALID_ARGUMENT', 'path "/a/../.."', () => driver.stage('static', { volumeContext })],
      ['INVALID_ARGUMENT', 'servers is missing', () => driver.stage('static')],
      ['INVALID_ARGUMENT', 'subdir-mount', () => driver.stage('main/x', withOption('ro,subdir-mount=/'))],
      ['INVALID_ARGUMENT', 'noexce', () => driver.stage('main/x', withOption('noexce'))],
      ['ALREADY_EXISTS', volumeId, () => driver.stage(volumeId)],
      ['FAILED_PRECONDITION', 'kubeletDirectory', () => driver.stage('main/x', { stagingTargetPath: driver.path('unseen/staged') })],
      ['FAILED_PRECONDITION', 'kubeletDirectory', () => driver.publish(volumeId, { targetPath: driver.path('unseen/pod') })],
      ['ALREADY_EXISTS', 'readonly', () => driver.publish(volumeId, { targetPath: pod, readonly: true })],
      ['FAILED_PRECONDITION', 'not staged', () => driver.publish('main/x')],
      ['NOT_FOUND', 'main/x', () => node.NodeGetVolumeStats({ volumeId: 'main/x', volumePath: pod })],
    ] as const)
      await expect(call(), named).rejects.toMatchObject({ status, message: expect.stringContaining(named) })
    expect(onBrick()).toEqual(['pvc-1'])
  })

  test('hands an open file to a new plug-in, and reports a crash to its writer only', async () => {
    const [plugin, worker] = [driver.pids.node!, driver.worker(pod)!]
    await using reader = await open(`${pod}/note`)
    const writer = await open(`${pod}/log`, 'a')
    await writer.write('one ')
    signal(plugin, 'SIGTERM')
    await driver.run('node')
    await until('the old processes exit', WAIT_MS, () => !isAlive(plugin) && !isAlive(worker))
    await writer.write('two')
    await writer.sync()

    await until(
      'the mount is held',
      WAIT_MS,
      async () =>
        !(await driver.node.NodeGetVolumeStats({ volumeId, volumePath: pod })).volumeCondition!
          .abnormal,
    )
    expect(await driver.node.NodeGetVolumeHealth({ volumeId })).toEqual({
      volumeHealth: { volumeId, healthStatuses: [] },
    })
    await expect(driver.node.NodeGetVolumeHealth({ volumeId: 'other' })).rejects.toMatchObject({
      status: 'NOT_FOUND',
    })
    await writer.write(' unsynced')
    const successor = driver.worker(pod)!
    signal(successor, 'SIGKILL')
    await until('the worker dies', WAIT_MS, () => !isAlive(successor))
    await expect(writer.close()).rejects.toMatchObject({ code: 'EIO' })
    expect(await reader.readFile('utf8')).toBe('text')
    expect(await readFile(`${pod}/log`, 'utf8')).toMatch(/^one two/)
  })

  test('unmounts and deletes a claim, also twice', async () => {
    for (let round = 0; round < 2; round++) {
      await driver.unstage(volumeId, pod)
      await driver.controller.DeleteVolume({ volumeId })
    }
    expect(existsSync(pod)).toBe(false)
    expect(await readFile('/proc/mounts', 'utf8')).not.toContain(driver.path())
    expect(readdirSync(driver.path('state/volumes'))).toEqual([])
    expect(onBrick()).toEqual(['.deleted'])
    await until('the files are removed', WAIT_MS, () => onBrick('.deleted').length === 0)
  })
})
