import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { expect, test } from 'vitest'
import { socketOwner } from './socket-owner.ts'

test('finds the owner of an open socket, and none for a closed one', async () => {
  await using server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const callee = { host: '127.0.0.1', port: (server.address() as AddressInfo).port }
  const client = connect(callee)
  const [accepted] = (await once(server, 'connection')) as [Socket]
  const caller = { host: '127.0.0.1', port: accepted.remotePort ?? 0 }
  const whileOpen = socketOwner(caller, callee)
  const ofOtherAddress = socketOwner({ ...caller, host: '127.0.0.9' }, callee)
  // The kernel lists the closed socket with uid 0.
  client.destroy()
  await once(accepted.resume(), 'end')
  const afterClose = socketOwner(caller, callee)
  accepted.destroy()
  expect([whileOpen, ofOtherAddress, afterClose]).toEqual([
    process.getuid?.(),
    undefined,
    undefined,
  ])
})
