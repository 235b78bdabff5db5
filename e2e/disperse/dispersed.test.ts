// A 4+2 volume with real processes, under a mount: outages, the self-heal daemon, brick replacement.
import { rmSync } from 'node:fs'
import * as fs from 'node:fs/promises'
import {
  Cluster,
  SeededRandom,
  isAlive,
  longOnly,
  type Mount,
  signal,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

const TEST_MS = 150_000

describe.skipIf(obstacle !== undefined)('a 4+2 volume', () => {
  const content = new SeededRandom(1, 'content').bytes(5_000_003)
  let cluster: Cluster
  let mount: Mount
  const at = (name: string) => `${mount.path}/${name}`
  const place = (brick: number) => `${cluster.host}:${cluster.brickPath('gv0', brick)}`

  async function healInfo(): Promise<{ connected: boolean; entries: { path: string }[] }[]> {
    return JSON.parse(await cluster.command('volume', 'heal', 'gv0', 'info', '--json')).bricks
  }

  const healed = () =>
    until('all is healed', WAIT_MS, async () =>
      (await healInfo()).every(brick => brick.connected && brick.entries.length === 0),
    )

  async function kill(...bricks: number[]): Promise<void> {
    for (const brick of bricks) {
      const pid = cluster.brickPid('gv0', brick) as number
      signal(pid, 'SIGKILL')
      await until('the brick has exited', WAIT_MS, () => !isAlive(pid))
    }
  }

  /** Reads through a new mount, which has nothing cached. */
  async function expectIntactWithout(...bricks: number[]): Promise<void> {
    await kill(...bricks)
    const { path } = await cluster.mount('gv0')
    expect((await fs.readFile(`${path}/d/big`)).equals(content)).toBe(true)
    expect((await fs.readdir(`${path}/d`)).sort()).toEqual(['big', 'link', 'small'])
    expect(await fs.readFile(`${path}/d/link`, 'utf8')).toBe('one two')
  }

  beforeAll(async () => {
    cluster = await Cluster.start()
    await cluster.volume('gv0', 6, {}, ['disperse', '6', 'redundancy', '2'])
    mount = await cluster.mount('gv0')
  }, TEST_MS)
  afterAll(async () => {
    await cluster?.[Symbol.asyncDispose]()
  })

  test(
    'is filled with two bricks dead, healed, and read with two others dead',
    async () => {
      await kill(1, 2)
      await fs.mkdir(at('d'))
      await fs.writeFile(at('d/big'), content)
      await fs.writeFile(at('d/small'), 'one')
      await fs.appendFile(at('d/small'), ' two')
      await fs.symlink('small', at('d/link'))
      expect((await healInfo())[2]?.entries.map(entry => entry.path)).toContain('/d/big')
      await cluster.command('volume', 'start', 'gv0', 'force')
      await healed()
      await expectIntactWithout(3, 4)
    },
    TEST_MS,
  )

  longOnly(test)(
    'replace-brick and reset-brick rebuild a brick',
    async () => {
      await cluster.command('volume', 'start', 'gv0', 'force')
      await healed()
      await cluster.command('volume', 'replace-brick', 'gv0', place(1), place(7), 'commit', 'force')
      await healed()
      await cluster.command('volume', 'reset-brick', 'gv0', place(2), 'start')
      rmSync(cluster.brickPath('gv0', 2), { recursive: true })
      await cluster.command('volume', 'reset-brick', 'gv0', place(2), place(2), 'commit', 'force')
      await healed()
      await expectIntactWithout(5, 6)
    },
    TEST_MS,
  )
})
