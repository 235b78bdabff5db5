/**
 * `ashlar demo --servers N`: a pool of glusterds on this machine. Server K has the loopback address
 * 127.1.1.K and a directory of its own; all servers use the same management port.
 */

import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { quoted } from '@ashlar/contract'
import { type Home, type ServerPaths, serverPaths } from './home.ts'
import { freePortBlock } from './network.ts'
import { processIn, signalProcess } from './pid-files.ts'
import { DemoError, EXIT_MS_MAX, type Print, run, within } from './programs.ts'
import { VOLUME, volumesOf } from './volumes.ts'

export const SERVERS_MAX = 16
const REPLICAS_MAX = 3

interface Server extends ServerPaths {
  readonly address: string
}
type Servers = readonly [Server, ...Server[]]
/** A pid file, and a text that the process's command line must contain. */
type PidFile = readonly [file: string, marker: string]

export function poolServers(home: Home, count: number): Servers {
  const server = (n: number): Server => ({
    ...serverPaths(join(home.path, `server${n}`)),
    address: `127.1.1.${n}`,
  })
  return [server(1), ...Array.from({ length: count - 1 }, (_, n) => server(n + 2))]
}

/** Starts the glusterds, and creates the pool and its volume if needed. Returns the port. */
export async function openPool(home: Home, servers: Servers, print: Print): Promise<number> {
  const [first, ...others] = servers
  const port = await poolPort(home)
  const starts = await Promise.allSettled(
    servers.map(server => run(server, 'glusterd', daemonFlags(server, port))),
  )
  const failed = starts.find(start => start.status === 'rejected')
  if (failed !== undefined) throw failed.reason
  const gluster = (...args: string[]): Promise<string> =>
    run(first, 'gluster', ['--mode=script', ...args])
  for (const { address } of others) await gluster('peer', 'probe', address)
  print(`A pool of ${servers.length} servers: ${servers.map(({ address }) => address).join(', ')}`)

  const volume = (await volumesOf(first)).find(({ name }) => name === VOLUME)
  if (volume === undefined && home.typeIsNamed) {
    const { name, topology, bricks: count } = home.type
    const bricks = Array.from({ length: count }, (_, n) => {
      const { address, path } = servers[n % servers.length] as Server
      return `${address}:${join(path, `brick${n + 1}`)}`
    })
    await gluster('volume', 'create', VOLUME, ...topology, ...bricks, 'force')
    print(`Volume ${VOLUME} is ${name}, with ${count} bricks spread over the servers.`)
  } else if (volume === undefined) {
    const replicas = Math.min(servers.length, REPLICAS_MAX)
    const hosts = servers.slice(0, servers.length - (servers.length % replicas))
    const bricks = hosts.map(({ address, path }) => `${address}:${join(path, 'brick')}`)
    await gluster('volume', 'create', VOLUME, 'replica', String(replicas), ...bricks, 'force')
    print(`Volume ${VOLUME} stores each file on ${replicas} servers.`)
  }
  // With force this also waits for the bricks of a volume that was started before.
  await gluster('volume', 'start', VOLUME, 'force')
  return port
}

/** Terminates every process of the servers, also those of an earlier run that was killed. */
export async function closePool(servers: Servers): Promise<void> {
  // The glusterds go first: they would restart etcd and the self-heal daemon.
  await terminate(servers.map(server => [server.daemonPidFile, server.work]))
  await terminate(
    servers.flatMap(({ run: directory }) =>
      readdirSync(directory, { recursive: true, encoding: 'utf8' })
        .filter(name => name.endsWith('.pid'))
        .map((name): PidFile => [join(directory, name), directory]),
    ),
  )
}

export function poolNextSteps(home: Home, servers: Servers, port: number, login: string): string {
  const [first, last] = [servers[0], servers.at(-1) as Server]
  const mount = quoted(home.mount)
  const directory = quoted(last.run)
  // A named type may have more bricks on one server than it can lose.
  const outage = `
Stop the server ${last.address}, write without it, and restart it:
  kill -9 $(cat ${quoted(last.daemonPidFile)}) $(find ${directory} -name '*.pid' -exec cat {} +)
  echo written > ${mount}/meanwhile
  gluster volume heal ${VOLUME} info
  glusterd ${daemonFlags(last, port).map(quoted).join(' ')}
`
  return `
Mounted: ${home.mount}
${login}

Manage the pool, in another shell:
  export PATH=${quoted(home.bin)}:"$PATH" ASHLAR_RUNDIR=${quoted(first.run)}
  gluster pool status
  gluster volume status ${VOLUME}
${home.typeIsNamed ? '' : outage}
Ctrl-C ends it. The data stays in ${home.path}.`
}

function daemonFlags(server: Server, port: number): string[] {
  return [
    `--bind-address=${server.address}`,
    `--port=${port}`,
    `--working-directory=${server.work}`,
    `--run-directory=${server.run}`,
    `--log-directory=${server.log}`,
    `--pid-file=${server.daemonPidFile}`,
  ]
}

/** etcd's member list holds the port, so it is chosen once. */
async function poolPort(home: Home): Promise<number> {
  const file = join(home.path, 'port')
  if (existsSync(file)) return Number(readFileSync(file, 'utf8'))
  const port = await freePortBlock()
  writeFileSync(file, `${port}\n`)
  return port
}

async function terminate(processes: readonly PidFile[]): Promise<void> {
  const alive = (): number[] => processes.flatMap(([file, text]) => processIn(file, text) ?? [])
  // etcd would first try to hand over its leadership to members that are exiting too.
  const etcd = processes.flatMap(([file]) => processIn(file, 'glusterd-etcd') ?? [])
  for (const pid of new Set(alive())) signalProcess(pid, etcd.includes(pid) ? 'SIGKILL' : 'SIGTERM')
  if (await within(EXIT_MS_MAX, () => alive().length === 0)) return
  throw new DemoError(`Processes ${alive().join(', ')} do not exit.`)
}
