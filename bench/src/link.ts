/**
 * The network between the mounts and the servers: loopback, or a link that delays every packet.
 *
 * With a delay, the mount processes run in a network namespace of their own, behind two tap devices
 * that VDE's `wirefilter` joins. Unlike netem, that needs no kernel module but tun. Traffic between
 * servers is not delayed.
 */

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { ArgumentError } from './arguments.ts'
import { run, until } from './command.ts'
import { requirePrograms, UnavailableError } from './target.ts'

const DELAY_MS_MAX = 100
const START_SECONDS = 10
const PROBE_TIMEOUT_MS = 30_000
const PROBE = fileURLToPath(new URL('link-probe.js', import.meta.url))

const SWITCH = '/usr/bin/vde_switch'
const FILTER = '/usr/bin/wirefilter'
/** The benchmark's /run is private. */
const SWITCH_SOCKETS = '/run/bench-switch'
const NAMESPACE = 'clients'
const IN_NAMESPACE = `--net=/run/netns/${NAMESPACE}`
const [SERVER_END, CLIENT_END] = ['10.78.0.1', '10.78.0.2']

export interface Link {
  /** In each direction; 0 for loopback. */
  readonly delayMs: number
  /** An address of the servers that the clients can reach. */
  readonly serverAddress: string
  /** Returns the command line that runs `command` on the clients' side. */
  onClient(command: string, args: readonly string[]): [string, readonly string[]]
}

export const LOOPBACK: Link = {
  delayMs: 0,
  serverAddress: '127.0.0.1',
  onClient: (command, args) => [command, args],
}

/**
 * Call it at most once, inside the benchmark's namespaces; the link ends with them. Throws
 * UnavailableError if the machine cannot delay packets.
 */
export async function openLink(delayMs: number): Promise<Link> {
  if (delayMs === 0) return LOOPBACK
  if (delayMs > DELAY_MS_MAX)
    throw new ArgumentError(`--delay takes at most ${DELAY_MS_MAX} ms, not ${delayMs}`)
  requirePrograms({ 'vde-switch': SWITCH, 'vde-wirefilter': FILTER })
  if (!existsSync('/dev/net/tun')) throw new UnavailableError('--delay needs /dev/net/tun')

  const onClient: Link['onClient'] = (command, args) => [
    'nsenter',
    [IN_NAMESPACE, command, ...args],
  ]
  const serverIp = (line: string): string => run('ip', line.split(' '))
  const clientIp = (line: string): string => run(...onClient('ip', line.split(' ')))
  serverIp(`netns add ${NAMESPACE}`)
  clientIp('link set lo up')
  for (const [ip, address] of [
    [serverIp, SERVER_END],
    [clientIp, CLIENT_END],
  ] as const) {
    ip('tuntap add tap0 mode tap')
    ip(`address add ${address}/30 dev tap0`)
    ip('link set tap0 up')
  }
  clientIp(`route add default via ${SERVER_END}`)

  // wirefilter splits its two ends at the first colon, so only the second can be a tap:// URL.
  startConsoleProgram(...onClient(SWITCH, ['--hub', '--tap', 'tap0', '--sock', SWITCH_SOCKETS]))
  await until('vde_switch', START_SECONDS, () => existsSync(`${SWITCH_SOCKETS}/ctl`))
  startConsoleProgram(FILTER, ['-v', `${SWITCH_SOCKETS}:tap://tap0`, '-d', String(delayMs)])
  await until('wirefilter', START_SECONDS, () => serverIp('link show tap0').includes('LOWER_UP'))
  return { delayMs, serverAddress: SERVER_END, onClient }
}

/** VDE's programs exit at the end of their input, so it is a pipe that stays open. */
function startConsoleProgram(command: string, args: readonly string[]): void {
  spawn(command, args, { stdio: ['pipe', 'ignore', 'inherit'] })
}

/** The median time for one byte to reach the servers over TCP and return. */
export async function measureRoundTripMs(link: Link): Promise<number> {
  const echo = createServer({ noDelay: true }, socket => socket.pipe(socket))
  await once(echo.listen(0, link.serverAddress), 'listening')
  try {
    const { port } = echo.address() as AddressInfo
    const probe = link.onClient(process.execPath, [PROBE, link.serverAddress, String(port)])
    const { stdout } = await promisify(execFile)(...probe, { timeout: PROBE_TIMEOUT_MS })
    return Number(stdout)
  } finally {
    echo.close()
  }
}

export function describeLink({ delayMs }: Link, roundTripMs: number): string {
  const kind = delayMs === 0 ? 'Loopback' : `A link with a delay of ${delayMs} ms in each direction`
  return `${kind}: the measured round trip is ${roundTripMs.toFixed(2)} ms.`
}
