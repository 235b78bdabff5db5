/** Alerts in a pool of three, by mail: through the death of the sender, without quorum, and with a mail server that is down. */

import type { AlertDestination, EventPage, VolumeProtection } from '@ashlar/contract'
import {
  MailServer,
  mailSkipReason,
  poolSkipReason,
  TestPool,
  type TestServer,
  until,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

const WAIT_MS = 120_000

describe.skipIf((poolSkipReason() ?? mailSkipReason()) !== undefined)('alerts', () => {
  let pool: TestPool
  let mail: MailServer
  /** In the order in which they lead. */
  let first: TestServer
  let second: TestServer
  let third: TestServer
  beforeAll(async () => {
    pool = await TestPool.create()
    const servers = await pool.form(3)
    await pool.server(1).settled(3, 3)
    await pool.server(1).gluster('volume create gv0 replica 3 server{1,2,3}:/data/gv0')
    await pool.server(1).gluster('volume start gv0')
    const { items } = await pool
      .server(1)
      .get<{ items: { id: string; hostname: string }[] }>('/inventory/servers')
    const names = items.sort((a, b) => (a.id < b.id ? -1 : 1)).map(({ hostname }) => hostname)
    ;[first, second, third] = names.map(name => servers.find(each => each.name === name)!) as [
      TestServer,
      TestServer,
      TestServer,
    ]
    await pool.server(9).powerOn()
    mail = await new MailServer('starttls', pool.server(9)).start()
  }, 240_000)
  afterAll(async () => {
    await mail?.[Symbol.asyncDispose]()
    await pool?.[Symbol.asyncDispose]()
  })

  const add = async (to: string, more = '') => {
    const settings = `server ${mail.host}:${mail.port} ca-file ${mail.authorityFile} user ${mail.user}`
    const command = `gluster alert add mail ${to} ${settings} password-file - ${more}`
    return /success: (\w+)/.exec(await third.sh(`echo '${mail.password}' | ${command}`))![1]!
  }
  const protection = async () => {
    const [volume] = await third.get<VolumeProtection[]>('/protection?volume=gv0')
    return volume?.items.find(({ topic }) => topic === 'alerts')
  }
  /** The beginnings of the subjects that a mailbox has received. */
  const inbox = (name: string) =>
    mail.mails
      .filter(({ to }) => to[0] === `${name}@example.com`)
      .map(({ headers }) => headers['subject']!.split(' ').slice(1, 4).join(' '))
      .filter(subject => !subject.startsWith('Test:') && !subject.endsWith('Alerts do'))
  const received = (name: string, subject: string) =>
    until(`${name} gets "${subject}"`, WAIT_MS, () => inbox(name).includes(subject))

  test('a destination protects once a delivery has succeeded', async () => {
    expect(await protection()).toMatchObject({
      state: 'gap',
      remedy: expect.stringContaining('alert add'),
    })
    const id = await add('ops@example.com')
    expect(await protection()).toMatchObject({ state: 'gap', remedy: `gluster alert test ${id}` })
    expect((await third.gluster(`alert test ${id}`)).match(/: delivered/g)).toHaveLength(3)
    expect(await protection()).toMatchObject({
      state: 'ok',
      summary: 'Alerts go to 1 destination.',
    })
    await add('pager@example.com', 'severity critical')
  })

  test('bad settings are refused, and name their cause', async () => {
    const refusal = async (words: string) => {
      const { out, err } = await third.attempt(`alert add ${words}`)
      return out + err
    }
    expect(await refusal('mail ops server mail')).toContain("'ops'")
    expect(await refusal('mail a@b server mail:465 user u')).toContain('both a user and a password')
    expect(await third.gluster('api audit --json')).toMatch(/security\W+tls/)
    expect(await refusal('mail a@b server mail user u password p4ss')).not.toContain('p4ss')
    expect(await refusal('mail a@b server mail user u password=p4ss')).not.toContain('p4ss')
    expect(
      await refusal('mail a@b server mail security none user u password-file /etc/hosts'),
    ).toContain('cleartext')
    expect(await refusal('mail a@b server mail ca-file /etc/hosts')).toContain('PEM')
    expect(await refusal('slack ftp://chat')).toContain('https://')
    expect(await third.get('/alert-destinations')).toHaveLength(2)
  })

  test(
    'the next server reports the death of the sender',
    async () => {
      await first.powerOff()
      await received('ops', `Warning: Server ${first.name}`)
      expect(mail.mails.at(-1)?.text).toContain(
        `Remedy: ssh ${first.name} systemctl start glusterd`,
      )
    },
    WAIT_MS,
  )

  test(
    'the last server reports without quorum, and a failing destination is no protection',
    async () => {
      await mail.stop()
      await second.powerOff()
      await until('a failed delivery', WAIT_MS, async () => (await protection())?.state === 'gap')
      expect(await third.gluster('alert list')).toContain('ECONNREFUSED')
    },
    WAIT_MS,
  )

  test(
    'a sender that returns delivers what the others could not, and nothing twice',
    async () => {
      await Promise.all([first.boot(), second.boot()])
      await until('the first server has the alerts', WAIT_MS, async () => {
        const destinations = await first.get<AlertDestination[]>('/alert-destinations')
        return destinations.every(({ pending }) => pending >= 2)
      })
      await mail.start()
      for (const name of ['ops', 'pager'])
        for (const { name: server } of [first, second])
          await received(name, `Resolved: Server ${server}`)
      const both = [first, second].flatMap(({ name }) => [
        `Critical: Server ${name}`,
        `Resolved: Server ${name}`,
      ])
      expect(inbox('pager').sort()).toEqual(both.toSorted())
      expect(inbox('ops').sort()).toEqual([...both, `Warning: Server ${first.name}`].sort())
      const { events } = await second.get<EventPage>('/events?limit=1000')
      const ofServers = events.filter(({ message }) => message['code'] === 'SERVER_DOWN')
      expect(ofServers).toHaveLength(5)
    },
    2 * WAIT_MS,
  )

  test('no reply and no log has the password', async () => {
    const shown = await third.sh(
      `gluster alert list --json; gluster api audit --json; cat /var/log/glusterfs/*.log`,
    )
    expect(shown).toContain('/v1/alert-destinations')
    expect(shown).not.toContain(mail.password)
  })
})
