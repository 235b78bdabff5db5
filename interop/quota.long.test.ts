// Quota: a handover in both directions, every volume type, the overshoot, and drift.
import { sampled } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { type Kind, obstacle, Site, VOLUME } from './servers.ts'

const MOUNT = '/mnt/volume'
const OTHER = '/mnt/other'
const TIMEOUT = { timeout: 400_000 }
const MIB = 1 << 20
const EXCEEDED = 'Disk quota exceeded'

const quota = (site: Site, words: string): Promise<string> =>
  site.gluster(`volume quota ${VOLUME} ${words}`)

/** A number from the XML of `list PATH`. */
async function listed(site: Site, path: string, field: string, verb = 'list'): Promise<number> {
  const xml = await quota(site, `${verb} ${path} --xml || true`)
  return Number(new RegExp(`<${field}>(\\d+)`).exec(xml)?.[1])
}

async function expectUsed(site: Site, path: string, bytes: number): Promise<void> {
  await expect
    .poll(() => listed(site, path, 'used_space'), { timeout: 60_000, interval: 500, message: path })
    .toBe(bytes)
}

/** Writes so many MiB, and returns the error message, if any. */
function put(site: Site, path: string, mebibytes: number, flags = ''): Promise<string> {
  return site.in(
    MOUNT,
    `dd if=/dev/zero of=${path} bs=128k count=${mebibytes * 8} oflag=sync status=none ${flags} 2>&1 || true`,
  )
}

async function size(site: Site, path: string): Promise<number> {
  return Number(await site.in(MOUNT, `df -B1 --output=size ${path} | tail -n 1`))
}

function rename(site: Site, from: string, to: string): Promise<string> {
  return site.in(MOUNT, `perl -e 'rename "${from}", "${to}" or print $!'`)
}

