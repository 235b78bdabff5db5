/** Alerts stay true when a server is cut off, and when the server that has raised one is lost. */

import type { AlertDestination, EventPage } from '@ashlar/contract'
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
const isSkipped = (poolSkipReason() ?? mailSkipReason()) !== undefined

describe.skipIf(isSkipped)('alerts', { timeout: 2 * WAIT_MS }, () => {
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
    const { items } = await pool
      .server(1)
      .get<{ items: { id: string; hostname: string }[] }>('/inventory/servers')
    ;[first, second, third] = items
      .sort((a, b) => (a.id < b.id ? -1 : 1))
      .map(({ hostname }) => servers.find(({ name }) => name === hostname)!) as [
      TestServer,
      TestServer,
      TestServer,
    ]
    await pool.server(9).powerOn()
    mail = await new MailServer('none', pool.server(9)).start()
    await first.gluster(
      `alert add mail ops@example.com server ${mail.host}:${mail.port} security none`,
    )
  }, 2 * WAIT_MS)
  afterAll(async () => {
    await mail?.[Symbol.asyncDispose]()
    await pool?.[Symbol.asyncDispose]()
  })

  const inbox = () =>
    mail.mails.map(({ headers }) => headers['subject']!.split(' ').slice(1, 4).join(' '))
  const received = (subject: string) =>
    until(`the mail "${subject}"`, WAIT_MS, () => inbox().includes(subject))
  const codes = async (server: TestServer, name: string) =>
    (await server.get<EventPage>('/events?limit=1000')).events
      .filter(({ event }) => event === name)
      .map(({ message }) => message['code'])

  test('of a server that was cut off are not sent after it has rejoined', async () => {
    await third.setConnected(false)
    await received(`Warning: Server ${third.name}`)
    await until('it has failed to report the others', WAIT_MS, async () =>
      (await codes(third, 'PROBLEM_RAISED')).includes('ALERTS_FAILING'),
    )
    await third.setConnected(true)
    await until('all problems have ended', WAIT_MS, async () => {
      const [destination] = await first.get<AlertDestination[]>('/alert-destinations')
      return (await codes(first, 'PROBLEM_CLEARED')).length >= 4 && destination?.pending === 0
    })
    await received(`Resolved: Server ${third.name}`)
    expect(inbox()).toEqual([`Warning: Server ${third.name}`, `Resolved: Server ${third.name}`])
  })

  test('end although the server that has raised them is lost', async () => {
    await first.powerOff()
    await received(`Warning: Server ${first.name}`)
    await second.powerOff()
    await first.boot()
    await received(`Resolved: Server ${first.name}`)
  })
})
