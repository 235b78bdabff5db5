/** What a socket is set up with shows only in when bytes arrive. */

import { spawnSync } from 'node:child_process'
import { type Address, type Stream, type StreamHandler } from '@ashlar/core'
import { WAIT_MS } from '@ashlar/testkit'
import { afterEach, expect, test } from 'vitest'
import { tcpNetwork } from './index.ts'

const cleanups: (() => Promise<void> | void)[] = []
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup()
})

/** Less than the 40 ms for which Linux delays an acknowledgement (TCP_DELACK_MIN, net/tcp.h). */
const AT_ONCE_MS = 15

function handler(received: (length: number) => void): StreamHandler {
  const nothing = (): void => {}
  return {
    opened: nothing,
    target: () => undefined,
    received: (_, length) => received(length),
    drained: nothing,
    closed: nothing,
  }
}

test('a small message does not wait for the acknowledgement of the one before', async () => {
  const network = tcpNetwork()
  const arrivals: number[] = []
  let answer = true
  const listener = await network.listen({ host: '127.0.0.1', port: 0 }, stream =>
    handler(() => {
      arrivals.push(performance.now())
      if (answer) stream.write([Buffer.from('yes')])
    }),
  )
  cleanups.push(() => listener.close())
  let answered = (): void => {}
  const stream: Stream = await new Promise(resolve => {
    const made = network.connect(listener.address, {
      ...handler(() => answered()),
      opened: () => resolve(made),
    })
  })
  cleanups.push(() => stream.close())
  /** Questions and answers: from then on the system acknowledges late, in the hope of an answer. */
  const talk = async (): Promise<void> => {
    answer = true
    for (let i = 0; i < 20; i++) {
      await new Promise<void>(resolve => {
        answered = resolve
        stream.write([Buffer.from('well?')])
      })
    }
  }
  const gaps: number[] = []
  for (let round = 0; round < 5; round++) {
    await talk()
    answer = false
    const before = arrivals.length
    stream.write([Buffer.from('one')])
    await expect.poll(() => arrivals.length, { interval: 1 }).toBe(before + 1)
    const sent = performance.now()
    stream.write([Buffer.from('two')])
    await expect.poll(() => arrivals.length, { interval: 1 }).toBe(before + 2)
    gaps.push((arrivals.at(-1) as number) - sent)
  }
  expect(Math.min(...gaps)).toBeLessThan(AT_ONCE_MS)
})

// The system does it now and then to who tries for long to reach a brick of its own host that is down.
test('a socket that connects to itself is closed, and its port is freed', async () => {
  const network = tcpNetwork()
  const none = (): StreamHandler => handler(() => {})
  const listener = await network.listen({ host: '127.0.0.1', port: 0 }, none)
  const { address } = listener
  await listener.close()
  let opened = false
  const localPort = 'port' in address ? address.port : 0
  await new Promise<string>(resolve => {
    const own = { ...none(), opened: () => void (opened = true), closed: resolve }
    network.connect(address, own, { localPort })
  })
  expect(opened).toBe(false)
  const again = await network.listen(address, none)
  await again.close()
})

test('a connection that is reset before it is accepted is ignored', async () => {
  const network = tcpNetwork()
  const peers: Address[] = []
  let heard = ''
  const listener = await network.listen({ host: '127.0.0.1', port: 0 }, stream => {
    peers.push(stream.remote)
    return {
      ...handler(() => {}),
      received: (buffer, length) => void (heard += buffer.toString('latin1', 0, length)),
    }
  })
  cleanups.push(() => listener.close())
  const { port } = listener.address as { port: number }
  const say = (end: string): string =>
    `const s = net.connect(${port}, '127.0.0.1', () => s.write('${end}', () => s.${end}()))`
  // Nothing is accepted meanwhile.
  spawnSync(process.execPath, ['-e', say('resetAndDestroy')])
  spawnSync(process.execPath, ['-e', say('destroy')])
  await expect.poll(() => heard).toContain('destroy')
  expect(heard).toBe('destroy')
  expect(peers).toMatchObject([{ host: '127.0.0.1' }])
})

test('a paused stream with a full socket notices that its peer has closed', async () => {
  const network = tcpNetwork()
  let accepted: Stream | undefined
  let reason: string | undefined
  const listener = await network.listen({ host: '127.0.0.1', port: 0 }, stream => {
    accepted = stream
    return { ...handler(() => {}), closed: why => (reason = why) }
  })
  cleanups.push(() => listener.close())
  const stream: Stream = network.connect(
    listener.address,
    handler(() => stream.close()),
  )
  await expect.poll(() => accepted, { timeout: WAIT_MS }).toBeDefined()
  accepted?.pause()
  accepted?.write([Buffer.alloc(64 * 1024 * 1024)])
  await expect.poll(() => reason, { timeout: WAIT_MS }).toMatch(/ECONNRESET|EPIPE/)
})
