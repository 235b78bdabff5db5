/**
 * The command line of `glusterd`, and the settings that it makes together with glusterd.vol.
 */

import { fileURLToPath } from 'node:url'
import type { parseArgs } from 'node:util'
import { DEFAULT_SETTINGS_FILE } from '@ashlar/core'
import {
  parsePort,
  parseXlatorOptions,
  readSettingsFile,
  resolveSettings,
  type Settings,
  settingsFromOptions,
  type SettingsInput,
} from '@ashlar/glusterd'

export const FLAGS = {
  'no-daemon': { type: 'boolean', short: 'N' },
  'pid-file': { type: 'string', short: 'p' },
  'log-level': { type: 'string', short: 'L' },
  'log-file': { type: 'string', short: 'l' },
  volfile: { type: 'string', short: 'f' },
  'xlator-option': { type: 'string', multiple: true },
  'stop-processes': { type: 'boolean' },
  'heal-wait': { type: 'string' },
  debug: { type: 'boolean' },
  version: { type: 'boolean', short: 'V' },
  help: { type: 'boolean' },
  'working-directory': { type: 'string' },
  'run-directory': { type: 'string' },
  'log-directory': { type: 'string' },
  port: { type: 'string' },
  'bind-address': { type: 'string' },
  'api-socket': { type: 'string' },
  'base-port': { type: 'string' },
  'max-port': { type: 'string' },
  'brick-program': { type: 'string' },
  hostname: { type: 'string', multiple: true },
  'join-token-file': { type: 'string' },
  'etcd-program': { type: 'string' },
  'etcd-endpoints': { type: 'string' },
  'etcd-ca-file': { type: 'string' },
  'etcd-cert-file': { type: 'string' },
  'etcd-key-file': { type: 'string' },
} as const

export type Flags = ReturnType<typeof parseArgs<{ options: typeof FLAGS }>>['values']

export const HELP = `Usage: glusterd [option ...]
  -N, --no-daemon             stay in the foreground
  -p, --pid-file FILE         default: RUN-DIRECTORY/../glusterd.pid
  -L, --log-level LEVEL       TRACE, DEBUG, INFO, WARNING, ERROR, CRITICAL or NONE
  -l, --log-file FILE         default: LOG-DIRECTORY/glusterd.log; '-' is standard error
  -f, --volfile FILE          settings; default: ${DEFAULT_SETTINGS_FILE}
      --xlator-option management.KEY=VALUE  overrides an option of that file
      --debug                 foreground, log to standard error, level DEBUG
      --stop-processes        end this server's bricks, daemons and etcd, and exit; for a shutdown
      --heal-wait SECONDS     before that, wait so long for the heals that need these bricks (300; under systemd at most 600)
      --working-directory DIR volumes and peers (ASHLAR_WORKDIR; /var/lib/glusterd)
      --run-directory DIR     pid files and sockets (ASHLAR_RUNDIR; /var/run/gluster)
      --log-directory DIR     logs (ASHLAR_LOGDIR; /var/log/glusterfs)
      --port N                management port; a pool also uses the next three (ASHLAR_PORT; 24007)
      --bind-address ADDRESS  address of all ports (ASHLAR_BIND_ADDRESS; all)
      --api-socket PATH       HTTP API (ASHLAR_API_SOCKET; RUN-DIRECTORY/glusterd-api.sock)
      --base-port N, --max-port N  ports of bricks (49152 to 60999)
      --brick-program PATH    program that serves a brick (ASHLAR_BRICK_PROGRAM)
      --hostname NAME         another name of this server; may be repeated
      --join-token-file FILE  secret that a probe must prove (WORKING-DIRECTORY/join-token, if present)
      --etcd-program PATH     the etcd that a pool runs (etcd, from PATH)
      --etcd-endpoints URL,…  use this etcd instead of running one
      --etcd-ca-file FILE, --etcd-cert-file FILE, --etcd-key-file FILE  TLS for that etcd
  -V, --version
      --help

Flags win over --xlator-option, then the environment, then the file.`

/** Returns the settings, and the options that are ignored. Throws for a bad or unsafe setting. */
export function configure(
  flags: Flags,
  environment: NodeJS.ProcessEnv,
  options = readSettingsFile(flags.volfile ?? DEFAULT_SETTINGS_FILE, 'volfile' in flags),
): { settings: Settings; unknown: string[] } {
  const overrides = parseXlatorOptions(flags['xlator-option'] ?? [])
  for (const key of overrides.keys()) options.delete(key)
  const [file, overridden] = [settingsFromOptions(options), settingsFromOptions(overrides)]
  const given = Object.entries(fromFlags(flags)).filter(([, value]) => value !== undefined)
  const input = { ...overridden.input, ...Object.fromEntries(given) }
  const brickProgram = fileURLToPath(new URL('../../../bin/glusterfsd', import.meta.url))
  return {
    settings: resolveSettings(input, environment, brickProgram, file.input),
    unknown: [...file.unknown, ...overridden.unknown],
  }
}

const HEAL_WAIT_SECONDS = 300
const HEAL_WAIT_SECONDS_MAX = 99_999
/** TimeoutStopSec of glusterfsd.service, less the time that the bricks need to exit. */
const UNIT_HEAL_WAIT_SECONDS_MAX = 600

/**
 * The units pass the same options to a start and to a shutdown, and neither may fail for this one.
 * They report a refused value and go on. Only `--stop-processes` outside systemd throws.
 */
export function healWaitMs(
  flags: Flags,
  environment: NodeJS.ProcessEnv,
  report: (message: string) => void,
): number {
  const { 'heal-wait': text = String(HEAL_WAIT_SECONDS) } = flags
  // systemd sets this variable for ExecStop.
  const isManual = flags['stop-processes'] === true && environment['SERVICE_RESULT'] === undefined
  const secondsMax = isManual ? HEAL_WAIT_SECONDS_MAX : UNIT_HEAL_WAIT_SECONDS_MAX
  if (/^\d+$/.test(text) && Number(text) <= secondsMax) return Number(text) * 1000
  const refusal = `--heal-wait: '${text}' is not 0 to ${secondsMax} seconds`
  if (isManual) throw new Error(refusal)
  report(
    `${refusal}. A shutdown waits up to ${secondsMax} s, so that systemd does not kill the command before it has stopped the bricks.`,
  )
  return secondsMax * 1000
}

function fromFlags(flags: Flags): SettingsInput {
  const port = (flag: 'port' | 'base-port' | 'max-port'): number | undefined =>
    flags[flag] === undefined ? undefined : parsePort(`--${flag}`, flags[flag])
  return {
    workDirectory: flags['working-directory'],
    runDirectory: flags['run-directory'],
    logDirectory: flags['log-directory'],
    port: port('port'),
    bindAddress: flags['bind-address'],
    apiSocket: flags['api-socket'],
    basePort: port('base-port'),
    maxPort: port('max-port'),
    brickProgram: flags['brick-program'],
    hostnames: flags.hostname,
    joinTokenFile: flags['join-token-file'],
    etcdProgram: flags['etcd-program'],
    etcdEndpoints: flags['etcd-endpoints']?.split(','),
    etcdCaFile: flags['etcd-ca-file'],
    etcdCertFile: flags['etcd-cert-file'],
    etcdKeyFile: flags['etcd-key-file'],
  }
}
