/** The demo's directory: $ASHLAR_HOME, or .ashlar in the working directory. */

import { createHash } from 'node:crypto'
import { mkdirSync, realpathSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { DemoError } from './programs.ts'
import { typeNamed, type VolumeType } from './types.ts'

/** The limit of a unix socket's path, less the longest socket name in the run directory. */
const RUN_DIRECTORY_BYTES_MAX = 107 - '/0123456789abcdef0123456789abcdef.socket'.length

/** The paths of one glusterd. */
export interface ServerPaths {
  readonly path: string
  /** The directory of Ashlar's programs. */
  readonly bin: string
  readonly work: string
  readonly run: string
  readonly log: string
  readonly apiSocket: string
  readonly daemonPidFile: string
  readonly daemonLog: string
}

export interface Home extends ServerPaths {
  readonly type: VolumeType
  /** The user chose the type with `--type`. */
  readonly typeIsNamed: boolean
  readonly bricks: readonly string[]
  readonly mount: string
  readonly pidFile: string
  /** Lists the volumes that the last teardown stopped. */
  readonly stoppedFile: string
  readonly mountPidFile: string
  readonly mountLog: string
}

/** All paths of a run; creates the directories. Each pool size and named type has a subdirectory. */
export function openHome(servers: number, typeName: string | undefined): Home {
  const root = resolve(process.env['ASHLAR_HOME'] ?? '.ashlar')
  const path = join(root, typeName ?? '', servers === 1 ? '' : `pool-of-${servers}`)
  const type = typeNamed(typeName)
  const home = {
    ...serverPaths(path),
    type,
    typeIsNamed: typeName !== undefined,
    bricks: Array.from({ length: type.bricks }, (_, n) => join(path, `bricks/${n + 1}`)),
    mount: join(path, 'mnt'),
    pidFile: join(path, 'demo.pid'),
    stoppedFile: join(path, 'stopped-volumes'),
    mountPidFile: join(path, 'mount.pid'),
    mountLog: join(path, 'log/mount.log'),
  }
  if (servers === 1) createDirectories(path, home.bricks)
  return home
}

/** The paths of one glusterd below `path`; creates the directories. */
export function serverPaths(path: string): ServerPaths {
  const run = runDirectory(path)
  const server = {
    path,
    bin: dirname(realpathSync(process.argv[1] as string)),
    work: join(path, 'glusterd'),
    run,
    log: join(path, 'log'),
    apiSocket: join(run, 'glusterd-api.sock'),
    daemonPidFile: join(path, 'glusterd.pid'),
    daemonLog: join(path, 'log/glusterd.log'),
  }
  createDirectories(path, [server.work, server.run, server.log])
  return server
}

function createDirectories(path: string, directories: readonly string[]): void {
  try {
    for (const directory of directories) mkdirSync(directory, { recursive: true })
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    throw new DemoError(
      `${path} cannot be used: ${code}. Name another directory with ASHLAR_HOME=/some/directory`,
    )
  }
}

/** Sockets need a short path, so a deep home has its run directory in the temporary directory. */
function runDirectory(path: string): string {
  const inside = join(path, 'run')
  if (Buffer.byteLength(inside) <= RUN_DIRECTORY_BYTES_MAX) return inside
  const name = createHash('sha256').update(path).digest('hex').slice(0, 12)
  return join(tmpdir(), `ashlar-${process.getuid?.()}-${name}`)
}
