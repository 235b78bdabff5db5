/**
 * The SETVOLUME request: the client's identity and all volfile options of this translator
 * (`client_setvolume`, xlators/protocol/client/src/client-handshake.c).
 */

import { announceLevel, Dict, type XlatorSelf } from '@ashlar/core'
import {
  ANNOUNCED_GENERATION,
  BRICK_GENERATION,
  CLIENT_TOKEN,
  HEAL_GENERATION,
} from '@ashlar/formats'
import { fopProgram } from '@ashlar/wire'
import type { ClientOptions } from './options.ts'

/** The GlusterFS release and op-version that the client announces. */
export const CLIENT_VERSION = '10.3'
export const OP_VERSION = 100_000

/** `reconnects` counts earlier handshakes. It makes each connection a new client to the brick. */
export function setvolumeRequest(
  self: XlatorSelf<ClientOptions>,
  reconnects: number,
  token?: string,
): Dict {
  const { process, id, volumeId } = self.graph
  const dict = announceLevel(new Dict())
    .setInt('opversion', OP_VERSION)
    .setUint('clnt-lk-version', 1)
    .setUint('volfile-checksum', 0)
    .setString('volfile-key', process.volfileId)
    .setString('client-version', CLIENT_VERSION)
    .setString('process-name', process.name)
    .setString('process-uuid', connectionId(self, id, reconnects))
    .setInt('fops-version', fopProgram.number)
    .setUint('ashlar-client', 1)
    .setUint(ANNOUNCED_GENERATION, self.options[BRICK_GENERATION])
  if (token !== undefined) dict.setString(CLIENT_TOKEN, token)
  if (volumeId !== undefined) dict.setString('volume-id', volumeId)
  if (process.subdirectory !== undefined) dict.setString('subdir-mount', process.subdirectory)
  if (process.name === 'glustershd') dict.setString(HEAL_GENERATION, '0')
  const credentials = self.env.network.credentials?.()
  if (credentials !== undefined) {
    dict.setString('credentials-name', credentials.name)
    dict.setString('credentials-fingerprint', credentials.fingerprint)
  }
  for (const [key, value] of self.texts) dict.setString(key, value)
  return dict
}

/** `GLUSTER_PROCESS_UUID_FMT`. */
function connectionId(self: XlatorSelf<ClientOptions>, graph: number, reconnects: number): string {
  const { uuid, pid, hostname } = self.graph.process
  return (
    `CTX_ID:${uuid}-GRAPH_ID:${graph}-PID:${pid}-HOST:${hostname}` +
    `-PC_NAME:${self.name}-RECON_NO:-${reconnects}`
  )
}
