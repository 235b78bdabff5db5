/** Dispersed volumes, shared with GlusterFS: its clients and ours, its bricks and healer and ours. */

import { until, WAIT_MS } from '@ashlar/testkit'
import { describe, expect, it } from 'vitest'
import { type Kind, obstacle, Site, TREE, VOLUME } from './servers.ts'

const SHAPE = 'disperse 3 redundancy 1'
const TEST_MS = 240_000

const FILL = `
mkdir -p d/sub gone/inner; echo x > gone/inner/f
for size in 0 1 1023 1024 70001 3000000; do head -c $size /dev/urandom > d/f$size; done
ln d/f1023 hard; ln -s d/f1 soft; mkfifo fifo; setfattr -n user.k -v one d/f1; sync d/*
`
const CHANGE = `
printf CHANGED | dd of=d/f70001 bs=1 seek=1020 conv=notrunc status=none
truncate -s 1500001 d/f3000000; truncate -s 2000000 d/f3000000; echo more >> d/f1023
fallocate -p -o 100 -l 5000 d/f70001
chmod 600 d/f1024; chown 1:2 d/f1024; setfattr -n user.k -v two d/f1
mv d/sub moved; rm -r gone; mkdir new; head -c 99999 /dev/urandom > new/f; ln new/f new/g; ln -s f new/s
exec 3<> unlinked; rm unlinked; echo data >&3; exec 3>&-
`

function healed(site: Site): Promise<boolean> {
  return until('nothing is left to heal', WAIT_MS, async () => {
    await site.run(`volume heal ${VOLUME}`)
    const info = await site.gluster(`volume heal ${VOLUME} info`)
    return info.match(/Number of entries: 0\n/g)?.length === 3
  })
}

describe.skipIf(obstacle !== undefined)('a dispersed volume', () => {
  it.each<Kind>(['ours', 'glusterfs'])(
    'is shared by both clients on bricks of %s',
    async kind => {
      await using site = await Site.start(kind, 3, SHAPE)
      await site.mount('ours', '/mnt/ours')
      await site.mount('glusterfs', '/mnt/theirs')
      await site.in('/mnt/theirs', `mkdir a b w; touch log; cd a; ${FILL}`)
      await site.in('/mnt/ours/b', FILL)
      await site.in('/mnt/ours/a', CHANGE)
      await site.in('/mnt/theirs/b', CHANGE)
      await site.in(
        '/mnt',
        'for m in ours theirs; do (for i in $(seq 100); do echo $m $i >> $m/log; done) & done; wait',
      )
      await site.machine.script('node interop/storm.mjs 10 /mnt/ours/w /mnt/theirs/w /mnt/ours/w')
      await healed(site)
      await site.mount('ours', '/mnt/ours2')
      await site.mount('glusterfs', '/mnt/theirs2')
      expect(await site.in('/mnt/ours2', 'sort -u log | wc -l')).toBe('200')
      expect(await site.in('/mnt/ours2', TREE)).toBe(await site.in('/mnt/theirs2', TREE))
    },
    TEST_MS,
  )

  it.each<[Kind, Kind]>([
    ['ours', 'glusterfs'],
    ['glusterfs', 'ours'],
  ])(
    'that %s wrote with a brick dead is healed and read by %s',
    async (writer, healer) => {
      await using site = await Site.start(writer, 3, SHAPE)
      await site.mount(writer, '/mnt/writer')
      await site.in('/mnt/writer', FILL)
      await site.killBrick(1)
      await site.in('/mnt/writer', CHANGE)
      const expected = await site.in('/mnt/writer', TREE)
      await site.unmount('/mnt/writer')
      const logs = 'find /data -name undo-log | wc -l'
      expect(await site.machine.script(logs)).toMatch(writer === 'ours' ? /^3/ : /^0/)
      await site.handOver(healer)
      await healed(site)
      // GlusterFS's bricks have deleted the logs, which their writes would outdate.
      if (healer === 'glusterfs') expect(await site.machine.script(logs)).toMatch(/^0/)
      await site.killBrick(2)
      await site.mount(healer, '/mnt/reader')
      expect(await site.in('/mnt/reader', TREE)).toBe(expected)
    },
    TEST_MS,
  )
})
