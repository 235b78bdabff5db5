// GlusterFS takes back a volume that Ashlar has created.
import { expect, test } from 'vitest'
import { obstacle, Site, VOLUME } from './servers.ts'

const MOUNT = '/mnt/volume'

test.skipIf(obstacle !== undefined)(
  'GlusterFS serves a volume with features.uss',
  { timeout: 200_000 },
  async () => {
    await using site = await Site.start('ours', 1, '')
    await site.gluster(`volume set ${VOLUME} features.uss on`)
    await site.mount('ours', MOUNT)
    await site.in(MOUNT, 'echo text > file')
    await site.unmount(MOUNT)
    await site.handOver('glusterfs')
    await site.mount('glusterfs', MOUNT)
    expect(await site.in(MOUNT, 'cat file')).toBe('text')
  },
)
