// What Linux expects of daemons and of a mount helper: signals, file modes, remounts, mount points.
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { flock, LOCK_EX, mounts } from '@ashlar/sys'
import { BIN, lacksPrograms, longOnly, run, signal, succeed, until, WAIT_MS } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { mountedVolume, obstacle } from '../support/mounted.ts'

describe.skipIf(obstacle !== undefined)('daemons and the mount helper', () => {
  const volume = mountedVolume(1)
  const modeOf = (path: string) => statSync(path).mode & 0o777
  const listed = (path: string) => mounts().find(each => each.path === path)

  function directory(name: string) {
    const path = join(volume.cluster.path, name)
    mkdirSync(path, { recursive: true })
    return path
  }

  function helperWords(path: string, options: string, ...flags: string[]) {
    const { host, port } = volume.cluster
    return [`${host}:gv0`, path, ...flags, '-o', `server-port=${port},${options}`]
  }

  const helper = (...words: Parameters<typeof helperWords>) =>
    run(join(BIN, 'mount.glusterfs'), helperWords(...words), { env: volume.cluster.env })

  test('SIGHUP makes glusterd, a brick and a mount reopen their logs', async () => {
    const { cluster, mount } = volume
    const bricks = join(cluster.path, 'log/bricks')
    const logs = [
      [cluster.glusterdPid, join(cluster.path, 'log/glusterd.log')],
      [cluster.brickPid('gv0', 1), join(bricks, readdirSync(bricks)[0] as string)],
      [mount.pid, mount.log],
    ] as [number, string][]
    for (const [pid, log] of logs) {
      expect(modeOf(log)).toBe(0o600)
      renameSync(log, `${log}.1`)
      signal(pid, 'SIGHUP')
      await until(`${log} is written`, WAIT_MS, () => existsSync(log) && statSync(log).size > 0)
      expect(modeOf(log)).toBe(0o600)
      expect(readlinkSync(`/proc/${pid}/fd/2`)).not.toBe(`${log}.1`)
    }
    writeFileSync(volume.at('f'), 'x')
    expect(await cluster.command('volume', 'list')).toContain('gv0')
  })

  test('a statedump is private, and goes to server.statedump-path', async () => {
    const dumps = directory('dumps')
    await volume.cluster.command('volume', 'set', 'gv0', 'server.statedump-path', dumps)
    await until('a statedump is written', WAIT_MS, () => {
      if (readdirSync(dumps).length > 0) return true
      signal(volume.cluster.brickPid('gv0', 1) as number, 'SIGUSR1')
      return false
    })
    expect(modeOf(join(dumps, readdirSync(dumps)[0] as string))).toBe(0o600)
  })

  test('the source is listed as typed, and a remount changes the flags', async () => {
    const path = directory('remounted')
    expect(await helper(path, 'ro', '-f')).toMatchObject({ status: 0 })
    expect(listed(path)).toBeUndefined()
    expect(await helper(path, 'remount')).toMatchObject({ status: 32 })
    expect(await helper(path, 'ro,enable-ino32')).toMatchObject({ status: 0, err: '' })
    expect(listed(path)?.device).toBe(`${volume.cluster.host}:gv0`)
    expect(() => writeFileSync(join(path, 'g'), 'x')).toThrow(/EROFS/)
    expect(await helper(path, 'remount,rw,noexec')).toMatchObject({ status: 0 })
    expect(listed(path)?.options).toMatch(/^rw,noexec/)
    writeFileSync(join(path, 'g'), 'x')
  })

  test.skipIf(lacksPrograms('strace'))(
    'the client mounts before it leaves the process group, then releases the directory',
    async () => {
      const [path, start] = [directory('traced'), directory('start')]
      const trace = join(start, 'trace')
      const words = helperWords(path, 'pid-file=client.pid')
      const script = `cd '${start}'; strace -f -qq -e trace=mount,setsid -o trace "$@" >/dev/null 2>&1 &`
      const command = ['-c', script, 'sh', join(BIN, 'mount.glusterfs'), ...words]
      await succeed('sh', command, { env: volume.cluster.env })
      const pidFile = join(start, 'client.pid')
      const pid = () => readFileSync(pidFile, 'utf8').trim()
      const calls = () =>
        [...readFileSync(trace, 'utf8').matchAll(/^(\d+) +(\w+)\(/gm)].flatMap(call =>
          call[1] === pid() ? call[2] : [],
        )
      await until(
        'the client detaches',
        30_000,
        () => existsSync(pidFile) && calls().includes('setsid'),
      )
      expect(calls()).toEqual(['mount', 'setsid'])
      expect(readlinkSync(`/proc/${pid()}/cwd`)).toBe('/')
    },
  )

  test.each(['bricks', 'bricks/gv0-1', 'bricks/gv0-1/inside'])('no mount on %s', async name => {
    const { status, err } = await helper(directory(name), 'rw')
    expect([status, err]).toEqual([1, expect.stringContaining('overlaps the brick')])
    expect(listed(directory(name))).toBeUndefined()
  })

  test('a brick waits for a directory that its predecessor still locks', async () => {
    const brick = directory('locked')
    const [log, volfile] = ['log', 'vol'].map(suffix => `${brick}.${suffix}`) as [string, string]
    writeFileSync(volfile, 'not a volfile')
    const fd = openSync(brick, 'r')
    expect(flock(fd, LOCK_EX)).toBe(0)
    const flags = ['-N', '-f', volfile, '-l', log, '--brick-name', brick]
    const { status } = await run(join(BIN, 'glusterfsd'), flags).finally(() => closeSync(fd))
    expect(readFileSync(log, 'utf8')).toContain('is served by another process')
    expect(status).toBe(1)
  })

  longOnly(test)(
    'a stored bad value is served, and a rejected volfile shows in health',
    async () => {
      const { cluster } = volume
      const settings = ['server.root-squash', 'DISABLE', 'server.keepalive-time', '31337']
      await cluster.command('volume', 'set', 'gv0', ...settings)
      await cluster.stopGlusterd()
      const state = join(cluster.path, 'glusterd/vols/gv0/info')
      const text = readFileSync(state, 'utf8')
      writeFileSync(state, text.replace('DISABLE', 'abc').replace('=31337', '=abc'))
      await cluster.startGlusterd()
      const health = async () => (await cluster.gluster('pool', 'health')).out
      await until('health reports it', WAIT_MS, async () =>
        (await health()).includes('root-squash abc'),
      )
      expect(await health()).toContain('gluster volume reset gv0 OPTION')
      await cluster.command('volume', 'reset', 'gv0', 'server.root-squash', 'force')
      expect(await cluster.command('volume', 'info')).toContain('server.keepalive-time: abc')
      await until('the brick accepts', WAIT_MS, async () => !(await health()).includes('rejected'))
    },
    90_000,
  )
})
