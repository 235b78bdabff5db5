/** A client graph inside the snapshot daemon. It follows its volfile until it is closed. */

import type { Env, Graph, OpenedClient, TcpAddress } from '@ashlar/core'
import { GraphHost } from './graph-host.ts'
import { processInfo } from './process-environment.ts'
import { ServerVolfileSource } from './volfile-source.ts'

/** A user's request waits for this. */
const CONNECT_MS_MAX = 10_000
const LRU_LIMIT = 4096

/** Rejects if there is no such volfile, or if no brick admits the client in time. */
export async function openInnerClient(
  env: Env,
  servers: readonly TcpAddress[],
  volfileId: string,
): Promise<OpenedClient> {
  const { promise: connected, resolve: up, reject: fail } = Promise.withResolvers<Graph>()
  const host = new GraphHost({
    env,
    process: processInfo(env, { name: 'snapd', volfileId }),
    lruLimit: LRU_LIMIT,
    onEvent: (event, graph) => {
      if (event.kind === 'child-up') up(graph)
      else if (event.kind === 'auth-failed') fail(new Error(event.reason))
    },
  })
  const source = new ServerVolfileSource({ env, servers, volfileId })
  const close = (): Promise<void> => {
    source.stop()
    return host.stop()
  }
  const timer = env.clock.after(CONNECT_MS_MAX, () => fail(new Error('no brick replies')))
  source.start({
    volfile: text => void host.apply(text).catch(fail),
    failed: (reason, final) => final && fail(new Error(reason)),
  })
  try {
    return { graph: await connected, close }
  } catch (error) {
    await close()
    throw error
  } finally {
    timer.cancel()
  }
}
