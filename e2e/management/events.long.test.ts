/** Events in a pool of three: cursors, the stream and a webhook, through outages and restarts. */

import { createHmac } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import type { EventPage, PoolEvent } from '@ashlar/contract'
import { poolSkipReason, TestPool, type TestServer, until } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

const WAIT_MS = 60_000
const HOOK = 'http://127.0.0.1:9000/hook'
/** Each server gets its own, on its loopback interface. */
const RECEIVER = `require('http').createServer(async (request, response) => {
  const body = await require('stream/consumers').text(request)
  const line = JSON.stringify({ body, signature: request.headers['x-ashlar-signature'] })
  require('fs').appendFileSync('/data/received', line + '\\n')
  response.end()
}).listen(9000, '127.0.0.1')`

describe.skipIf(poolSkipReason() !== undefined)('events', () => {
  let pool: TestPool
  let one: TestServer
  let two: TestServer
  let three: TestServer
  beforeAll(async () => {
    pool = await TestPool.create()
    ;[one, two, three] = (await pool.form(3)) as [TestServer, TestServer, TestServer]
    await one.settled(3, 3)
  }, 240_000)
  afterAll(() => pool?.[Symbol.asyncDispose]())

  const page = (server: TestServer, query: string) => server.get<EventPage>(`/events?${query}`)
  const now = async (server: TestServer) => (await page(server, 'limit=0')).cursor
  const named = (server: TestServer, cursor: string, name: string, count = 1) =>
    until(`${count} of ${name} on ${server.name}`, WAIT_MS, async () => {
      const { events } = await page(server, `cursor=${cursor}`)
      const found = events.filter(({ event }) => event === name)
      return found.length === count && found
    })
  const linesOf = (server: TestServer, file: string) =>
    readFileSync(`${server.disk}/data/${file}`, 'utf8').split('\n').slice(0, -1)

  test('reports each change once, with the same id on every server', async () => {
    await two.gluster('volume create gv0 replica 3 server{1,2,3}:/data/gv0')
    await three.gluster('volume start gv0')
    const attached = await named(one, 'start', 'PEER_ATTACH', 2)
    expect(attached.map(({ message }) => message['host'])).toEqual(['server2', 'server3'])
    await named(one, 'start', 'BRICK_CONNECTED', 3)
    const created = await named(one, 'start', 'VOLUME_CREATE')
    expect(await named(three, 'start', 'VOLUME_CREATE')).toEqual(created)
    expect(await one.gluster('event list volume gv0')).toMatch(
      /VOLUME_START +Volume gv0 was started/,
    )
    expect((await one.attempt('event list cursor 17')).err).toContain('The cursor is malformed')
  })

  test('streams a killed brick over TLS, until the token is revoked', async () => {
    await one.gluster('api enable')
    const token = (await one.gluster('api token create viewer read-only')).trim().split('\n').pop()
    const { authorityFile } = await one.get<{ authorityFile: string }>('/api')
    const curl = `curl -sN --cacert ${authorityFile} -H 'Authorization: Bearer ${token}' https://server1:24080`
    expect(await one.sh(`${curl}/v1/webhooks`)).toContain('FORBIDDEN')
    const streaming = one.sh(`${curl}/v1/events/stream > /data/stream || true`)
    await until('the stream is open', WAIT_MS, () => linesOf(one, 'stream').length > 0)
    await two.sh('kill -KILL $(cat /run/gluster/vols/gv0/*gv0.pid)')
    const line = await until('the event', WAIT_MS, () =>
      linesOf(one, 'stream').find(each => each.includes('BRICK_DISCONNECTED')),
    )
    expect(JSON.parse(line.replace('data: ', ''))).toMatchObject({
      severity: 'critical',
      message: { peer: 'server2', volume: 'gv0', brick: '/data/gv0' },
    })
    await one.gluster('api token revoke viewer')
    await streaming
    await one.gluster('volume start gv0 force')
  })

  test('gives a restarted server the events that it missed, after the same cursor', async () => {
    await named(three, 'start', 'BRICK_CONNECTED', 4)
    const cursor = await now(three)
    await three.stopGlusterd('KILL')
    await named(one, cursor, 'PEER_DISCONNECT', 2)
    await named(one, 'start', 'VOLUME_START')
    await one.gluster('volume set gv0 user.note "<b>"')
    await three.startGlusterd()
    const [set] = await named(three, cursor, 'VOLUME_SET')
    expect(set?.message).toEqual({ name: 'gv0', options: 'user.note,<b>' })
    const { events, missed } = await page(three, `cursor=${cursor}`)
    expect([missed, events.filter(({ event }) => event.startsWith('BRICK_'))]).toEqual([false, []])
  })

  test('delivers signed events to a webhook that was down, across a restart', async () => {
    await one.settled(3, 3)
    expect((await one.attempt('webhook add file:///etc/hosts')).err).toContain('must begin with')
    expect((await one.attempt(`webhook add ${HOOK} NO_SUCH`)).err).toContain('no event NO_SUCH')
    const severe = await one.gluster(`--json webhook add ${HOOK} severity critical`)
    expect(await two.gluster('webhook list')).toContain('Events: all\nLeast severity: critical')
    await one.gluster(`webhook delete ${JSON.parse(severe).webhook.id}`)
    const added = await one.gluster(`--json webhook add ${HOOK} VOLUME_STOP`)
    const { id, secret } = JSON.parse(added).webhook
    expect(await one.attempt(`webhook test ${id}`)).toMatchObject({ status: 1 })
    await two.gluster('volume stop gv0')
    const listed = await one.gluster('webhook list')
    expect(listed).toMatch(/From server2: 0 delivered, 1 pending, 0 dropped \(.*ECONNREFUSED/)
    expect(listed).not.toContain(secret)
    await two.stopGlusterd()
    for (const server of [one, two, three]) {
      writeFileSync(`${server.disk}/data/receiver.cjs`, RECEIVER)
      await server.sh(`setsid ${process.execPath} /data/receiver.cjs &> /dev/null < /dev/null &`)
    }
    await two.startGlusterd()
    const { body, signature } = JSON.parse(
      await until('the delivery', WAIT_MS, () => linesOf(two, 'received')[0]),
    )
    const [, time, mac] = /^t=(\d+),v1=(\w+)$/.exec(signature) ?? []
    expect(createHmac('sha256', secret).update(`${time}.${body}`).digest('hex')).toBe(mac)
    expect([JSON.parse(body) as PoolEvent]).toEqual(await named(one, 'start', 'VOLUME_STOP'))
    await until('a test from all servers', WAIT_MS, () => one.gluster(`webhook test ${id}`))
    await one.gluster(`webhook delete ${id}`)
    expect(await three.gluster('webhook list')).toBe('No webhooks present\n')
  })

  test('reports a rebalance and a detach', async () => {
    const cursor = await now(one)
    await one.gluster('volume delete gv0')
    await one.gluster('volume create plain server1:/data/a server1:/data/b')
    await one.gluster('volume start plain')
    await one.gluster('volume rebalance plain start')
    await named(two, cursor, 'VOLUME_REBALANCE_START')
    await named(two, cursor, 'VOLUME_REBALANCE_COMPLETE')
    await one.gluster('peer detach server3')
    expect((await named(two, cursor, 'PEER_DETACH'))[0]?.message['host']).toBe('server3')
  })
})
