/** GlusterFS 11, from a Debian 13 root: its clients, its servers, and takeovers. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  bootstrapDebian,
  Machine,
  poolSkipReason,
  programObstacle,
  skipReason,
  TestPool,
  until,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type Kind, Site, TREE } from './servers.ts'
import { takeOverAndHandBack } from './takeover.ts'

const PACKAGES = 'glusterfs-server,attr,procps,iproute2,etcd-server'
const STEP_MS_MAX = 900_000
const SOON = { timeout: 90_000, interval: 500 }
const KINDS = ['ours', 'glusterfs'] as const
const SHAPES = [
  ['distributed', 2, ''],
  ['distributed-replicated', 4, 'replica 2'],
  ['arbiter', 3, 'replica 3 arbiter 1'],
  ['dispersed', 3, 'disperse 3 redundancy 1'],
] as const
/** Creates /run/tree, with new contents each time. */
const CREATE_TREE = `rm -rf /run/tree; mkdir -p /run/tree/a/b; cd /run/tree
  for i in $(seq 0 9); do head -c $((i * i * 4099)) /dev/urandom | tee f$i > a/b/é$i; done
  ln f1 a/link; ln -s ../f2 a/symlink; chown 7:8 f3; chmod 640 f4; setfattr -n user.colour -v red f5 a`

const prepared = process.env['ASHLAR_GLUSTERFS_11_ROOT']
const reason =
  poolSkipReason() ??
  (prepared === undefined ? skipReason('GlusterFS 11', programObstacle('debootstrap')) : undefined)

/** GlusterFS's mount returns before it has reached all bricks. */
async function mountBoth(site: Site, bricks: number) {
  for (const kind of KINDS) await site.mount(kind, `/mnt/${kind}`)
  const connected = "cat .meta/graphs/active/*-client-*/private | grep -c '^connected = 1'"
  await expect.poll(() => site.in('/mnt/glusterfs', connected), SOON).toBe(String(bricks))
}

async function expectTree(site: Site, name: string) {
  const expected = await site.in('/run/tree', TREE)
  for (const kind of KINDS)
    expect(await site.in(`/mnt/${kind}/${name}`, TREE), `${kind} reads ${name}`).toBe(expected)
}

/** Starts sweeps, because GlusterFS's daemon has one only every 10 minutes. */
function healed(site: Site, bricks: number) {
  return until('all bricks are healed', SOON.timeout, async () => {
    const info = await site.gluster('volume heal gv0 info')
    if (info.match(/entries: 0$/gm)?.length === bricks) return true
    await site.run('volume heal gv0')
    throw new Error(info)
  })
}

describe.skipIf(reason !== undefined)('GlusterFS 11', { timeout: STEP_MS_MAX }, () => {
  let system: string

  beforeAll(async () => {
    system = prepared ?? mkdtempSync(join(tmpdir(), 'ashlar-eleven-'))
    if (prepared === undefined) await bootstrapDebian(system, 'trixie', PACKAGES)
    await using machine = await Machine.start(system)
    expect(await machine.script('/usr/sbin/glusterfs --version')).toMatch(/^glusterfs 11\./)
  }, STEP_MS_MAX)
  afterAll(() => {
    if (prepared === undefined) rmSync(system, { recursive: true, force: true })
  }, STEP_MS_MAX)

  describe.each(KINDS)('with the server %s', server => {
    test.each(SHAPES)('both clients share a volume of the type %s', async (_, bricks, shape) => {
      await using site = await Site.start(server, bricks, shape, system)
      await mountBoth(site, bricks)
      for (const kind of KINDS) {
        await site.in('/', `${CREATE_TREE}; cp -a /run/tree /mnt/${kind}/by-${kind}`)
        await expectTree(site, `by-${kind}`)
      }
      expect(await site.in('/mnt', 'stat -f -c %b ours')).toBe(
        await site.in('/mnt', 'stat -f -c %b glusterfs'),
      )
      await site.in('/mnt', 'rm -r ours/by-glusterfs glusterfs/by-ours')
      expect(await site.in('/data', "find . -name 'by-*'")).toBe('')
      if (shape !== '') await healed(site, bricks)
    })
  })

  test('a server with quota and shards is taken over and handed back', async () => {
    await using site = await Site.start('glusterfs', 4, 'replica 2', system)
    const fill = (kind: Kind) =>
      site.in(
        '/',
        `${CREATE_TREE}; rm -rf /mnt/${kind}/tree; cp -a /run/tree /mnt/${kind}/
        head -c 9000000 /dev/urandom | tee -a /run/large >> /mnt/${kind}/large`,
      )
    const info = async () =>
      (await site.gluster('volume info gv0'))
        .split('\n')
        .filter(line => !line.startsWith('nfs.disable'))
        .toSorted()
    async function expectWhole(server: Kind) {
      await expectTree(site, 'tree')
      for (const kind of KINDS) await site.in(`/mnt/${kind}`, 'cmp large /run/large')
      await healed(site, 4)
      await expect(
        site.in(`/mnt/${server}`, 'dd if=/dev/zero of=limited/over bs=128k count=24 oflag=sync'),
      ).rejects.toThrow('quota exceeded')
      await site.in(`/mnt/${server}`, 'rm -f limited/over')
      expect(await site.gluster('volume quota gv0 list')).toMatch(/^\/limited +1.0MB/m)
    }
    async function handOver(server: Kind) {
      for (const kind of KINDS) await site.unmount(`/mnt/${kind}`)
      await site.handOver(server)
      await mountBoth(site, 4)
      await expectWhole(server)
    }

    await site.gluster('volume set gv0 features.shard on features.shard-block-size 4MB')
    for (const words of ['enable', 'soft-timeout 0', 'hard-timeout 0'])
      await site.gluster(`volume quota gv0 ${words}`)
    await mountBoth(site, 4)
    await site.in('/mnt/glusterfs', 'mkdir limited')
    await site.gluster('volume quota gv0 limit-usage /limited 1MB')
    await fill('glusterfs')
    // With sharding, the GlusterFS mount that has written a file does not show the mtime that it set.
    for (const kind of KINDS) await site.unmount(`/mnt/${kind}`)
    await mountBoth(site, 4)
    await expectWhole('glusterfs')
    const before = await info()

    await handOver('ours')
    expect(await info()).toEqual(before)
    expect(await site.gluster('volume get all cluster.op-version')).toContain('110000')
    await site.gluster('volume check gv0')
    await site.gluster('volume set gv0 network.ping-timeout 30')
    await site.gluster('volume create new server1:/data/new{1,2} force')
    await fill('ours')

    await handOver('glusterfs')
    expect(await info()).toContain('network.ping-timeout: 30')
    await site.gluster('volume start new')
    await site.in('/mnt', 'mkdir new; /usr/sbin/glusterfs -s server1 --volfile-id new /mnt/new')
    await expect
      .poll(() => site.in('/mnt/new', 'echo text > f; cat /data/new?/f'), SOON)
      .toBe('text')
  })

  test('three servers are taken over and handed back under a writer', async () => {
    await using pool = await TestPool.create({ system })
    await takeOverAndHandBack(pool)
  })
})
