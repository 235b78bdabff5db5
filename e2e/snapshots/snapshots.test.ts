// The life of one snapshot, with real processes. Types, pools and crashes are in snapshots.long.test.ts.
import { existsSync, readdirSync } from 'node:fs'
import { open, readFile, rm, writeFile } from 'node:fs/promises'
import { Cluster, defaultAccess, longOnly } from '@ashlar/testkit'
import { beforeAll, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

beforeAll(defaultAccess)

longOnly(test.skipIf(obstacle !== undefined))(
  'a snapshot brings deleted files back',
  { timeout: 90_000 },
  async () => {
    await using cluster = await Cluster.start()
    const run = (words: string) => cluster.command(...words.split(' '))
    const refusal = async (words: string) => (await cluster.gluster(...words.split(' '))).err
    await cluster.volume('gv0', 2, {}, ['replica', '2'])
    const live = await cluster.mount('gv0')
    await writeFile(`${live.path}/kept`, 'before')
    {
      // An open file has a dirty mark, which makes the snapshot settle.
      await using file = await open(`${live.path}/open`, 'w')
      await file.write('synced')
      await file.sync()
      expect(await run('snapshot create s1 gv0 no-timestamp')).toContain('Snap s1 created')
      await file.write(' and later')
    }
    await rm(`${live.path}/kept`)

    await run('snapshot activate s1')
    const frozen = await cluster.mount('/snaps/s1/gv0')
    expect(await readFile(`${frozen.path}/open`, 'utf8')).toBe('synced')
    await expect(writeFile(`${frozen.path}/new`, '')).rejects.toMatchObject({ code: 'EROFS' })
    expect(await run('snapshot status s1')).toMatch(/Brick Running +: +Yes[^]*Space Held +: +\d/)

    expect(await refusal('snapshot restore s1')).toContain('needs to be stopped')
    await run('volume stop gv0')
    expect(await refusal('volume delete gv0')).toContain('has snapshots: s1')
    await run('snapshot restore s1')
    const brick = cluster.brickPath('gv0', 1)
    expect(await readFile(`${brick}/kept`, 'utf8')).toBe('before')
    expect(await readFile(`${brick}/open`, 'utf8')).toBe('synced')

    await run('snapshot clone copy s1')
    await run('snapshot delete s1')
    expect(readdirSync(`${brick}/.glusterfs/snapshots`, { recursive: true })).toEqual(['deleted'])
    expect(existsSync(`${brick}-copy/kept`)).toBe(true)
  },
)
