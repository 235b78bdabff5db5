/** The graphs of a snapshot, over bricks that were a live volume before. */

import { lstatSync, readdirSync, utimesSync } from 'node:fs'
import { join } from 'node:path'
import { type AnyXlatorDefinition, type Env, Errno, parseVolfile, systemRandom } from '@ashlar/core'
import { good, VolumeGraphs } from '@ashlar/testkit'
import { xlators } from '@ashlar/host'
import { describe, expect, it, onTestFinished } from 'vitest'
import { brickVolfile } from '../../model/volgen/brick.ts'
import { clientVolfile } from '../../model/volgen/client.ts'
import {
  snapshotBrickVolfile,
  snapshotClientVolfile,
  snapshotHealVolfile,
} from '../../model/volgen/snapshot.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { newVolume } from '../volumes/shape.ts'

const ENV = { random: systemRandom() } as Env
const TYPES = [
  ['distributed', 2, {}],
  ['arbiter', 3, { replica: 3, arbiter: 1 }],
  ['distributed-dispersed', 6, { disperse: 3 }],
  ['distributed-striped-replicated', 8, { stripe: 2, replica: 2 }],
  ['sharded distributed-replicated', 4, { replica: 2 }],
  ['sharded dispersed', 3, { disperse: 3 }],
] as const
const SHARD = xlators.get('features/shard') as AnyXlatorDefinition
const SMALL_BLOCKS = {
  ...SHARD,
  options: { ...SHARD.options, 'shard-block-size': { kind: 'size', default: '64KB', doc: '' } },
}
const CONTENT = '0123456789'.repeat(30_000)

function setUp(
  count: number,
  counts: object,
  options: Record<string, string> = {},
): [VolumeGraphs, Volume] {
  const graphs = new VolumeGraphs(count, { definitions: [SMALL_BLOCKS] })
  onTestFinished(() => graphs.stop())
  const created = newVolume({ name: 'gv0', ...counts }, graphs.bricks, ENV)
  return [
    graphs,
    { ...created, options: new Map([...created.options, ...Object.entries(options)]) },
  ]
}

/** The ctime reveals any change. Listing a directory here updates its atime, so only those of files count. */
function stateOf(root: string): string[] {
  return readdirSync(root, { recursive: true, withFileTypes: true }).map(entry => {
    const path = join(entry.parentPath, entry.name)
    const { ctimeNs, atimeNs } = lstatSync(path, { bigint: true })
    return `${path} ${ctimeNs} ${entry.isFile() ? atimeNs : ''}`
  })
}

describe('an active snapshot', () => {
  it.each(TYPES)(
    'of a %s volume is read without any change on its bricks',
    async (type, count, counts) => {
      const [graphs, volume] = setUp(
        count,
        counts,
        type.startsWith('sharded') ? { 'features.shard': 'on' } : {},
      )
      await graphs.serve(volume.id, index => brickVolfile(volume, index, graphs.place))
      const writer = await graphs.connect(clientVolfile(volume, 'trusted'))
      good(await writer.mkdir('/d'))
      await writer.write('/d/new', CONTENT)
      good(await writer.rename('/d/new', '/d/file'))
      await graphs.stopGraphs()
      for (const { path } of graphs.bricks) {
        // With an atime before its mtime, relatime would record the next read.
        if (readdirSync(`${path}/d`).includes('file')) utimesSync(`${path}/d/file`, 1, 2)
      }
      const before = stateOf(graphs.place.workDirectory)

      await graphs.serve(volume.id, index => snapshotBrickVolfile(volume, index, 'active'))
      const reader = await graphs.connect(snapshotClientVolfile(volume, 'plain'))
      expect(await reader.names('/d')).toContain('file')
      const fd = await reader.open('/d/file', 0)
      const read = await reader.top.readv(reader.ctx, { fd, size: 2 ** 20, offset: 0, flags: 0 })
      expect(good(read).data.toString() === CONTENT).toBe(true)
      fd.unref()
      // This client has the password, and no features/read-only.
      const trusted = await graphs.connect(clientVolfile(volume, 'trusted'))
      expect(await trusted.mkdir('/e')).toMatchObject({ errno: Errno.EROFS })
      expect(await trusted.unlink('/d/file')).toMatchObject({ errno: Errno.EROFS })
      await graphs.stopGraphs()
      expect(stateOf(graphs.place.workDirectory)).toEqual(before)
    },
  )
})

describe('a settling snapshot', () => {
  it("is writable with the volume's password, and admits no address", async () => {
    const [graphs, volume] = setUp(2, { replica: 2 }, { 'auth.allow': '127.*' })
    const volfile = (index: number): string => snapshotBrickVolfile(volume, index, 'settling')
    await graphs.serve(volume.id, volfile)
    good(await (await graphs.connect(clientVolfile(volume, 'trusted'))).mkdir('/d'))
    expect(volfile(0)).not.toContain('auth.addr')
  })

  it("is healed even if the origin's self-heal daemon is off", () => {
    const [, volume] = setUp(2, { replica: 2 }, { 'cluster.self-heal-daemon': 'off' })
    const { nodes } = parseVolfile(snapshotHealVolfile(volume) ?? '')
    expect(
      nodes.find(({ type }) => type === 'cluster/replicate')?.options.get('self-heal-daemon'),
    ).toBe('enable')
  })
})
