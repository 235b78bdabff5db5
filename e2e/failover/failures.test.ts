// What breaks in life: bricks that die or hang, a glusterd that dies, a mount that dies.
import * as fs from 'node:fs/promises'
import { existsSync, readdirSync, readFileSync, rmdirSync, statSync, unlinkSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { gfidFromBytes, gfidText } from '@ashlar/core'
import { lgetxattr } from '@ashlar/sys'
import {
  BEFORE_FALLBACK_MS,
  isAlive,
  isMounted,
  longCases,
  longOnly,
  run,
  signal,
  unmountPath,
  until,
  WAIT_MS,
  within,
} from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { mountedVolume, obstacle } from '../support/mounted.ts'

const MOUNT = fileURLToPath(new URL('../../bin/mount.glusterfs', import.meta.url))
const PING_TIMEOUT_SECONDS = 4

describe.skipIf(obstacle !== undefined)('a volume with failures', () => {
  const volume = mountedVolume(2, { 'network.ping-timeout': String(PING_TIMEOUT_SECONDS) })

  /** Names of files in the root that lie on the given brick. */
  async function filesOn(brick: number, count: number, prefix: string): Promise<string[]> {
    const names: string[] = []
    for (let i = 0; names.length < count; i++) {
      const name = `${prefix}-${i}`
      await fs.writeFile(volume.at(name), name)
      if (existsSync(`${volume.cluster.brickPath('gv0', brick)}/${name}`)) names.push(name)
    }
    return names
  }

  /** Writes and reads the files over and over until `over`. */
  async function work(names: readonly string[], over: () => boolean): Promise<void> {
    for (let round = 0; !over(); round++) {
      for (const name of names) {
        await fs.writeFile(volume.at(name), `${name} ${round}`)
        expect(await fs.readFile(volume.at(name), 'utf8')).toBe(`${name} ${round}`)
      }
    }
  }

  test('a statedump that cannot be written does not terminate a mount', async () => {
    const run = `${volume.cluster.path}/run`
    await fs.rename(run, `${run}-aside`)
    await fs.writeFile(run, '')
    try {
      signal(volume.mount.pid as number, 'SIGUSR1')
      await until('it is told', WAIT_MS, () =>
        readFileSync(volume.mount.log, 'utf8').includes('no statedump could be written'),
      )
    } finally {
      await fs.rm(run)
      await fs.rename(`${run}-aside`, run)
    }
    expect(await fs.readdir(volume.at())).toEqual([])
  })

  test.each([1, 2])('a user’s directory that is missing on brick %i is recreated', async brick => {
    const { cluster } = volume
    const name = `home-${brick}`
    await fs.mkdir(volume.at(name), { mode: 0o750 })
    await fs.chown(volume.at(name), 7, 8)
    const copy = (on: number): string => `${cluster.brickPath('gv0', on)}/${name}`
    const gfid = gfidText(gfidFromBytes(lgetxattr(copy(brick), 'trusted.gfid') as Buffer))
    rmdirSync(copy(brick))
    const handle = `${gfid.slice(0, 2)}/${gfid.slice(2, 4)}/${gfid}`
    unlinkSync(`${cluster.brickPath('gv0', brick)}/.glusterfs/${handle}`)
    await until('it is there again', WAIT_MS, async () => {
      await fs.stat(volume.at(name))
      return existsSync(copy(brick))
    })
    for (const on of [1, 2]) {
      const { mode, uid, gid } = statSync(copy(on))
      expect([mode & 0o7777, uid, gid]).toEqual([0o750, 7, 8])
    }
    for (let i = 0; i < 10; i++) await fs.writeFile(volume.at(`${name}/f${i}`), `${i}`)
    expect(await fs.readdir(volume.at(name))).toHaveLength(10)
  })

  test('a killed brick: its files fail and return, and other files are unaffected', async () => {
    const { cluster } = volume
    const doomed = await filesOn(1, 4, 'doomed')
    const others = await filesOn(2, 5, 'other')
    const quiet = others.pop() as string
    const handle = await fs.open(volume.at(doomed[0] as string), 'r+')
    let over = false
    const undisturbed = work(others, () => over)

    const pid = cluster.brickPid('gv0', 1) as number
    signal(pid, 'SIGKILL')
    await until('the brick is dead', WAIT_MS, () => !isAlive(pid))
    const failed = await until('calls fail', BEFORE_FALLBACK_MS, async () => {
      const name = volume.at(doomed[1] as string)
      return fs.writeFile(name, 'x').then(
        () => undefined,
        (error: NodeJS.ErrnoException) => error,
      )
    })
    expect(failed.code).toBe('ENOTCONN')
    expect(await fs.readFile(volume.at(quiet), 'utf8')).toBe(quiet)

    // The mount's graph changes while the brick is away: what is open on it is not lost by that.
    await cluster.command('volume', 'set', 'gv0', 'performance.open-behind', 'off')
    await until('the mount goes over to the new graph', WAIT_MS, () =>
      readFileSync(volume.mount.log, 'utf8').includes('switched to a new graph'),
    )
    await cluster.command('volume', 'start', 'gv0', 'force')
    expect(cluster.brickPid('gv0', 1)).not.toBe(pid)
    await until('its files are back', WAIT_MS, async () => {
      await fs.writeFile(volume.at(doomed[2] as string), 'again')
      return (await fs.readFile(volume.at(doomed[2] as string), 'utf8')) === 'again'
    })
    await until('the open file is back', WAIT_MS, () =>
      handle.write('written through the same descriptor', 0).then(
        () => true,
        () => false,
      ),
    )
    await handle.sync()
    await handle.close()
    expect(readFileSync(`${cluster.brickPath('gv0', 1)}/${doomed[0] as string}`, 'utf8')).toBe(
      'written through the same descriptor',
    )
    over = true
    await undisturbed
  })

  test('translators are added and removed while files are created and written', async () => {
    const { cluster } = volume
    const kept = await fs.open(volume.at('kept-open'), 'w+')
    let over = false
    const making = (async () => {
      let made = 0
      for (; !over; made++) {
        const name = volume.at(`made-${made}`)
        await fs.writeFile(name, `made ${made}`)
        await kept.write(`round ${String(made).padStart(6, '0')}`, 0)
        expect(await fs.readFile(name, 'utf8')).toBe(`made ${made}`)
      }
      return made
    })()
    for (const value of ['off', 'on', 'off', 'on']) {
      await cluster.command('volume', 'set', 'gv0', 'performance.write-behind', value)
    }
    over = true
    const made = await making
    expect(made).toBeGreaterThan(0)
    await kept.close()
    expect(await fs.readFile(volume.at('kept-open'), 'utf8')).toBe(
      `round ${String(made - 1).padStart(6, '0')}`,
    )
  })

  test('a brick that hangs: calls fail after the ping-timeout', async () => {
    const { cluster } = volume
    const [stuck] = (await filesOn(1, 1, 'stuck')) as [string]
    const others = await filesOn(2, 2, 'calm')
    const pid = cluster.brickPid('gv0', 1) as number
    signal(pid, 'SIGSTOP')
    try {
      let over = false
      const undisturbed = work(others, () => over)
      await expect(
        within('the call ends', BEFORE_FALLBACK_MS, fs.writeFile(volume.at(stuck), 'x')),
      ).rejects.toMatchObject({ code: 'ENOTCONN' })
      over = true
      // What concerns a directory asks all bricks, and waits as long for one that hangs.
      await within('the other calls end', BEFORE_FALLBACK_MS, undisturbed)
    } finally {
      signal(pid, 'SIGCONT')
    }
    await until('it is back', WAIT_MS, async () => {
      await fs.writeFile(volume.at(stuck), 'again')
      return (await fs.readFile(volume.at(stuck), 'utf8')) === 'again'
    })
  })

  longOnly(test)('a shorter ping-timeout applies immediately to existing mounts', async () => {
    const { cluster } = volume
    const seconds = 2
    const [stuck] = (await filesOn(1, 1, 'short')) as [string]
    const log = async (): Promise<number> =>
      (await fs.readFile(volume.mount.log, 'utf8')).split('options changed').length
    const before = await log()
    await cluster.command('volume', 'set', 'gv0', 'network.ping-timeout', String(seconds))
    await until('the mount has heard of it', WAIT_MS, async () => (await log()) > before)
    const pid = cluster.brickPid('gv0', 1) as number
    signal(pid, 'SIGSTOP')
    try {
      await expect(fs.writeFile(volume.at(stuck), 'x')).rejects.toMatchObject({ code: 'ENOTCONN' })
      await until('the mount logs the new timeout', WAIT_MS, () =>
        new RegExp(`within the ping-timeout.*seconds\\W+${seconds}\\b`).test(
          readFileSync(volume.mount.log, 'utf8'),
        ),
      )
    } finally {
      signal(pid, 'SIGCONT')
      await cluster.command(
        'volume',
        'set',
        'gv0',
        'network.ping-timeout',
        String(PING_TIMEOUT_SECONDS),
      )
    }
    await until('it is back', WAIT_MS, async () => {
      await fs.writeFile(volume.at(stuck), 'again')
      return (await fs.readFile(volume.at(stuck), 'utf8')) === 'again'
    })
  })

  test.each([true, ...longCases(false)])(
    'a disk is not mounted: the other brick starts, and nothing is written in its place (%s)',
    async there => {
      const { cluster } = volume
      const path = cluster.brickPath('gv0', 1)
      const names = [...(await filesOn(1, 1, 'disk')), ...(await filesOn(2, 1, 'other-disk'))]
      for (const brick of [1, 2]) {
        const pid = cluster.brickPid('gv0', brick) as number
        signal(pid, 'SIGKILL')
        await until('it is dead', WAIT_MS, () => !isAlive(pid))
      }
      await fs.rename(path, `${path}-disk`)
      if (there) await fs.mkdir(path)
      const started = await cluster.gluster('volume', 'start', 'gv0', 'force')
      expect(started).toMatchObject({
        status: 1,
        err: expect.stringContaining(`${path} did not start`),
      })
      const read = (name: string): Promise<string> => fs.readFile(volume.at(name), 'utf8')
      await until('the other brick is back', WAIT_MS, () =>
        read(names[1] as string).catch(() => undefined),
      )
      await expect(read(names[0] as string)).rejects.toMatchObject({ code: 'ENOTCONN' })
      if (there) expect(await fs.readdir(path)).toEqual([])
      await fs.rm(path, { recursive: true, force: true })
      await fs.rename(`${path}-disk`, path)
      await cluster.command('volume', 'start', 'gv0', 'force')
      await until('it is back', WAIT_MS, () => read(names[0] as string).catch(() => undefined))
    },
  )

  test('glusterd is killed: files are used as before, and it finds its bricks again', async () => {
    const { cluster } = volume
    const names = [...(await filesOn(1, 2, 'g')), ...(await filesOn(2, 2, 'h'))]
    const pids = [cluster.brickPid('gv0', 1), cluster.brickPid('gv0', 2)]
    let over = false
    const undisturbed = work(names, () => over)
    await cluster.stopGlusterd('SIGKILL')
    expect((await cluster.gluster('volume', 'info')).status).not.toBe(0)
    await fs.writeFile(volume.at('while-it-is-dead'), 'x')
    await cluster.startGlusterd()
    over = true
    await undisturbed
    expect([cluster.brickPid('gv0', 1), cluster.brickPid('gv0', 2)]).toEqual(pids)
    await until('bricks are online', WAIT_MS, async () => {
      const status = await cluster.command('volume', 'status', 'gv0', '--xml')
      return (status.match(/<status>1<\/status>/g) ?? []).length >= 2
    })
    const size = async (): Promise<number> =>
      (await fs.readFile(volume.mount.log, 'utf8')).split('options changed').length
    const before = await size()
    await cluster.command('volume', 'set', 'gv0', 'performance.cache-size', '64MB')
    await until('the mount hears of options again', WAIT_MS, async () => (await size()) > before)
  })

  test('a killed mount can be unmounted and mounted again', async () => {
    const { cluster } = volume
    const mount = await cluster.mount('gv0')
    await fs.writeFile(`${mount.path}/kept`, 'kept')
    await mount.kill()
    await expect(fs.readdir(mount.path)).rejects.toMatchObject({
      code: expect.stringMatching(/^ENOTCONN$|^ECONNABORTED$/),
    })
    const again = await run(MOUNT, [`${cluster.host}:/gv0`, mount.path])
    expect(again).toMatchObject({ status: 1 })
    expect(again.err).toContain(`run 'umount ${mount.path}' first`)
    await unmountPath(mount.path, false)
    expect(isMounted(mount.path)).toBe(false)
    await mount.start()
    expect(await fs.readFile(`${mount.path}/kept`, 'utf8')).toBe('kept')
    await mount.unmount()
    expect(isMounted(mount.path)).toBe(false)
  })

  // The kernel waits for the directory's lock in the process that is killed: it does not end, nor does the connection.
  test('programs do not hang in a mount that is killed while it invalidates kernel entries', async () => {
    const { cluster } = volume
    await fs.mkdir(volume.at('told'))
    const asked = (await filesOn(1, 1, 'told/asked'))[0] as string
    const locked = (await filesOn(2, 1, 'told/locked'))[0] as string
    const mount = await cluster.mount('gv0')
    await fs.stat(`${mount.path}/${locked}`)
    const brick = cluster.brickPid('gv0', 1) as number
    signal(brick, 'SIGSTOP')
    try {
      const asking = run('stat', [`${mount.path}/${asked}`])
      const locking = run('flock', [`${mount.path}/${locked}`, 'true'])
      await until('the kernel holds the process', BEFORE_FALLBACK_MS, () =>
        readdirSync(`/proc/${mount.pid}/task`).some(task =>
          readFileSync(`/proc/${mount.pid}/task/${task}/wchan`, 'utf8').includes('reverse_inval'),
        ),
      )
      signal(mount.pid as number, 'SIGKILL')
      expect((await within('programs end', WAIT_MS, asking)).status).not.toBe(0)
      expect((await within('programs end', WAIT_MS, locking)).status).not.toBe(0)
    } finally {
      signal(brick, 'SIGCONT')
    }
    await unmountPath(mount.path, false)
    expect(isMounted(mount.path)).toBe(false)
  })

  test('nothing is left after the volume and glusterd are stopped', async () => {
    const { cluster } = volume
    await volume.mount.unmount()
    await cluster.command('volume', 'stop', 'gv0')
    await cluster.stopGlusterd()
    expect(cluster.processes()).toEqual([])
  })
})
