import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, type IncomingHttpHeaders, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { type Env, silentLog, systemClock } from '@ashlar/core'
import { until } from '@ashlar/testkit'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { occurrence } from '../catalog.ts'
import { Journal } from '../journal.ts'
import { Sender } from './sender.ts'

const SECRET = 'sixteen characters'
const REPLY_MS = 10_000
let directory: string
let receiver: Server
let journal: Journal
let sender: Sender
/** The next replies; 0 leaves the request without one. Then 200. */
let statuses: number[]
let received: { headers: IncomingHttpHeaders; body: string }[]
let expire: () => void
let daysAhead: number

/** Retries are immediate, and only the test expires a request. */
const clock = {
  ...systemClock,
  wall: () => ({ sec: systemClock.wall().sec + daysAhead * 86_400, nsec: 0 }),
  after(ms: number, action: () => void) {
    if (ms === REPLY_MS) expire = action
    return systemClock.after(ms >= REPLY_MS ? 600_000 : 0, action)
  },
}
const env = { clock, log: silentLog } as Env

function startSender(events: string[] = [], severity?: 'warning' | 'critical'): void {
  const url = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/hook`
  const webhook = { id: 'w', url, secret: SECRET, events, severity, created: '' }
  sender = new Sender(env, journal, webhook, join(directory, 'position'))
}
function record(...names: string[]): void {
  journal.record(names.map(name => occurrence('VOLUME_START', name, { name })))
  sender?.wake()
}
const drained = () => until('the queue is empty', 10_000, () => sender.status.pending === 0)
const requests = (count: number) => until('a request', 10_000, () => received.length === count)
const volumes = () => received.map(({ body }) => JSON.parse(body).volume)
const hmac = (signed: string) => createHmac('sha256', SECRET).update(signed)

beforeEach(async () => {
  ;[statuses, received, daysAhead] = [[], [], 0]
  directory = mkdtempSync(join(tmpdir(), 'ashlar-webhook-'))
  journal = new Journal(env, { serverId: 'server' }, join(directory, 'journal'))
  receiver = createServer((request, response) => {
    void text(request).then(body => {
      received.push({ headers: request.headers, body })
      const status = statuses.shift() ?? 200
      if (status !== 0) response.writeHead(status, { location: '/elsewhere' }).end()
    })
  })
  await once(receiver.listen(0, '127.0.0.1'), 'listening')
})
afterEach(async () => {
  await sender.stop()
  receiver.close().closeAllConnections()
  rmSync(directory, { recursive: true })
})

describe('a webhook', () => {
  it('receives later events, signed in both forms', async () => {
    record('earlier')
    startSender()
    record('vö')
    await drained()
    expect(volumes()).toEqual(['vö'])
    const { headers, body } = received[0]!
    const [, time, signature] = /^t=(\d+),v1=(\w+)$/.exec(String(headers['x-ashlar-signature']))!
    expect(signature).toBe(hmac(`${time}.${body}`).digest('hex'))
    const [header, claims, mac] = headers.authorization!.replace('Bearer ', '').split('.')
    expect(mac).toBe(hmac(`${header}.${claims}`).digest('base64url'))
    const decoded = JSON.parse(Buffer.from(claims!, 'base64url').toString())
    expect(decoded).toMatchObject({ iss: 'gluster', sub: 'VOLUME_START' })
  })

  it.each([
    ['warning', ['warning', 'warning', 'critical', 'critical']],
    ['critical', ['critical', 'critical']],
  ] as const)(
    'with the least severity %s gets such problems, and their ends',
    async (least, all) => {
      startSender([], least)
      for (const severity of ['warning', 'critical'] as const)
        journal.record([
          { ...occurrence('PROBLEM_RAISED', severity, { severity }), severity },
          occurrence('PROBLEM_CLEARED', severity, { severity }),
        ])
      record('info')
      await drained()
      expect(volumes()).toEqual(all)
    },
  )

  it('is retried in order after 5xx and 429, but not after another 4xx or a redirect', async () => {
    startSender()
    statuses = [503, 429, 200, 400, 302]
    record('a', 'b', 'c', 'd')
    await drained()
    expect(volumes()).toEqual(['a', 'a', 'a', 'b', 'c', 'd'])
    expect(sender.status).toEqual({
      pending: 0,
      delivered: 2,
      dropped: 2,
      failure: null,
      confirmed: true,
    })
  })

  it('is retried after a timeout, until the event is a day old', async () => {
    startSender()
    statuses = [0, 0]
    record('a')
    await requests(1)
    expire()
    await requests(2)
    daysAhead = 2
    expire()
    await drained()
    expect(sender.status).toMatchObject({ dropped: 1, failure: 'no reply within 10 s' })
  })

  it('gets an unacknowledged event again after a restart, and only its own kinds', async () => {
    startSender(['VOLUME_START'])
    statuses = [200, 0]
    record('a', 'b')
    await requests(2)
    await sender.stop()
    journal.record([occurrence('VOLUME_STOP', 'c', { name: 'c' })])
    startSender(['VOLUME_START'])
    await drained()
    expect(volumes()).toEqual(['a', 'b', 'b'])
  })
})
