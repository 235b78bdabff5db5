// The folder of the quick start: $ASHLAR_HOME, or .ashlar in the checkout. Everything is in it.
import { createHash } from 'node:crypto'
import { mkdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Problem } from './programs.mjs'
import { typeNamed } from './types.mjs'

const CHECKOUT = fileURLToPath(new URL('../..', import.meta.url)).replace(/\/$/, '')

/** Bytes that a unix socket's path may have, less the longest name that we put into a folder. */
const SOCKET_FOLDER_BYTES_MAX = 107 - '/0123456789abcdef0123456789abcdef.socket'.length

/** All paths of a run; creates the directories. Each pool size and named type has a subdirectory. */
export function openHome(servers = 1, typeName) {
  const root = resolve(process.env.ASHLAR_HOME ?? join(CHECKOUT, '.ashlar'))
  const path = join(root, typeName ?? '', servers === 1 ? '' : `pool-of-${servers}`)
  const type = typeNamed(typeName)
  const home = {
    ...serverHome(path),
    type,
    typeIsNamed: typeName !== undefined,
    bricks: Array.from({ length: type.bricks }, (_, n) => join(path, `bricks/${n + 1}`)),
    mount: join(path, 'mnt'),
    pidFile: join(path, 'quick-start.pid'),
    stoppedFile: join(path, 'stopped-volumes'),
    mountPidFile: join(path, 'mount.pid'),
    mountLog: join(path, 'log/mount.log'),
  }
  if (servers === 1) createFolders(path, home.bricks)
  return home
}

/** The paths of one glusterd below `path`; creates the directories. */
export function serverHome(path) {
  const run = runFolder(path)
  const server = {
    path,
    bin: join(CHECKOUT, 'bin'),
    work: join(path, 'glusterd'),
    run,
    log: join(path, 'log'),
    apiSocket: join(run, 'glusterd-api.sock'),
    daemonPidFile: join(path, 'glusterd.pid'),
    daemonLog: join(path, 'log/glusterd.log'),
  }
  createFolders(path, [server.work, server.run, server.log])
  return server
}

function createFolders(path, folders) {
  try {
    for (const folder of folders) mkdirSync(folder, { recursive: true })
  } catch (error) {
    throw new Problem(
      `${path} cannot be used: ${error.code}. Name another folder with ASHLAR_HOME=/some/folder`,
    )
  }
}

/** Sockets need a short path: a deep home keeps them in the system's temporary folder. */
function runFolder(path) {
  const inside = join(path, 'run')
  if (Buffer.byteLength(inside) <= SOCKET_FOLDER_BYTES_MAX) return inside
  const name = createHash('sha256').update(path).digest('hex').slice(0, 12)
  return join(tmpdir(), `ashlar-${process.getuid()}-${name}`)
}
