// A volume grows by one brick with uneven layouts, which GlusterFS's client and rebalance then use.
import { describe, expect, test } from 'vitest'
import { hashBytes } from '../packages/xlators/src/cluster/distribute/hash.ts'
import { HOST, obstacle, Site, TREE, VOLUME } from './servers.ts'

const DIRECTORIES = 12

/** One name from each of `count` equal parts of the ring, so that few files are as even as many. */
function evenNames(prefix: string, count: number): string[] {
  const names = new Map<number, string>()
  for (let n = 0; names.size < count; n++)
    names.set(Math.floor((hashBytes(Buffer.from(prefix + n)) / 2 ** 32) * count), prefix + n)
  return [...names.values()]
}

/** The paths of the data files on the bricks. Linkto files are empty. */
async function placement(site: Site): Promise<string[]> {
  return (await site.in('/data', 'find brick*/d[0-9]* -type f -size +0')).split('\n')
}

const addBrick = (site: Site, n: number) =>
  site.gluster(`volume add-brick ${VOLUME} ${HOST}:/data/brick${n} force`)
const rebalance = (site: Site) => site.gluster(`--wait volume rebalance ${VOLUME} start force`)

/** Fills a volume of `sets` bricks, adds one, and checks the bounds. */
async function grow(site: Site, sets: number): Promise<void> {
  await site.gluster(`volume set ${VOLUME} cluster.min-free-disk 1%`)
  await site.mount('ours', '/mnt/ours')
  for (let d = 0; d < DIRECTORIES; d++) {
    const names = evenNames(`f${d}-`, 3 * sets).join(' ')
    await site.in('/mnt/ours', `mkdir d${d}; for f in ${names}; do echo $f > d${d}/$f; done`)
  }
  const tree = await site.in('/mnt/ours', TREE)
  const before = new Set(await placement(site))
  await addBrick(site, sets + 1)
  await rebalance(site)

  const after = await placement(site)
  const share = before.size / (sets + 1)
  const moved = after.filter(line => !before.has(line)).length
  const held = Array.from(
    { length: sets + 1 },
    (_, n) => after.filter(line => line.startsWith(`brick${n + 1}/`)).length,
  )
  process.stderr.write(
    `${sets} + 1: ${moved} of ${before.size} files moved; bricks hold ${held.join()}\n`,
  )
  expect(after).toHaveLength(DIRECTORIES * 3 * sets)
  expect(moved).toBeLessThan(1.5 * share)
  expect(held.filter(files => Math.abs(files - share) > 0.1 * share)).toEqual([])

  // Lookups come first, because a listing tells the client where each file is.
  await site.mount('glusterfs', '/mnt/theirs')
  await site.in(
    '/mnt/theirs',
    `stat ${after.map(line => line.replace(/^\w+\//, '')).join(' ')} >/dev/null`,
  )
  expect(await site.in('/mnt/theirs', TREE)).toBe(tree)
}

describe.skipIf(obstacle !== undefined)('a grown volume', { timeout: 600_000 }, () => {
  test("of 8 + 1 bricks serves GlusterFS's client, and GlusterFS grows it further", async () => {
    await using site = await Site.start('ours', 8)
    await grow(site, 8)
    const layouts = () =>
      site.in('/data', 'getfattr -n trusted.glusterfs.dht -e hex brick*/d[0-9]*')
    const planned = await layouts()
    await site.in('/mnt/theirs', 'for f in d{0..11}/new{0..8}; do echo $f > $f; done')
    const tree = await site.in('/mnt/theirs', TREE)
    expect(await layouts()).toBe(planned)
    expect(await site.in('/mnt/ours', `cat d{0..11}/new{0..8} >/dev/null\n${TREE}`)).toBe(tree)
    await site.in('/', 'umount /mnt/ours /mnt/theirs')

    await site.handOver('glusterfs')
    await addBrick(site, 10)
    const status = `/usr/sbin/gluster volume rebalance ${VOLUME} status`
    await site.gluster(`volume rebalance ${VOLUME} start force`)
    await site.in(
      '/',
      `timeout 100 bash -c 'until ${status} | grep -qE "completed|failed"; do sleep 0.5; done'`,
    )
    expect(await site.in('/', status)).toMatch(/ 0 +0 +completed/)
    expect((await placement(site)).filter(line => line.startsWith('brick10/'))).not.toEqual([])
    for (const kind of ['glusterfs', 'ours'] as const) {
      await site.mount(kind, `/mnt/${kind}`)
      expect(await site.in(`/mnt/${kind}`, TREE)).toBe(tree)
    }
  })

  test('of 32 + 1 bricks has moved only the share of the new one', async () => {
    await using site = await Site.start('ours', 1)
    await site.gluster('volume set all cluster.brick-multiplex on')
    await site.gluster(`volume add-brick ${VOLUME} ${HOST}:/data/brick{2..32} force`)
    await grow(site, 32)
  })
})
