// A server changes hands: the daemon, the volume's definition and the bricks of one kind are served
// by the other, and back.
import { longOnly } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { OPERATIONS } from './operations.ts'
import { HOST, type Kind, obstacle, Site, TREE, VOLUME } from './servers.ts'

const OTHER: Readonly<Record<Kind, Kind>> = { ours: 'glusterfs', glusterfs: 'ours' }
const MOUNT = '/mnt/volume'

/**
 * Xattrs of the bricks' files that say where they belong; the same whoever has made them. But for the
 * commit hash of a root's layout: GlusterFS leaves it at 1 ("not confirmed") for ever, ours confirms
 * the layout once it has seen that every name is where it belongs.
 */
const BRICK_XATTRS = `
for brick in /data/brick*; do
  cd $brick
  find . -path ./.glusterfs -prune -o -print0 | sort -z | xargs -0 getfattr -h -d -m '^trusted\\.(gfid|glusterfs\\.(dht$|volume-id))' -e hex |
    sed 's/^\\(trusted.glusterfs.dht=0x\\)00000001/\\100000000/'
done`

longOnly(describe.skipIf(obstacle !== undefined))('a server is handed over', () => {
  test.each(['glusterfs', 'ours'] as const)('from %s and back', async first => {
    await using site = await Site.start(first, 3)
    const second = OTHER[first]

    await site.mount(first, MOUNT)
    for (const [i, { does }] of OPERATIONS.entries())
      await site.in(MOUNT, `mkdir ${i}; cd ${i}; ${does}`)
    const before = await site.in(MOUNT, TREE)
    const bricks = await site.in('/', BRICK_XATTRS)
    await site.unmount(MOUNT)

    await site.handOver(second)
    await site.mount(second, MOUNT)
    expect(await site.in(MOUNT, TREE)).toBe(before)
    expect(await site.in('/', BRICK_XATTRS)).toBe(bricks)
    await site.in(
      MOUNT,
      'mkdir more; for i in $(seq 20); do echo $i > more/$i; done; mv 0 zero; rm -r 1',
    )
    const changed = await site.in(MOUNT, TREE)
    await site.unmount(MOUNT)

    await site.handOver(first)
    await site.mount(first, MOUNT)
    expect(await site.in(MOUNT, TREE)).toBe(changed)
    await site.in(MOUNT, 'rm -r *; test -z "$(ls -A)"')
  })

  test('with a brick that was reset, and one that GlusterFS renumbers', async () => {
    await using site = await Site.start('ours', 3)
    const [one, two] = [`${HOST}:/data/brick1`, `${HOST}:/data/brick2`]
    await site.gluster(`volume reset-brick ${VOLUME} ${two} start`)
    await site.gluster(`volume reset-brick ${VOLUME} ${two} ${two} commit force`)
    await site.handOver('glusterfs')
    await site.gluster(`volume remove-brick ${VOLUME} ${one} force`)
    await site.gluster(`volume add-brick ${VOLUME} ${one} force`)
    await site.handOver('ours')
    await site.gluster(`volume stop ${VOLUME}`)
    await site.in('/data', 'mv brick1 x; mv brick2 brick1; mv x brick2')
    await expect(site.gluster(`volume start ${VOLUME}`)).rejects.toThrow(`belongs at ${one}`)
  })
})
