/**
 * Where a tool finds this machine's glusterd. As for glusterd itself, the environment wins over
 * glusterd.vol. The tools do not load glusterd's package, which would slow their start.
 */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  decodeEditedText,
  DEFAULT_SETTINGS_FILE,
  GLUSTERD_PORT,
  managementOptions,
} from '@ashlar/core'

export interface LocalServer {
  /** The host and port of the management port. */
  readonly host: string
  readonly port: number
  readonly apiSocket: string
  readonly runDirectory: string
  readonly logDirectory: string
  /** Why glusterd.vol is ignored. A glusterd that has started earlier may still be found. */
  readonly problem: string | undefined
}

export function localServer(
  environment: Readonly<Record<string, string | undefined>> = process.env,
  file: string = DEFAULT_SETTINGS_FILE,
): LocalServer {
  let options = new Map<string, string>()
  let problem: string | undefined
  try {
    options = managementOptions(decodeEditedText(readFileSync(file)))
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code !== 'ENOENT') problem = `${file} is ignored: ${message}`
  }
  const setting = (variable: string, key: string): string | undefined =>
    environment[variable] ?? options.get(key)
  const runDirectory = setting('ASHLAR_RUNDIR', 'run-directory') ?? '/var/run/gluster'
  const bound = setting('ASHLAR_BIND_ADDRESS', 'transport.socket.bind-address')
  const loopback = options.get('transport.address-family') === 'inet6' ? '::1' : 'localhost'
  const port = environment['ASHLAR_PORT'] || options.get('transport.socket.listen-port')
  return {
    host: bound === undefined || bound === '0.0.0.0' || bound === '::' ? loopback : bound,
    port: Number(port ?? GLUSTERD_PORT),
    apiSocket:
      setting('ASHLAR_API_SOCKET', 'glusterd-sockfile') ?? join(runDirectory, 'glusterd-api.sock'),
    runDirectory,
    logDirectory: setting('ASHLAR_LOGDIR', 'logging-directory') ?? '/var/log/glusterfs',
    problem,
  }
}
