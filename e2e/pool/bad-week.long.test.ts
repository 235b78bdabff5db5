/**
 * A bad week: a dead disk, a lost server, and a volume that its snapshots fill. The operator runs only
 * the commands that health prints, and gets a mail for each problem and for its end.
 */

import type { EventPage, SnapshotList, SnapshotSpace } from '@ashlar/contract'
import {
  diskPoolSkipReason,
  MailServer,
  mailSkipReason,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Operator } from '../support/operator.ts'

const DAY_MS = 360_000
const MiB = 1024 ** 2

describe.skipIf((diskPoolSkipReason() ?? mailSkipReason()) !== undefined)('a bad week', () => {
  let pool: TestPool
  let one: TestServer
  let client: TestServer
  let mail: MailServer
  let operator: Operator
  let disks = 0

  const mountNewDisk = (server: TestServer) => {
    const image = `${server.disk}/disk${++disks}.img`
    return server.sh(`truncate -s 400M ${image}; mkfs.xfs -q ${image}
      mkdir -p /data/disk; mount -o loop ${image} /data/disk`)
  }
  const mailed = (subject: RegExp) =>
    until(`a mail about ${subject}`, WAIT_MS, () =>
      mail.mails.find(({ headers }) => subject.test(headers['subject'] ?? '')),
    )
  /** The day has caused two mails: of its problem, and of the end. */
  const recovered = async (subject: RegExp) => {
    await operator.healthy()
    await mailed(subject)
    // A volume may be seen filling before it is full.
    const [raised, ...rest] = mail.mails
      .splice(0)
      .filter(({ text }) => !text.startsWith('Warning: The file system'))
    expect(rest).toMatchObject([{ headers: { 'in-reply-to': raised?.headers['message-id'] } }])
    expect(await client.sh('cat /mnt/.snaps/sunday/contract')).toBe('the only copy\n')
  }

  beforeAll(async () => {
    pool = await TestPool.create()
    const servers = await pool.form(4)
    one = pool.server(1)
    operator = new Operator(pool, one)
    await one.settled(4, 3)
    for (const server of servers) await mountNewDisk(server)
    await one.sh(`gluster volume create gv0 replica 3 server{1,2,3}:/data/disk/gv0
      gluster volume set gv0 storage.health-check-interval 2 features.uss on
      gluster volume start gv0`)
    client = await pool.client('gv0')
    await client.sh(`echo 'the only copy' > /mnt/contract; sync /mnt/contract`)
    await one.sh(
      'gluster snapshot create sunday gv0 no-timestamp; gluster snapshot activate sunday',
    )
    await client.sh('rm /mnt/contract')
    mail = await new MailServer('tls', client).start()
    const smtp = `server ${mail.host}:${mail.port} security tls ca-file ${mail.authorityFile}`
    await one.sh(`echo '${mail.password}' > /run/password
      gluster alert add mail ops@example.com ${smtp} user ${mail.user} password-file /run/password`)
  }, DAY_MS)
  afterAll(async () => {
    await mail?.[Symbol.asyncDispose]()
    await pool?.[Symbol.asyncDispose]()
  })

  test(
    'Monday: a disk dies under an active snapshot, and a new one takes its path',
    async () => {
      const two = pool.server(2)
      await two.sh('xfs_io -x -c shutdown /data/disk')
      const { text } = await mailed(/Warning: Brick server2:.* its disk/)
      expect(text).toContain('Remedy: gluster volume reset-brick gv0')
      await client.sh('echo monday > /mnt/monday')
      await two.sh('umount /data/disk')
      await mountNewDisk(two)
      await operator.follow(/its disk/)
      await recovered(/Resolved: Brick server2:/)
      expect(await two.sh('cat /data/disk/gv0/monday')).toBe('monday\n')
    },
    DAY_MS,
  )

  test(
    'Wednesday: a server is lost for good',
    async () => {
      await pool.pullPlug(pool.server(3))
      await client.sh('echo wednesday > /mnt/wednesday; sync /mnt/wednesday')
      await mailed(/Warning: Server server3 does not reply/)
      await operator.follow(/Server server3/, {
        label: 'If it is lost for good',
        'NEW-BRICK': 'server4:/data/disk/gv0',
      })
      await operator.follow(/Server server3 .* has no bricks/)
      await recovered(/Resolved: Server server3/)
      const { events } = await one.get<EventPage>('/events?limit=1000')
      const dropped = events.filter(({ event }) => event === 'BRICK_DROPPED')
      expect(dropped.map(({ message }) => message['peer'])).not.toContain('server4')
    },
    DAY_MS,
  )

  test(
    'Friday: snapshots hold a deleted file, and the volume fills',
    async () => {
      await client.sh('dd if=/dev/zero of=/mnt/export bs=1M count=200 conv=fsync status=none')
      for (const name of ['thursday', 'friday'])
        await one.gluster(`snapshot create ${name} gv0 no-timestamp`)
      await client.sh(
        'rm /mnt/export; ! dd if=/dev/zero of=/mnt/work bs=1M count=200 conv=fsync status=none',
      )
      await mailed(/Critical: The file system .* full/)
      await operator.problem(/Deleting 2 of them frees 200\.\d MiB/)
      const health = await one.gluster('pool health')
      expect(health.match(/^(Critical|Warning):/gm), health).toEqual(['Critical:'])
      const { snapshots } = await one.get<SnapshotSpace>('/volumes/gv0/snapshot-space')
      expect(snapshots.map(({ freedBytes }) => Math.round(freedBytes! / MiB))).toEqual([0, 0, 200])
      expect(await one.gluster('snapshot status volume gv0')).toMatch(
        /all snapshots of gv0 : 200\.\d MiB/,
      )
      await operator.follow(/full/)
      await recovered(/Resolved: The file system/)
      expect((await one.get<SnapshotList>('/snapshots')).snapshots).toMatchObject([
        { name: 'sunday' },
      ])
    },
    DAY_MS,
  )
})
