// `npm start`: a volume on this machine, from nothing, until Ctrl-C.
//
// Starts glusterd with all its state in one folder, creates a volume of three copies there (or finds
// it again), mounts it, and says what to do next. At the end everything is taken down: no
// mount and no process is left, the data stays for the next start. With `--servers N` it runs a pool
// of N servers instead of one, and with `--type NAME` the volume is of that type.
import { parseArgs } from 'node:util'
import { openHome } from './quick-start/home.mjs'
import { brickHost, isFree, listeningPort } from './quick-start/network.mjs'
import { Problem, startDaemon } from './quick-start/programs.mjs'
import { checkFuse, mountVolume, unmountVolume } from './quick-start/mount.mjs'
import { nextSteps } from './quick-start/next-steps.mjs'
import {
  closePool,
  openPool,
  poolNextSteps,
  poolServers,
  SERVERS_MAX,
} from './quick-start/pool.mjs'
import { claim, clearLeftovers } from './quick-start/running.mjs'
import { TYPES } from './quick-start/types.mjs'
import { closeVolumes, openVolumes, VOLUME } from './quick-start/volumes.mjs'

const PORTS_TRIED = 3
const KEEP_ALIVE_MS = 60_000

const say = (text = '') => process.stdout.write(`${text}\n`)
// Whoever read along may have gone: what was started is to be taken down all the same.
process.stdout.on('error', () => undefined)
process.stderr.on('error', () => undefined)

/** What has been started, last first: how to take it down. */
const undo = []
let ending

async function main() {
  const { servers, type } = parseOptions()
  checkFuse()
  const home = openHome(servers, type)
  const release = claim(home)
  undo.push(release)
  await clearLeftovers(home)
  say(`State and data: ${home.path}`)
  return servers === 1 ? runServer(home) : runPool(home, poolServers(home, servers))
}

function parseOptions() {
  const usage = `Usage: npm start -- [--servers 1..${SERVERS_MAX}] [--type TYPE]
Types: ${[...TYPES.keys()].join(', ')}`
  let values
  try {
    const options = { servers: { type: 'string', default: '1' }, type: { type: 'string' } }
    ;({ values } = parseArgs({ options }))
  } catch (error) {
    throw new Problem(`${error.message}\n${usage}`)
  }
  const { type } = values
  if (type !== undefined && !TYPES.has(type))
    throw new Problem(`Unknown volume type '${String(type)}'\n${usage}`)
  const servers = Number(values.servers)
  if (Number.isInteger(servers) && servers >= 1 && servers <= SERVERS_MAX) return { servers, type }
  throw new Problem(usage)
}

async function runPool(home, servers) {
  await closePool(servers)
  undo.push(() => closePool(servers))
  const port = await openPool(home, servers, say)
  undo.push(() => unmountVolume(home, say))
  await mountVolume(home, { host: servers[0].address, port, volume: VOLUME })
  if (ending === undefined) say(poolNextSteps(home, servers, port))
  // The servers are daemons, which the user may stop and restart; nothing else keeps this process alive.
  setInterval(() => undefined, KEEP_ALIVE_MS)
}

async function runServer(home) {
  const host = await brickHost()
  const first = await startListening(home)
  const { port } = first
  let { daemon } = first
  undo.push(() => daemon.stop())
  void daemon.ended.then(status => {
    if (ending === undefined)
      return fail(new Problem(`glusterd has ended (${status}). See ${home.daemonLog}`))
  })

  undo.push(async () => {
    // Bricks outlive a glusterd that has died: only another one knows how to end them.
    if (daemon.status !== undefined) ({ daemon } = await startListening(home))
    await closeVolumes(home)
  })
  await openVolumes(home, host, say)

  undo.push(() => unmountVolume(home, say))
  await mountVolume(home, { host, port, volume: VOLUME })
  if (ending === undefined) say(nextSteps(home, { host, port, volume: VOLUME }))
}

/** glusterd, once it answers; on another port when somebody has just taken the one that was free. */
async function startListening(home) {
  for (let attempt = 1; ; attempt++) {
    const port = await listeningPort()
    const daemon = startDaemon(home, port)
    try {
      await daemon.answers()
      return { daemon, port }
    } catch (error) {
      const lost = daemon.status !== undefined && !(await isFree(port))
      await daemon.stop()
      if (!lost || attempt === PORTS_TRIED) throw error
    }
  }
}

/** Takes everything down, after the step of the start that is under way. */
async function end(status) {
  ending ??= (async () => {
    let result = status
    await started
    for (const step of undo.reverse()) {
      try {
        await step()
      } catch (error) {
        process.stderr.write(`${error.message}\n`)
        result = 1
      }
    }
    return result
  })()
  process.exit(await ending)
}

function fail(error) {
  process.stderr.write(`${error instanceof Problem ? error.message : error.stack}\n`)
  return end(1)
}

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
  process.on(signal, () => {
    if (ending !== undefined) return
    say('\nStopping …')
    void end(0)
  })
}

const start = main()
const started = start.catch(() => undefined)
start.catch(error => {
  if (ending === undefined) return fail(error)
})
