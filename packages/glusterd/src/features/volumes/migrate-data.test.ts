/** `trusted.distribute.migrate-data` through the client and brick graphs of real volumes. */

import { statSync } from 'node:fs'
import { Dict, type Env, Errno, parseVolfile, printVolfile, systemRandom } from '@ashlar/core'
import { errnoOf, good, type TestVolume, VolumeGraphs } from '@ashlar/testkit'
import { expect, it, onTestFinished } from 'vitest'
import { brickVolfile } from '../../model/volgen/brick.ts'
import { clientVolfile } from '../../model/volgen/client.ts'
import { newVolume } from './shape.ts'

const KEY = 'trusted.distribute.migrate-data'

const request = (client: TestVolume, path: string) =>
  client.setxattr(path, { [KEY]: Buffer.from('force') })

/** A volume of two subvolumes with a file at `path`, which a rename has left on the wrong one. */
async function setUp(bricks: number, counts = {}) {
  const graphs = new VolumeGraphs(bricks)
  onTestFinished(() => graphs.stop())
  const created = newVolume({ name: 'gv0', ...counts }, graphs.bricks, {
    random: systemRandom(),
  } as Env)
  const volume = {
    ...created,
    options: new Map(created.options).set('cluster.min-free-disk', '0%'),
  }
  await graphs.serve(volume.id, index => brickVolfile(volume, index, graphs.place))
  const client = await graphs.connect(clientVolfile(volume, 'trusted'))
  good(await client.mkdir('/d'))
  let path = '/d/0'
  await client.write(path, 'start')
  /** The file's permission bits on each brick. */
  const modes = () =>
    graphs.bricks.map(
      brick => (statSync(brick.path + path, { throwIfNoEntry: false })?.mode ?? 0) & 0o7777,
    )
  for (let n = 1; !modes().includes(0o1000); n++) {
    good(await client.rename(path, `/d/${n}`))
    path = `/d/${n}`
  }
  return { graphs, volume, client, path, modes }
}

it.each([
  ['replica', 4, { replica: 2 }],
  ['disperse', 6, { disperse: 3 }],
])('moves a file to its hashed %s set while the same client writes', async (_, bricks, counts) => {
  const { client, path, modes } = await setUp(bricks, counts)
  const expected = modes().map(mode => (mode === 0o1000 ? 0o644 : 0))
  const fd = await client.open(path)
  const migration = { done: false }
  const moving = request(client, path).finally(() => (migration.done = true))
  let content = 'start'
  while (!migration.done) {
    const record = ` ${content.length}`
    good(await client.writeFd(fd, record, content.length))
    good(await client.top.fsync(client.ctx, { fd, datasync: true }))
    content += record
  }
  fd.unref()
  good(await moving)
  expect(modes()).toEqual(expected)
  expect((await client.read(path)).toString()).toBe(content)
  expect(errnoOf(await request(client, path))).toBe(Errno.EEXIST)
  expect(errnoOf(await client.getxattr(path, KEY))).toBe(Errno.ENODATA)
})

it('refuses users, outside clients, directories, hard links and a leaving destination', async () => {
  const { graphs, volume, client, path, modes } = await setUp(2)
  const before = modes()
  const args = { loc: await client.loc(path), dict: new Dict().setString(KEY, '1'), flags: 0 }
  expect(errnoOf(await client.top.setxattr({ ...client.ctx, uid: 1000 }, args))).toBe(Errno.EPERM)
  const outsider = await graphs.connect(clientVolfile(volume, 'plain'))
  expect(errnoOf(await request(outsider, path))).toBe(Errno.EPERM)
  expect(errnoOf(await request(client, '/d'))).toBe(Errno.EOPNOTSUPP)
  good(await client.link(path, '/link'))
  expect(errnoOf(await request(client, path))).toBe(Errno.EOPNOTSUPP)
  good(await client.unlink('/link'))
  const leaving = `option decommissioned-bricks gv0-client-${before.indexOf(0o1000)}\n`
  const text = printVolfile(client.graph.volfile).replace('cluster/distribute\n', `$&${leaving}`)
  client.graph.reconfigure(parseVolfile(text))
  expect(errnoOf(await request(client, path))).toBe(Errno.EBUSY)
  expect(modes()).toEqual(before)
})