describe.skipIf(obstacle !== undefined)('a volume with quota', () => {
  test('goes from GlusterFS to Ashlar and back', TIMEOUT, async () => {
    await using site = await Site.start('glusterfs', 4, 'replica 2')
    const handOver = async (kind: Kind): Promise<void> => {
      const contents = 'find . -type f | sort | xargs sha256sum'
      const before = await site.in(MOUNT, contents)
      await site.unmount(MOUNT)
      await site.handOver(kind)
      await site.machine.script(
        `${kind === 'ours' ? 'bin' : '/usr/sbin'}/glusterfs -s server1 --volfile-id ${VOLUME} --use-readdirp=no ${MOUNT}`,
      )
      await site.in(MOUNT, 'find . -exec stat {} + >/dev/null')
      expect(await site.in(MOUNT, contents)).toBe(before)
    }
    await site.mount('glusterfs', MOUNT)
    await site.in(MOUNT, 'mkdir -p a/sub b c o')
    for (const words of [
      'enable',
      'soft-timeout 0',
      'hard-timeout 0',
      'limit-usage /a 10MB 50%',
      'limit-objects /o 5',
    ])
      await quota(site, words)
    await site.in(
      MOUNT,
      'for f in a/1 a/2 a/sub/3 a/sub/4 b/5; do head -c 1M /dev/urandom > $f; done',
    )
    await expectUsed(site, '/a', 4 * MIB)

    await handOver('ours')
    await expectUsed(site, '/a', 4 * MIB)
    expect(await listed(site, '/a', 'soft_limit_value')).toBe(5 * MIB)
    expect(await listed(site, '/o', 'hard_limit', 'list-objects')).toBe(5)
    expect(await put(site, 'a/big', 20)).toContain(EXCEEDED)
    await quota(site, 'limit-usage /b 8MB')
    await quota(site, 'limit-usage /a 12MB')
    await site.in(
      MOUNT,
      'rm a/big a/1; mv a/sub b/; mv b/5 a/; mkdir a/new; head -c 1M /dev/urandom >> a/2',
    )
    await put(site, 'a/new/6', 2)
    await expectUsed(site, '/a', 5 * MIB)

    await handOver('glusterfs')
    await expectUsed(site, '/a', 5 * MIB)
    await expectUsed(site, '/b', 2 * MIB)
    expect([await size(site, 'a'), await size(site, 'b')]).toEqual([12 * MIB, 8 * MIB])
    expect(await put(site, 'b/big', 30)).toContain(EXCEEDED)
    await site.in(MOUNT, 'rm b/big a/5')
    await quota(site, 'limit-usage /a 14MB')

    // GlusterFS has changed the volume, so Ashlar's own copy of the state is void.
    await site.in('/', 'rm -r /var/lib/glusterd/pool')
    await handOver('ours')
    await expectUsed(site, '/a', 4 * MIB)
    expect(await listed(site, '/a', 'hard_limit')).toBe(14 * MIB)
  })

  test.each(
    sampled(
      ['replicate', 'distributed-disperse', 'distributed-stripe'],
      [
        ['distribute', 2, ''],
        ['replicate', 3, 'replica 3 arbiter 1'],
        ['distributed-replicate', 4, 'replica 2'],
        ['disperse', 3, 'disperse 3'],
        ['distributed-disperse', 6, 'disperse 3'],
        ['stripe', 2, 'stripe 2'],
        ['distributed-stripe', 4, 'stripe 2'],
        ['striped-replicate', 4, 'stripe 2 replica 2'],
        ['distributed-striped-replicate', 8, 'stripe 2 replica 2'],
      ],
    ),
  )('has limits on type %s', TIMEOUT, async (_type, bricks, shape) => {
    await using site = await Site.start('ours', bricks, shape)
    await site.mount('ours', MOUNT)
    await site.in(MOUNT, 'mkdir -p a/sub small large o')
    for (const words of ['enable', 'limit-usage /a 10MB', 'limit-objects /o 4'])
      await quota(site, words)
    for (const name of ['1', '2', '3', '4', '5', '6'])
      expect(await put(site, `small/${name}`, 1)).toBe('')
    for (const name of ['1', '2', '3']) expect(await put(site, `large/${name}`, 5)).toBe('')
    expect(await rename(site, 'large', 'a/large')).toBe(EXCEEDED)
    expect(await rename(site, 'small', 'a/small')).toBe('')
    expect(await rename(site, 'large/1', 'a/1')).toBe(EXCEEDED)
    await expectUsed(site, '/a', 6 * MIB)
    await expectUsed(site, '/large', 15 * MIB)
    expect(await size(site, 'a/sub')).toBe(10 * MIB)

    expect(await put(site, 'a/big', 20)).toContain(EXCEEDED)
    expect(await listed(site, '/a', 'used_space')).toBeLessThanOrEqual(11 * MIB)
    expect(await site.in(MOUNT, 'touch a/new 2>&1 || true')).toContain(EXCEEDED)
    expect(await put(site, 'a/small/1', 1, 'conv=notrunc')).toBe('')
    await site.in(MOUNT, 'cat a/big >/dev/null; mv a/small/2 a/sub/renamed; rm a/big')
    expect(await put(site, 'a/again', 3)).toBe('')
    expect(
      await site.in(MOUNT, 'mkdir o/1 && touch o/2 && mkdir o/3 && touch o/4 2>&1 || ls o'),
    ).toMatch(/exceeded\n1\n2\n3$/)
    expect(await site.in(MOUNT, 'ls a')).toBe('again\nsmall\nsub')
  })

  test('lets eight writers exceed a limit by at most a tenth', TIMEOUT, async () => {
    await using site = await Site.start('ours', 4)
    for (const path of [MOUNT, OTHER]) await site.mount('ours', path)
    await site.in(MOUNT, 'mkdir a')
    for (const words of ['enable', 'limit-usage /a 100MB']) await quota(site, words)
    const errors = await site.in(
      '/',
      `for m in ${MOUNT} ${OTHER}; do for n in 1 2 3 4; do
  echo "$(dd if=/dev/zero of=$m/a/$(basename $m)$n bs=1M count=200 conv=fsync status=none 2>&1)" &
done; done; wait`,
    )
    expect(new Set(errors.split('\n').map(line => line.split(': ').at(-1)))).toEqual(
      new Set([EXCEEDED]),
    )
    const stored = Number(await site.in('/data', 'cat brick?/a/* | wc -c'))
    process.stderr.write(`${(stored / MIB).toFixed(1)} MiB are stored below a limit of 100 MiB\n`)
    expect(stored).toBeGreaterThanOrEqual(97 * MIB)
    expect(stored).toBeLessThanOrEqual(110 * MIB)

    const metrics = (): Promise<string> =>
      site.in(
        '/',
        'curl -s --unix-socket /var/run/gluster/glusterd-api.sock http://localhost/metrics',
      )
    await expect
      .poll(metrics, { timeout: 20_000 })
      .toContain(`ashlar_quota_used_bytes{volume="${VOLUME}",path="/a"} ${stored}`)
    await expect
      .poll(() => site.gluster('pool health || true'), { timeout: 20_000 })
      .toContain('Directory /a of volume')
    expect(await site.gluster(`volume status ${VOLUME}`)).toMatch(/Quota Daemon on localhost .* Y/)
  })

  test('is provisioned with its size as the limit, which grows with it', TIMEOUT, async () => {
    await using site = await Site.start('ours', 1)
    await site.in('/data', 'mkdir storage')
    await site.gluster('storage add server1:/data/storage force')
    await site.gluster(`volume stop ${VOLUME}`)
    await site.gluster(`volume delete ${VOLUME}`)
    await site.gluster(`volume provision ${VOLUME} distribute 8MB limit`)
    await site.mount('ours', MOUNT)
    expect(await size(site, '.')).toBe(8 * MIB)
    expect(await put(site, 'big', 10)).toContain(EXCEEDED)
    await site.gluster(`volume grow ${VOLUME} 4MB`)
    expect(await listed(site, '/', 'hard_limit')).toBe(12 * MIB)
    expect(await put(site, 'big', 10)).toBe('')
  })

  test('counts all blocks of a sharded file against / only', TIMEOUT, async () => {
    await using site = await Site.start('ours', 2)
    await site.gluster(`volume set ${VOLUME} features.shard on features.shard-block-size 4MB`)
    await site.mount('ours', MOUNT)
    await site.in(MOUNT, 'mkdir a')
    for (const words of ['enable', 'limit-usage / 20MB']) await quota(site, words)
    expect(await quota(site, 'limit-usage /a 10MB 2>&1')).toContain('only the first block')
    expect(await put(site, 'a/image', 30)).toContain(EXCEEDED)
    const used = await listed(site, '/', 'used_space')
    expect(used).toBeGreaterThanOrEqual(20 * MIB)
    expect(used).toBeLessThanOrEqual(1.06 * 20 * MIB)
    await expectUsed(site, '/a', 4 * MIB)
    await site.in(MOUNT, 'rm a/image')
    await expectUsed(site, '/', 0)
  })

  test('agrees with du after random changes, a rebalance and a killed brick', TIMEOUT, async () => {
    await using site = await Site.start('ours', 4, 'replica 2')
    await site.mount('ours', MOUNT)
    const limited = ['a', 'a/inner', 'b']
    await site.in(MOUNT, 'mkdir -p a/inner b free')
    await quota(site, 'enable')
    for (const path of limited) await quota(site, `limit-usage /${path} 1GB`)
    const churn = (seed: number): Promise<string> =>
      site.in(
        MOUNT,
        `set +e; RANDOM=${seed}; tops=(a a/inner b free)
pick() { path=\${tops[RANDOM % 4]}/d$((RANDOM % 3)); mkdir -p $path; file=$path/f$((RANDOM % 4)); }
for i in $(seq 300); do
  pick; from=$file; source=$path; pick
  case $((RANDOM % 8)) in
    0|1|2) dd if=/dev/zero of=$file bs=64k count=$((RANDOM % 4 + 1)) oflag=append conv=notrunc status=none ;;
    3) truncate -c -s '<64k' $file ;;
    4) rm -f $file ;;
    5) ln -f $from $file ;;
    6) mv $from $file ;;
    7) ((RANDOM % 3)) || mv $source $path/moved$i ;;
  esac 2>/dev/null
done; true`,
      )
    const agree = async (): Promise<void> => {
      for (const path of limited) {
        // du adds the directories and the blocks of xattrs, which quota does not count.
        const bytes = await site.in(
          MOUNT,
          `find ${path} -type f -print0 | du -cb --files0-from=- | tail -n 1 | cut -f 1`,
        )
        expect(Number(bytes)).toBeGreaterThan(0)
        await expectUsed(site, `/${path}`, Number(bytes))
      }
    }
    await churn(1)
    await agree()

    await site.gluster(`volume add-brick ${VOLUME} server1:/data/brick5 server1:/data/brick6 force`)
    await site.gluster(`volume rebalance ${VOLUME} start force`)
    await churn(2)
    await expect
      .poll(() => site.gluster(`volume rebalance ${VOLUME} status`), {
        timeout: 100_000,
        interval: 500,
      })
      .toContain('completed')
    await agree()

    await Promise.all([churn(3), site.killBrick(2)])
    await site.gluster(`volume start ${VOLUME} force`)
    await expect
      .poll(() => site.gluster(`volume heal ${VOLUME} info`), { timeout: 100_000, interval: 1000 })
      .not.toMatch(/entries: [^0]/)
    await agree()
  })
})
