// Sharded volumes: a handover in both directions, and images under outages and rebalance.
import { existsSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { type Kind, obstacle, Site, VOLUME } from './servers.ts'

const MOUNT = '/mnt/volume'
const EXPECTED = '/run/expected'
const TIMEOUT = { timeout: 400_000 }
const QEMU = existsSync('/usr/bin/qemu-img')
/** The fsx program of xfstests, which no distribution that CI uses packages. */
const FSX = process.env['ASHLAR_FSX']
if (!QEMU) process.stderr.write('no image test: qemu-utils is not installed\n')
if (FSX === undefined) process.stderr.write('no fsx test: ASHLAR_FSX is not set\n')

/** No truncation is to a multiple of the block size, at which GlusterFS loses data. */
const images = (prefix: string): string => `
cp /run/source ${prefix}full
truncate -s 50M ${prefix}sparse
dd if=/run/source of=${prefix}sparse bs=1M count=1 seek=21 conv=notrunc status=none
fallocate -l 13M ${prefix}preallocated
dd if=/run/source of=${prefix}preallocated bs=1M count=2 seek=7 conv=notrunc status=none
cp /run/source ${prefix}truncated
truncate -s 5000000 ${prefix}truncated
truncate -s 9M ${prefix}truncated`

/** Changes the images that the other implementation has written. */
const changes = (prefix: string): string => `
cat /run/source >> ${prefix}full
dd if=/run/source of=${prefix}sparse bs=1M count=3 seek=30 conv=notrunc status=none
chmod 600 ${prefix}sparse
test $(stat -c %s ${prefix}sparse) = ${50 << 20}
rm ${prefix}preallocated`

async function shardedSite(kind: Kind, bricks: number, shape: string): Promise<Site> {
  const site = await Site.start(kind, bricks, shape)
  await site.gluster(`volume set ${VOLUME} features.shard on`)
  await site.gluster(`volume set ${VOLUME} features.shard-block-size 4MB`)
  await site.in('/', `mkdir ${EXPECTED}; head -c 10M /dev/urandom > /run/source`)
  await site.mount(kind, MOUNT)
  return site
}

function until(site: Site, condition: string): Promise<string> {
  return site.in('.', `timeout 100 bash -c 'until ${condition}; do sleep 0.2; done'`)
}

describe.skipIf(obstacle !== undefined)('a sharded volume', () => {
  test('goes from GlusterFS to Ashlar and back', TIMEOUT, async () => {
    await using site = await shardedSite('glusterfs', 4, 'replica 2')
    const both = async (script: string): Promise<void> => {
      for (const folder of [EXPECTED, MOUNT]) await site.in(folder, `set -e\n${script}`)
    }
    const handOver = async (kind: Kind): Promise<void> => {
      await site.unmount(MOUNT)
      await site.handOver(kind)
      await site.mount(kind, MOUNT)
      expect(await site.in('/', `diff -r ${EXPECTED} ${MOUNT} || true`)).toBe('')
    }
    await both(images('a-'))
    await handOver('ours')
    await both(changes('a-') + images('b-'))
    await handOver('glusterfs')
    const mebibytes = await site.in(MOUNT, 'du -m b-full b-preallocated b-sparse | cut -f 1')
    const [full, preallocated, sparse] = mebibytes.split('\n').map(Number)
    expect([full, preallocated].map(each => Math.floor(Number(each) / 2))).toEqual([5, 6])
    expect(sparse).toBeLessThan(3)
    await both(changes('b-'))
    await handOver('ours')

    for (const words of ['set gv0 features.shard off', 'reset gv0 features.shard', 'reset gv0'])
      expect(await site.run(`volume ${words}`), words).toBe(1)
    await site.in(MOUNT, 'rm *')
    await until(site, 'test -z "$(find /data/brick?/.shard -type f)"')
    await site.gluster(`volume set ${VOLUME} features.shard off`)
  })

  test(
    'serves the library, and shows writes to a mount that caches the file',
    TIMEOUT,
    async () => {
      await using site = await shardedSite('ours', 2, '')
      await site.mount('ours', '/mnt/other')
      const library = await site.machine.script('node interop/library-work.mjs server1 gv0')
      expect(JSON.parse(library)).toMatchObject({ bigIsSame: true, end: 'END', links: 2 })
      await site.in(MOUNT, 'cp /run/source image; truncate -s 30M image')
      // An overwrite, a write into a hole, and an append. The kernel caches only a quiet file for long.
      for (const mebibyte of [5, 17, 30]) {
        await site.in(
          '/mnt/other',
          'timeout 5 bash -c "while cat image; do :; done" >/dev/null || true',
        )
        const write = `dd if=/run/source bs=4k count=1 seek=${mebibyte * 256} conv=notrunc status=none`
        await site.in(MOUNT, `${write} of=image`)
        await until(site, `cmp -s ${MOUNT}/image /mnt/other/image`)
      }
      expect(await site.in('/mnt/other', 'stat -c %s image')).toBe(String((30 << 20) + 4096))
    },
  )

  test.skipIf(FSX === undefined)('passes fsx while bricks are killed', TIMEOUT, async () => {
    await using site = await shardedSite('ours', 3, 'replica 3')
    let running = true
    // -K: no space can be reserved beyond a file's last block.
    const fsx = site
      .in(
        MOUNT,
        `${FSX} -K -S 1 -l ${20 << 20} -o ${1 << 20} -c 50 --duration=60 -P /run file 2>&1 | tail -n 40`,
      )
      .finally(() => {
        running = false
      })
    let kills = 0
    while (running) {
      await site.killBrick(1 + (kills++ % 3))
      await until(
        site,
        `! test -e /run/file.fsxgood || bin/gluster volume heal ${VOLUME} info | grep -q "entries: [1-9]" || ! pgrep -x fsx`,
      )
      await site.gluster(`volume start ${VOLUME} force`)
      await site.in('/', 'timeout 5 tail -f /dev/null --pid="$(pgrep -x fsx)" 2>/dev/null || true')
    }
    const out = await fsx
    expect(out).toMatch(/All \d+ operations completed A-OK/)
    expect(kills).toBeGreaterThan(2)
    process.stderr.write(`${out.split('\n').at(-1)} with ${kills} kills\n`)
  })

  test.skipIf(!QEMU)(
    'keeps an image valid while bricks are added, drained and moved',
    TIMEOUT,
    async () => {
      await using site = await shardedSite('ours', 2, '')
      const format = `qemu-img create -q -f qcow2 ${MOUNT}/disk 256M; truncate -s 256M ${EXPECTED}/disk`
      await site.in('/', format)
      const image = `driver=qcow2,file.filename=${MOUNT}/disk,file.locking=on`
      // One qemu-io keeps the image open. Its commands are replayed on a local raw image afterwards.
      const writing = site.in(
        '/run',
        `RANDOM=1
while ! test -e stop; do
  echo "write -q -P $((RANDOM % 255 + 1)) $((RANDOM % 2040 * 128))k 192k"
  ((RANDOM % 8)) || echo flush
  sleep 0.02
done | tee commands | qemu-io -t none --image-opts ${image} 2>&1 | sed 's/qemu-io> //g'`,
      )
      await until(site, 'test $(find /data/brick?/.shard -type f | wc -l) -ge 8')
      await site.gluster(
        `volume add-brick ${VOLUME} server1:/data/brick3 server1:/data/brick4 force`,
      )
      await site.gluster(`volume rebalance ${VOLUME} start force`)
      await until(site, `bin/gluster volume rebalance ${VOLUME} status | grep -q completed`)
      // The base file has to move too.
      const brick = await site.in('/', 'dirname $(find /data/brick?/disk ! -perm 1000)')
      const removal = `volume remove-brick ${VOLUME} server1:${brick}`
      await site.gluster(`${removal} start`)
      await until(site, `bin/gluster ${removal} status | grep -q completed`)
      await site.gluster(`${removal} commit`)
      const moved = await site.in('/', `ls -d /data/brick[1-4] | grep -vx ${brick} | head -n 1`)
      const move = `volume replace-brick ${VOLUME} server1:${moved} server1:/data/brick5`
      await site.gluster(`${move} start force`)
      await site.gluster(`--wait ${move} status`)
      await site.gluster(`${move} commit`)
      await site.in('/', 'touch /run/stop')
      expect(await writing).toBe('')

      await site.in('/', `qemu-io -t unsafe -f raw ${EXPECTED}/disk < /run/commands`)
      await site.mount('glusterfs', '/mnt/glusterfs')
      for (const folder of [MOUNT, '/mnt/glusterfs']) {
        expect(await site.in(folder, 'qemu-img check disk')).toContain('No errors were found')
        expect(await site.in(folder, `qemu-img compare disk ${EXPECTED}/disk`)).toContain(
          'identical',
        )
      }
    },
  )
})
