// `npm start -- --servers N`: a pool of glusterds on this machine. Server K has the loopback address
// 127.1.1.K and a directory of its own; all servers use the same management port.
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { serverHome } from './home.mjs'
import { freePortBlock } from './network.mjs'
import { word } from './next-steps.mjs'
import { Problem, run, within } from './programs.mjs'
import { processIn } from './running.mjs'
import { VOLUME } from './volumes.mjs'

export const SERVERS_MAX = 16
const REPLICAS_MAX = 3
const END_MS_MAX = 20_000

export function poolServers(home, count) {
  return Array.from({ length: count }, (_, n) => ({
    ...serverHome(join(home.path, `server${n + 1}`)),
    address: `127.1.1.${n + 1}`,
  }))
}

/** Starts the glusterds, and creates the pool and its volume if needed. Returns the port. */
export async function openPool(home, servers, say) {
  const [first, ...others] = servers
  const port = await poolPort(home)
  const starts = await Promise.allSettled(
    servers.map(server => run(server, 'glusterd', daemonFlags(server, port))),
  )
  const failed = starts.find(({ status }) => status === 'rejected')
  if (failed !== undefined) throw failed.reason
  const gluster = (...words) => run(first, 'gluster', ['--mode=script', ...words])
  for (const { address } of others) await gluster('peer', 'probe', address)
  say(`A pool of ${servers.length} servers: ${servers.map(({ address }) => address).join(', ')}`)

  const { volumes } = JSON.parse(await gluster('volume', 'info', '--json'))
  const volume = volumes.find(({ name }) => name === VOLUME)
  if (volume === undefined && home.typeIsNamed) {
    const { name, shape, bricks: count } = home.type
    const bricks = Array.from({ length: count }, (_, n) => {
      const { address, path } = servers[n % servers.length]
      return `${address}:${join(path, `brick${n + 1}`)}`
    })
    await gluster('volume', 'create', VOLUME, ...shape, ...bricks, 'force')
    say(`Volume ${VOLUME} is ${name}, with ${count} bricks dealt out to the servers in turn.`)
  } else if (volume === undefined) {
    const replicas = Math.min(servers.length, REPLICAS_MAX)
    const hosts = servers.slice(0, servers.length - (servers.length % replicas))
    const bricks = hosts.map(({ address, path }) => `${address}:${join(path, 'brick')}`)
    await gluster('volume', 'create', VOLUME, 'replica', String(replicas), ...bricks, 'force')
    say(`Volume ${VOLUME} stores each file on ${replicas} servers.`)
  }
  // With force this also waits for the bricks of a volume that was started before.
  await gluster('volume', 'start', VOLUME, 'force')
  return port
}

/** Terminates every process of the servers, also those of an earlier run that was killed. */
export async function closePool(servers) {
  // The glusterds go first: they would restart etcd and the self-heal daemon.
  await terminate(servers.map(server => [server.daemonPidFile, server.work]))
  await terminate(
    servers.flatMap(({ run: directory }) =>
      readdirSync(directory, { recursive: true })
        .filter(name => name.endsWith('.pid'))
        .map(name => [join(directory, name), directory]),
    ),
  )
}

export function poolNextSteps(home, servers, port) {
  const [first, last] = [servers[0], servers.at(-1)]
  const mount = word(home.mount)
  const directory = word(last.run)
  // A named type may have more bricks on one server than it can lose.
  const outage = `
Stop the server ${last.address}, write without it, and restart it:
  kill -9 $(cat ${word(last.daemonPidFile)}) $(find ${directory} -name '*.pid' -exec cat {} +)
  echo written > ${mount}/meanwhile
  gluster volume heal ${VOLUME} info
  glusterd ${daemonFlags(last, port).map(word).join(' ')}
`
  return `
Mounted: ${home.mount}

Manage the pool, in another shell:
  export PATH=${word(home.bin)}:"$PATH" ASHLAR_RUNDIR=${word(first.run)}
  gluster pool status
  gluster volume status ${VOLUME}
${home.typeIsNamed ? '' : outage}
Ctrl-C ends it. The data stays in ${home.path}.`
}

function daemonFlags(server, port) {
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
async function poolPort(home) {
  const file = join(home.path, 'port')
  if (existsSync(file)) return Number(readFileSync(file, 'utf8'))
  const port = await freePortBlock()
  writeFileSync(file, `${port}\n`)
  return port
}

/** `processes`: pid files, each with a text that the process's command line must have. */
async function terminate(processes) {
  const alive = () => processes.flatMap(([file, text]) => processIn(file, text) ?? [])
  // etcd would first try to hand over its leadership to members that are exiting too.
  const etcd = processes.flatMap(([file]) => processIn(file, 'glusterd-etcd') ?? [])
  for (const pid of new Set(alive())) process.kill(pid, etcd.includes(pid) ? 'SIGKILL' : 'SIGTERM')
  if (await within(END_MS_MAX, () => alive().length === 0)) return
  throw new Problem(`Processes ${alive().join(', ')} do not exit.`)
}
