/** The unix socket on which glusterd controls a brick or the self-heal daemon. */

import { chmodSync, mkdirSync, rmSync } from 'node:fs'
import { dirname } from 'node:path'
import type { RpcServer } from '@ashlar/transport'

/** Replaces a stale socket file. Only the owner may connect: the socket can stop the process. */
export async function listenForControl(
  server: Pick<RpcServer, 'listen'>,
  path: string,
): Promise<void> {
  mkdirSync(dirname(path), { recursive: true, mode: 0o755 })
  rmSync(path, { force: true })
  await server.listen({ path })
  chmodSync(path, 0o600)
}
