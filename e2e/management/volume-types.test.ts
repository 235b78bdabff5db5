// Each volume type is created, started, mounted and used through the library. The long run also
// passes each through posix.test.ts.
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs/promises'
import { Cluster, longOnly, sized, succeed } from '@ashlar/testkit'
import { connect } from 'ashlar'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'
import { VOLUME_TYPES } from '../support/volume-types.ts'

const COPIES = sized(6, 100)
/** Several stripes of every type, and a partial one. */
const CONTENT = randomBytes(700_001)

/** The first three have end-to-end files of their own. Other types contain the graphs of the rest. */
const COVERED = sized(
  [
    'distributed',
    'replicated',
    'dispersed',
    'distributed-replicated',
    'striped',
    'distributed-striped',
    'striped-replicated',
  ],
  [],
)
const TYPES = VOLUME_TYPES.filter(({ name }) => !COVERED.includes(name))

longOnly(describe.skipIf(obstacle !== undefined))('volume types', () => {
  let cluster: Cluster
  beforeAll(async () => {
    cluster = await Cluster.start()
    await fs.writeFile(`${cluster.path}/messages`, CONTENT)
  })
  afterAll(async () => {
    await cluster?.[Symbol.asyncDispose]()
  })

  test.each(TYPES)('$name', async ({ name, shape, bricks, label, count }) => {
    await cluster.volume(name, bricks, {}, shape)
    const info = await cluster.command('volume', 'info', name)
    expect(info).toContain(`Type: ${label}\n`)
    expect(info).toContain(`Number of Bricks: ${count}\n`)

    const mount = await cluster.mount(name)
    const loop = `for i in \`seq -w 1 ${COPIES}\`; do cp -rp messages ${mount.path}/copy-test-$i; done`
    await succeed('bash', ['-ec', loop], { cwd: cluster.path })
    {
      await using library = await connect({
        server: cluster.host,
        port: cluster.port,
        volume: name,
      })
      const copies = await library.readdir('/')
      expect(copies).toHaveLength(COPIES)
      for (const copy of copies)
        expect((await library.readFile(`/${copy}`)).equals(CONTENT), copy).toBe(true)
      await library.mkdir('/a/b', { recursive: true })
      await library.writeFile('/a/b/new', CONTENT)
      await library.appendFile('/a/b/new', 'end')
      await library.rename('/a/b/new', '/a/moved')
    }
    const moved = await fs.readFile(`${mount.path}/a/moved`)
    expect(moved.equals(Buffer.concat([CONTENT, Buffer.from('end')]))).toBe(true)

    await succeed('bash', ['-ec', 'rm -r ./*'], { cwd: mount.path })
    for (let brick = 1; brick <= bricks; brick++) {
      const left = await fs.readdir(cluster.brickPath(name, brick))
      expect(left.filter(entry => !entry.startsWith('.glusterfs'))).toEqual([])
    }
    await mount.unmount()
    await cluster.command('volume', 'stop', name)
  })
})
