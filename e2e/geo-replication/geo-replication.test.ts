/** Geo-replication between two volumes of one server, through its API's port. */

import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs/promises'
import {
  Cluster,
  defaultAccess,
  GeoSessionFixture,
  reservePortBlock,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { beforeAll, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

beforeAll(defaultAccess)

test.skipIf(obstacle !== undefined)(
  'a session copies a volume until its secondary is promoted',
  { timeout: 4 * WAIT_MS },
  async () => {
    await using cluster = await Cluster.start()
    await cluster.volume('gv0', 1)
    await cluster.volume('gv1', 1)
    await cluster.command('api', 'enable', 'port', String(await reservePortBlock()))
    const [from, to] = await Promise.all([cluster.mount('gv0'), cluster.mount('gv1')])
    const session = new GeoSessionFixture({ cluster, volume: 'gv0' }, { cluster, volume: 'gv1' })
    await fs.writeFile(`${from.path}/file`, 'first')
    await fs.writeFile(`${to.path}/other`, '')
    await session.pair()
    await expect(session.run('create')).rejects.toThrow(/gv1 is not empty/)
    expect(await session.run('create', 'no-verify', 'force')).toBe(
      'Creating geo-replication session between gv0 & 127.0.0.1::gv1 has been successful\n',
    )
    await session.run('start')
    await session.sync(WAIT_MS)
    expect(await fs.readFile(`${to.path}/file`, 'utf8')).toBe('first')
    expect(await fs.readdir(to.path)).toEqual(['file'])
    await expect(fs.writeFile(`${to.path}/new`, '')).rejects.toThrow(/EROFS/)
    expect(await session.run('status', 'detail')).toMatch(
      / Active +Changelog Crawl .* Yes .*\n\nLag: \d+ s\n/,
    )
    await expect(cluster.command('volume', 'stop', 'gv0')).rejects.toThrow(/sessions are active/)
    await expect(cluster.command('volume', 'delete', 'gv0')).rejects.toThrow(/sessions exist/)
    await expect(cluster.command('volume', 'set', 'gv1', 'read-only', 'off')).rejects.toThrow(
      /gv1 is a secondary/,
    )
    await expect(
      cluster.command('volume', 'set', 'gv0', 'features.shard', 'on', 'storage.gfid2path', 'off'),
    ).rejects.toThrow(/needs storage.gfid2path/)

    // The promotion interrupts a slow transfer.
    await session.run('config', 'bandwidth-limit', '500KB')
    await session.run('config', 'change-interval', '1')
    await session.sync(WAIT_MS)
    await fs.appendFile(`${from.path}/file`, randomBytes(20_000_000))
    const stored = `${cluster.brickPath('gv1', 1)}/file`
    await until('the first chunk', WAIT_MS, async () => (await fs.stat(stored)).size > 5)
    const promote = () => cluster.command('volume', 'geo-replication', 'gv1', 'promote')
    await cluster.command('volume', 'stop', 'gv1')
    await expect(promote()).rejects.toThrow(/cannot be rolled back. The volume is not started/)
    await cluster.command('volume', 'start', 'gv1')
    await promote()
    expect(await fs.readFile(stored, 'utf8')).toBe('first')
    await until('gv1 is writable', WAIT_MS, () =>
      fs.writeFile(`${to.path}/new`, '').then(() => true),
    )
    await until('the refusal', WAIT_MS, async () =>
      (await session.view()).fault?.cause.includes('promoted'),
    )
  },
)
