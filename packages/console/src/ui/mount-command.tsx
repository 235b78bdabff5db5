/** The command that mounts a volume. */

import { usePool, useVolume } from '../api/queries.ts'
import { Command } from './command.tsx'

const DEFAULT_PORT = 24_007

/** `client`: the name of the credentials. The page's host may be a proxy, so it is not used. */
export function MountCommand({ name, client }: { name: string; client: string | undefined }) {
  const port = usePool().data?.port
  const bricks = useVolume(name).data?.sets.flatMap(set => set.bricks)
  if (port === undefined || bricks === undefined) return null
  const host = (bricks.find(({ state }) => state !== 'unknown') ?? bricks[0])?.host
  const options = [
    client !== undefined && `credentials=/etc/ashlar/${client}.pem`,
    port !== DEFAULT_PORT && `server-port=${port}`,
  ].filter(Boolean)
  const flag = options.length === 0 ? '' : `-o ${options.join(',')} `
  return <Command text={`mount -t glusterfs ${flag}${host}:/${name} /mnt`} />
}
