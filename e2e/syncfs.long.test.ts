// `sync -f` on a mount, followed by a power failure of all servers.
import { diskPoolSkipReason, TestPool } from '@ashlar/testkit'
import { expect, test } from 'vitest'

/** Leaves a closed file, a directory and an open file unsynced, and then calls syncfs. */
const WORK = `
  mkdir /mnt/directory; echo closed >/mnt/directory/closed
  exec 3>/mnt/open; echo open >&3
  sync -f /mnt`

test.skipIf(diskPoolSkipReason() !== undefined).for(['', 'replica 3', 'disperse 3 redundancy 1'])(
  'syncfs makes all changes of a mount durable: %s',
  { timeout: 300_000 },
  async (type, { skip }) => {
    await using pool = await TestPool.create({ fileSystem: 'xfs' })
    const [one] = await pool.form(3)
    await one.gluster(`volume create gv0 ${type} server{1,2,3}:/data/gv0 force`)
    await one.gluster('volume start gv0')
    const writer = await pool.client('gv0')
    const log = await writer.sh('cat /var/log/glusterfs/*.log')
    skip(/syncfs.{1,3}false/.test(log), 'this kernel does not pass syncfs to FUSE')
    await writer.sh(WORK)
    await pool.blackout()
    const reader = await pool.client('gv0')
    expect(await reader.sh('cat /mnt/directory/closed /mnt/open')).toMatch(/^closed\nopen\n?$/)
  },
)
