import { expect, it } from 'vitest'
import { SeededRandom } from '../seeded-random.ts'
import { SimulatedNetwork } from './network.ts'
import { Timeline } from './timeline.ts'

async function start() {
  const timeline = new Timeline()
  const rng = new SeededRandom(1, 'network')
  const network = new SimulatedNetwork({ timeline, rng, alive: () => true })
  const pass = () => timeline.run(timeline.now + 100)
  const seen = { text: '', drained: 0 }
  const handler = {
    ...{ opened() {}, closed() {}, target: () => undefined },
    received: (buffer, length) => (seen.text += buffer.toString('latin1', 0, length)),
    drained: () => (seen.drained += 1),
  }
  const accepted = []
  const address = { host: 'server', port: 1 }
  await network.of('server').listen(address, stream => (accepted.push(stream), handler))
  const connect = async () => {
    const stream = network.of('client').connect(address, handler)
    await pass()
    return stream
  }
  return { network, pass, seen, accepted, connect }
}

it.each([
  [false, 'abcdefghij', 1],
  [true, 'abcd', 0],
])('queues what the kernels have no room for; closed: %s', async (closes, text, drained) => {
  const { network, pass, seen, accepted, connect } = await start()
  network.bufferBytes = 4
  const stream = await connect()
  accepted[0].pause()
  stream.write([Buffer.from('abcdefg'), Buffer.from('hij')])
  await pass()
  expect([stream.queued, seen.drained]).toEqual([6, 0])
  if (closes) stream.close()
  accepted[0].resume()
  await pass()
  expect(seen).toEqual({ text, drained })
})

it('delivers the data of a held connection after that of its successor', async () => {
  const { network, pass, seen, connect } = await start()
  const old = await connect()
  const release = network.hold('client', 'server')
  old.write([Buffer.from('late')])
  old.close()
  const successor = await connect()
  successor.write([Buffer.from('new ')])
  await pass()
  release()
  await pass()
  expect(seen.text).toBe('new late')
})

it('repeats a SYN that a silent link has lost', async () => {
  const { network, pass, accepted, connect } = await start()
  network.set('client', 'server', 'silent')
  await connect()
  network.set('client', 'server', 'good')
  for (let count = 0; count < 10; count++) await pass()
  expect(accepted).toHaveLength(1)
})

it('fails the blocked write of a paused end when its peer dies', async () => {
  const { network, pass, accepted, connect } = await start()
  network.bufferBytes = 4
  const stream = await connect()
  for (const end of [stream, accepted[0]]) end.pause()
  accepted[0].write([Buffer.from('abcdefg')])
  await pass()
  network.died('client', true)
  await pass()
  expect(network.isHalfOpen('server')).toBe(false)
})
