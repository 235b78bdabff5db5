// One mount caches with long timeouts while another mount changes the files. The pauses here let real
// timeouts pass: without them, a short timeout would hide a missing notification.
import * as fs from 'node:fs/promises'
import { setTimeout } from 'node:timers/promises'
import {
  BEFORE_FALLBACK_MS,
  Cluster,
  type Mount,
  run,
  sampled,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'
import { VOLUME_TYPES } from '../support/volume-types.ts'

/** Longer than the time after a change for which a mount grants only short timeouts. */
const QUIET_MS = 3500
const SHORT_TIMEOUT_MS = 1200
const OLD_TIME = 1000

type Step = (directory: string) => Promise<unknown>
const read: Step = d => fs.readFile(`${d}/f`, 'utf8')
const list: Step = async d => (await fs.readdir(d)).sort()
const stat =
  (name: string): Step =>
  async d => {
    const { mode, size, nlink, uid, mtimeMs } = await fs.stat(`${d}/${name}`)
    return { mode, size, nlink, uid, mtimeMs }
  }

// biome-ignore format: one line for each kind of change
const CHANGES: Record<string, readonly [observe: Step, change: Step]> = {
  append: [read, d => fs.appendFile(`${d}/f`, 'more')],
  overwrite: [read, d => fs.writeFile(`${d}/f`, 'new', { flag: 'r+' })],
  'open with O_TRUNC': [read, d => fs.writeFile(`${d}/f`, '')],
  'write to a later stripe': [stat('f'), d => fs.truncate(`${d}/f`, 200_000)],
  chmod: [stat('f'), d => fs.chmod(`${d}/f`, 0o600)],
  'chmod of a directory': [stat('s'), d => fs.chmod(`${d}/s`, 0o700)],
  utimes: [stat('f'), d => fs.utimes(`${d}/f`, 1, 1)],
  link: [stat('f'), d => fs.link(`${d}/f`, `${d}/s/n`)],
  'overwrite with the old mtime, after a chmod': [read, async d => { await fs.chmod(`${d}/f`, 0o600); await fs.writeFile(`${d}/f`, 'new', { flag: 'r+' }); await fs.utimes(`${d}/f`, OLD_TIME, OLD_TIME) }],
  unlink: [stat('f'), d => fs.unlink(`${d}/f`)],
  create: [stat('n'), d => fs.writeFile(`${d}/n`, 'x')],
  mkdir: [d => fs.access(`${d}/n`), d => fs.mkdir(`${d}/n`)],
  'create, listed': [list, d => fs.writeFile(`${d}/n`, 'x')],
  'unlink, listed': [list, d => fs.unlink(`${d}/f`)],
  'rename, old name': [stat('f'), d => fs.rename(`${d}/f`, `${d}/n`)],
  'rename, new name': [stat('n'), d => fs.rename(`${d}/f`, `${d}/n`)],
  'rename, read by the new name': [d => fs.readFile(`${d}/n`, 'utf8'), d => fs.rename(`${d}/f`, `${d}/n`)],
  'rename of a directory': [stat('s/g'), d => fs.rename(`${d}/s`, `${d}/z`)],
  replace: [read, d => fs.rename(`${d}/s/g`, `${d}/f`)],
  'symlink swap': [d => fs.readlink(`${d}/l`), async d => { await fs.symlink('s', `${d}/n`); await fs.rename(`${d}/n`, `${d}/l`) }],
}

const outcome = (step: Step, directory: string) =>
  step(directory).then(
    value => JSON.stringify(value ?? 'ok'),
    (error: NodeJS.ErrnoException) => error.code,
  )

async function plant(writer: Mount, top: string) {
  for (const name of Object.keys(CHANGES)) {
    const directory = `${writer.path}/${top}/${name}`
    await fs.mkdir(`${directory}/s`, { recursive: true })
    await fs.writeFile(`${directory}/f`, 'old')
    await fs.utimes(`${directory}/f`, OLD_TIME, OLD_TIME)
    await fs.writeFile(`${directory}/s/g`, 'other')
    await fs.symlink('f', `${directory}/l`)
  }
}

/** True if `script` completes while the mount's process is stopped. */
async function isServedByKernel(mount: Mount, script: string) {
  process.kill(mount.pid as number, 'SIGSTOP')
  const running = run('bash', ['-ec', script])
  const result = await Promise.race([running, setTimeout(2000)])
  process.kill(mount.pid as number, 'SIGCONT')
  await running
  return result?.status === 0
}

/** Fills the reader's cache, and waits until the kernel serves it beyond the short timeout. */
async function cache(reader: Mount, top: string) {
  await setTimeout(QUIET_MS)
  await until('long timeouts', WAIT_MS, async () => {
    for (const [name, [observe]] of Object.entries(CHANGES))
      await outcome(observe, `${reader.path}/${top}/${name}`)
    await setTimeout(SHORT_TIMEOUT_MS)
    const path = `${reader.path}/${top}`
    return isServedByKernel(reader, `stat -c %s ${path}/chmod/f`)
  })
}

async function expectChangesSeen(writer: Mount, reader: Mount, top: string) {
  for (const [name, [observe, change]] of Object.entries(CHANGES)) {
    const [there, here] = [writer, reader].map(({ path }) => `${path}/${top}/${name}`)
    const before = await outcome(observe, there)
    await change(there)
    expect(await outcome(observe, there), name).not.toBe(before)
    await until(name, BEFORE_FALLBACK_MS, async () => {
      expect(await outcome(observe, here)).toBe(await outcome(observe, there))
      return true
    })
  }
}

describe.skipIf(obstacle !== undefined)('long kernel caching', { timeout: 300_000 }, () => {
  let cluster: Cluster
  beforeAll(async () => {
    cluster = await Cluster.start()
  })
  afterAll(async () => {
    await cluster?.[Symbol.asyncDispose]()
  })

  async function withMounts(
    { name, shape, bricks }: { name: string; shape: readonly string[]; bricks: number },
    work: (writer: Mount, reader: Mount) => Promise<void>,
  ) {
    await cluster.volume(name, bricks, {}, shape)
    const [writer, reader] = [await cluster.mount(name), await cluster.mount(name)]
    try {
      await plant(writer, 'top')
      await cache(reader, 'top')
      await work(writer, reader)
    } finally {
      await writer.unmount()
      await reader.unmount()
      await cluster.command('volume', 'stop', name)
    }
  }
  const replica3 = (name: string) => ({ name, shape: ['replica', '3'], bricks: 3 })

  test.each(sampled(['distributed-dispersed', 'distributed-striped-replicated'], VOLUME_TYPES))(
    'every change is seen on a $name volume',
    type => withMounts(type, (writer, reader) => expectChangesSeen(writer, reader, 'top')),
  )

  test('changes are seen after the bricks have restarted', () =>
    withMounts(replica3('restarted'), async (writer, reader) => {
      await cluster.command('volume', 'stop', 'restarted')
      await cluster.command('volume', 'start', 'restarted')
      for (const { path } of [writer, reader])
        await until('the reconnect', 30_000, () =>
          fs.writeFile(`${path}/probe`, '').then(() => true),
        )
      await expectChangesSeen(writer, reader, 'top')
    }))

  test('changes are seen after a graph switch', () =>
    withMounts(replica3('switched'), async (writer, reader) => {
      await cluster.command('volume', 'set', 'switched', 'performance.io-cache', 'on')
      await expectChangesSeen(writer, reader, 'top')
    }))

  test.each(sampled([0], [0, 1, 2]))(
    'changes are seen that the writer could not send to replica %i',
    index => {
      const name = `partition${index}`
      return withMounts(replica3(name), async (_, reader) => {
        const words = [`--xlator-option=${name}-client-${index}.remote-subvolume=/missing`]
        const writer = await cluster.mount(name, { words })
        await cluster.command('volume', 'set', name, 'cluster.self-heal-daemon', 'off')
        await cache(reader, 'top')
        await expectChangesSeen(writer, reader, 'top')
        await writer.unmount()
      })
    },
  )

  test('a mount whose brick stops replying drops its cache', () =>
    withMounts({ name: 'frozen', shape: [], bricks: 1 }, async (_, reader) => {
      const brick = cluster.brickPid('frozen', 1) as number
      process.kill(brick, 'SIGSTOP')
      let lookup: Promise<unknown> = Promise.resolve()
      try {
        await until('a lookup that waits for the brick', BEFORE_FALLBACK_MS, () => {
          lookup = fs.stat(`${reader.path}/top/chmod/f`)
          return Promise.race([lookup.then(() => false), setTimeout(1000, true)])
        })
      } finally {
        process.kill(brick, 'SIGCONT')
      }
      await expect(lookup).resolves.toMatchObject({ size: 3 })
    }))

  test('a cached file stays readable when another client removes it after the open', () =>
    withMounts(replica3('removed'), async (writer, reader) => {
      await using file = await fs.open(`${reader.path}/top/append/f`)
      await fs.unlink(`${writer.path}/top/append/f`)
      await setTimeout(SHORT_TIMEOUT_MS)
      expect(await file.readFile('utf8')).toBe('old')
    }))

  test('a directory that is in use as a working directory survives the loss of the cache', () =>
    withMounts(replica3('cwd'), async (writer, reader) => {
      const script = `cd ${reader.path}/top/chmod/s; setfattr -n user.a -v 1 ${writer.path}/top/chmod; sleep 1; pwd -P; /bin/pwd`
      const { out } = await run('bash', ['-ec', script])
      expect(out).toBe(`${reader.path}/top/chmod/s\n`.repeat(2))
    }))

  test('an open directory lists new entries although its mtime is restored', () =>
    withMounts(replica3('rewound'), async (writer, reader) => {
      const script = `
import os, sys, time
there, here = sys.argv[1:]
fd = os.open(here, os.O_RDONLY)
mtime = os.stat(there).st_mtime_ns
for name in 'abc':
    os.listdir(fd)
    os.mkdir(there + '/' + name)
    os.utime(there, ns=(mtime, mtime))
    while name not in os.listdir(fd):
        time.sleep(0.01)`
      const paths = [writer, reader].map(({ path }) => `${path}/top/create`)
      const seconds = String((3 * BEFORE_FALLBACK_MS) / 1000)
      expect((await run('timeout', [seconds, 'python3', '-c', script, ...paths])).status).toBe(0)
    }))

  test('an explicit timeout turns long caching off', () =>
    withMounts({ name: 'explicit', shape: [], bricks: 1 }, async () => {
      const mount = await cluster.mount('explicit', { words: ['--attribute-timeout=1'] })
      await setTimeout(QUIET_MS)
      await fs.stat(`${mount.path}/top/chmod/f`)
      await setTimeout(SHORT_TIMEOUT_MS)
      expect(await isServedByKernel(mount, `stat ${mount.path}/top/chmod/f`)).toBe(false)
      await mount.unmount()
    }))
})
