/** A client that others wait for is missed sooner when its host is out of reach. */

import { EntrylkCommand, EntrylkType, type KeepaliveOptions } from '@ashlar/core'
import { write } from '@ashlar/sys'
import { scratchStorage, SocketBrick, type TestVolume, until } from '@ashlar/testkit'
import { tcpNetwork } from '@ashlar/transport'
import { expect, test } from 'vitest'
import { locks } from '../features/locks/index.ts'

const WAIT_MS = 5000

test('a client has less time to acknowledge while another waits for its lock', async () => {
  const given: KeepaliveOptions[] = []
  const network = tcpNetwork({ write, setKeepalive: (_, keepalive) => void given.push(keepalive) })
  const last = (): number | undefined => given.at(-1)?.unacknowledged
  await using brick = await SocketBrick.start({
    layers: [scratchStorage, locks],
    env: { network },
  })
  const holder = await brick.mount()
  const other = await brick.mount()
  expect(last()).toBe(42)
  const entrylk = async (volume: TestVolume, command: number): Promise<boolean> => {
    const loc = await volume.loc('/')
    const reply = await volume.top.entrylk(volume.ctx, {
      loc,
      domain: 'names',
      name: 'a',
      command,
      type: EntrylkType.WRLCK,
    })
    return reply.ok
  }
  expect(await entrylk(holder, EntrylkCommand.LOCK)).toBe(true)
  const waiting = entrylk(other, EntrylkCommand.LOCK)
  await until('the holder to be hurried', WAIT_MS, () => last() === 10)
  expect(await entrylk(holder, EntrylkCommand.UNLOCK)).toBe(true)
  expect(await waiting).toBe(true)
  expect(last()).toBe(42)
})
