/** One RPC connection of a short-lived command, without retries. */

import { type Address, silentLog, systemClock, systemRandom } from '@ashlar/core'
import { socketCalls } from '@ashlar/sys'
import { RpcClient, tcpNetwork } from '@ashlar/transport'
import { ConnectionError, TimeoutError } from '../api-client.ts'

/** Runs `work` once connected. Rejects with ConnectionError or TimeoutError. */
export async function withRpcClient<T>(
  address: Address,
  timeoutMs: number,
  work: (client: RpcClient) => Promise<T>,
): Promise<T> {
  const network = tcpNetwork(socketCalls)
  let client: RpcClient | undefined
  let timer: { cancel(): void } | undefined
  try {
    return await new Promise<T>((resolve, reject) => {
      timer = systemClock.after(timeoutMs, () => reject(new TimeoutError('no reply in time')))
      client = new RpcClient({
        env: { clock: systemClock, random: systemRandom(), network, log: silentLog },
        name: 'command',
        address: () => address,
        tls: () => network.secureAccess?.(),
        connected: () => void work(client as RpcClient).then(resolve, reject),
        disconnected: reason => reject(new ConnectionError(reason)),
      })
      client.start()
    })
  } finally {
    timer?.cancel()
    client?.stop()
  }
}
