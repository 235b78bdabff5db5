// Striped volumes with real processes: dead bricks, healing, and changes of their bricks.
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs/promises'
import { lgetxattr } from '@ashlar/sys'
import {
  Cluster,
  isAlive,
  readToEnd,
  sampled,
  signal,
  succeed,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { connect } from 'ashlar'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

const CONTENT = randomBytes(1_000_003)
const NAMES = ['a', 'b', 'c', 'd/e', 'd/f', 'd/g']

describe.skipIf(obstacle !== undefined)('striped volumes', () => {
  let cluster: Cluster
  beforeAll(async () => {
    cluster = await Cluster.start()
  })
  afterAll(async () => {
    await cluster?.[Symbol.asyncDispose]()
  })

  const open = (volume: string) => connect({ server: cluster.host, port: cluster.port, volume })
  const place = (volume: string, n: number) => `${cluster.host}:${cluster.brickPath(volume, n)}`
  const volume = (...words: string[]) => cluster.command('volume', ...words)
  const errorOf = async (...words: string[]) => (await cluster.gluster('volume', ...words)).err

  async function kill(name: string, bricks: readonly number[]): Promise<void> {
    const pids = bricks.map(brick => cluster.brickPid(name, brick) as number)
    for (const pid of pids) signal(pid, 'SIGKILL')
    await until('the bricks are dead', WAIT_MS, () => !pids.some(isAlive))
  }

  async function fill(name: string): Promise<void> {
    await using client = await open(name)
    await client.mkdir('/d')
    for (const file of NAMES) await client.writeFile(`/${file}`, CONTENT)
  }

  async function expectWhole(name: string): Promise<void> {
    await using client = await open(name)
    for (const file of NAMES)
      expect((await client.readFile(`/${file}`)).equals(CONTENT), file).toBe(true)
  }

  async function pendingHeals(name: string): Promise<number[]> {
    const { bricks } = JSON.parse(await volume('heal', name, 'info', '--json'))
    return bricks.map((brick: { connected: boolean; entries: unknown[] }) =>
      brick.connected ? brick.entries.length : -1,
    )
  }

  async function heal(name: string): Promise<void> {
    await until('nothing is left to heal', WAIT_MS, async () =>
      (await pendingHeals(name)).every(count => count === 0),
    )
  }

  test.each(
    sampled(
      ['distributed'],
      [
        ['single', 4],
        ['distributed', 8],
      ],
    ),
  )('%s: is filled with a brick of each set dead, healed, and read from those', async (name, n) => {
    await cluster.volume(name, n, {}, ['stripe', '2', 'replica', '2'])
    const bricks = Array.from({ length: n }, (_, i) => i + 1)
    const [odd, even] = [bricks.filter(i => i % 2 === 1), bricks.filter(i => i % 2 === 0)]
    await kill(name, odd)
    await fill(name)
    expect((await pendingHeals(name)).map(Math.sign)).toEqual(bricks.map(i => (i % 2 ? -1 : 1)))
    await volume('start', name, 'force')
    await heal(name)
    await kill(name, even)
    await expectWhole(name)
    await volume('stop', name)
  })

  test('a file whose second block is lost during a read ends with an error, not early', async () => {
    await cluster.volume('cut', 2, {}, ['stripe', '2'])
    const mount = await cluster.mount('cut', { words: ['--attribute-timeout=600'] })
    await fs.writeFile(`${mount.path}/file`, CONTENT.subarray(0, 200_000), { flush: true })
    const file = await fs.open(`${mount.path}/file`)
    await file.stat()
    signal(cluster.brickPid('cut', 2) as number, 'SIGSTOP')
    const outcome = readToEnd(file).then(
      data => data.length,
      (error: NodeJS.ErrnoException) => error.code,
    )
    // The first block is on the other brick.
    const { buffer } = await file.read(Buffer.alloc(100), 0, 100, 0)
    expect(buffer).toEqual(CONTENT.subarray(0, 100))
    await kill('cut', [2])
    expect(await outcome).toBe('ENOTCONN')
    await file.close()
    await mount.unmount()
    await volume('stop', 'cut')
  })

  test('a plain stripe with a dead brick or a missing piece returns errors, not zeros', async () => {
    await cluster.volume('plain', 2, {}, ['stripe', '2'])
    await fill('plain')
    await kill('plain', [2])
    const mount = await cluster.mount('plain')
    expect((await fs.readdir(mount.path)).toSorted()).toEqual(['a', 'b', 'c', 'd'])
    await expect(fs.readFile(`${mount.path}/a`)).rejects.toMatchObject({ code: 'ENOTCONN' })
    await volume('start', 'plain', 'force')
    await expectWhole('plain')

    const piece = `${cluster.brickPath('plain', 2)}/b`
    const gfid = (lgetxattr(piece, 'trusted.gfid') as Buffer).toString('hex')
    const handles = `${cluster.brickPath('plain', 2)}/.glusterfs/${gfid.slice(0, 2)}/${gfid.slice(2, 4)}`
    await succeed('find', [handles, '-samefile', piece, '-delete'])
    await fs.rm(piece)
    await until('the missing piece is noticed', WAIT_MS, () =>
      fs.readFile(`${mount.path}/b`).then(
        () => Promise.reject(new Error('a file with a missing piece was read')),
        (error: NodeJS.ErrnoException) => error.code === 'EIO',
      ),
    )
    await succeed('rm', [`${mount.path}/b`])
    expect(await fs.readdir(mount.path)).not.toContain('b')
    await mount.unmount()
    expect(
      await errorOf(
        'replace-brick',
        'plain',
        place('plain', 2),
        place('plain', 3),
        'commit',
        'force',
      ),
    ).toContain('no other brick has the data')
    expect(await errorOf('remove-brick', 'plain', place('plain', 2), 'force')).toContain(
      'Removing brick from a stripe volume is not allowed',
    )
    await volume('stop', 'plain')
  })

  test('gains replicas, has bricks replaced and reset, and gains and loses a stripe', async () => {
    const name = 'grown'
    const at = (...bricks: number[]) => bricks.map(brick => place(name, brick))
    await cluster.volume(name, 2, { 'cluster.stripe-block-size': '16KB' }, ['stripe', '2'])
    await fill(name)
    await volume('add-brick', name, 'replica', '2', ...at(3, 4), 'force')
    expect(await volume('info', name)).toContain('Number of Bricks: 1 x 2 x 2 = 4\n')
    await heal(name)

    await volume('replace-brick', name, ...at(2, 5), 'commit', 'force')
    await volume('reset-brick', name, ...at(1), 'start')
    await fs.rm(cluster.brickPath(name, 1), { recursive: true })
    await volume('reset-brick', name, ...at(1, 1), 'commit', 'force')
    await heal(name)
    await volume('remove-brick', name, 'replica', '1', ...at(3, 4), 'force')
    expect(await volume('info', name)).toContain('Type: Stripe\n')
    await expectWhole(name)

    expect(await errorOf('add-brick', name, ...at(6), 'force')).toContain('with count 2')
    expect(await errorOf('add-brick', name, 'stripe', '3', ...at(6), 'force')).toContain(
      'Changing the stripe count',
    )
    await volume('add-brick', name, 'stripe', '2', ...at(6, 7), 'force')
    expect(await volume('info', name)).toContain('Type: Distributed-Stripe\n')
    await expectWhole(name)
    expect(await errorOf('remove-brick', name, ...at(5, 6), 'force')).toContain('same subvol')
    await volume('remove-brick', name, ...at(6, 7), 'force')
    await expectWhole(name)
    await volume('stop', name)
  })

  test('bad counts and block sizes are rejected', async () => {
    const create = (...words: string[]) =>
      errorOf('create', 'bad', ...words, ...[1, 2, 3].map(n => place('bad', n)), 'force')
    expect(await create('stripe', '1')).toContain('stripe count should be greater than 1')
    expect(await create('stripe', '2')).toContain('not a multiple of stripe count')
    expect(await create('stripe', '3', 'replica', '3')).toContain("doesn't match required count")
    expect(await create('stripe', '3', 'disperse')).toContain('striped-dispersed')
    expect(await create('stripe', '3')).toBe('')
    for (const size of ['8KB', '16385', '*.iso:', '2GB'])
      expect(await errorOf('set', 'bad', 'cluster.stripe-block-size', size)).toContain(
        '16KB to 1GB',
      )
  })
})
