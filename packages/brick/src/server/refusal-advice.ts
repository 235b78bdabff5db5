/** What a brick tells a client that its rules do not admit: the cause, and the command that admits it. */

import type { RefusedClient } from '@ashlar/core'

/** The volume in a volfile id: `VOL`, `VOL/directory` or `snaps/SNAPSHOT/VOL`. */
const VOLUME_IN_ID = /^\/*(?:snaps\/[^/]+\/)?(\w[\w-]{0,254})(?:[./]|$)/

/**
 * `volfileId` is the client's own text, and goes only back to it. The bricks of a snapshot do not
 * know the name of its volume.
 */
export function refusalAdvice(
  { host, lacks }: RefusedClient,
  volfileId: string | undefined,
  byCredentials: boolean,
): string {
  const volume = VOLUME_IN_ID.exec(volfileId ?? '')?.[1] ?? 'VOLUME'
  if (lacks === 'listed address')
    return `${host} is not in auth.allow. To admit it, run on a server: gluster volume allow ${volume} ${host}`
  const cause = 'Only root may connect, from a port below 1024'
  return byCredentials
    ? `${cause}. Other users need credentials. To create them, run on a server: gluster client create NAME ${volume}`
    : `${cause}, because server.allow-insecure is off`
}
