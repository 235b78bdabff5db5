/**
 * MooseFS with default options, when its packages are installed: one master, and three chunk servers
 * that each store every file. Runs inside the benchmark's private namespaces.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { run, until } from '../command.ts'
import type { Link } from '../link.ts'
import { requirePrograms, type Target } from '../target.ts'

const MASTER = '/usr/sbin/mfsmaster'
const CHUNK_SERVER = '/usr/sbin/mfschunkserver'
const MOUNT = '/usr/bin/mfsmount'
const HOST = '10.77.0.1'
const CLIENT_PORT = 9421
const FIRST_CHUNK_SERVER_PORT = 9431
const REPLICAS = 3
const START_SECONDS = 60
const POLL_MS = 200

/** `start` after `stop` finds the files again, unless `directory`/moosefs has been deleted. */
export function moosefs(directory: string, link: Link): Target {
  const home = `${directory}/moosefs`
  const mountpoint = `${home}/mnt`
  const daemons: ChildProcess[] = []
  const onClient = (command: string, ...args: readonly string[]): string =>
    run(...link.onClient(command, args))

  function startDaemon(program: string, name: string, settings: Record<string, string>): void {
    const all = { WORKING_USER: 'root', DATA_PATH: `${home}/${name}`, ...settings }
    const lines = Object.entries(all).map(([key, value]) => `${key} = ${value}\n`)
    writeFileSync(`${home}/${name}.cfg`, lines.join(''))
    daemons.push(spawn(program, ['-f', '-c', `${home}/${name}.cfg`], { stdio: 'ignore' }))
  }

  async function startMaster(): Promise<void> {
    if (!existsSync(`${home}/master`)) {
      mkdirSync(`${home}/master`)
      // The metadata of an empty file system.
      writeFileSync(`${home}/master/metadata.mfs`, 'MFSM NEW')
    }
    writeFileSync(`${home}/exports`, '* / rw,alldirs,admin,maproot=0:0\n')
    startDaemon(MASTER, 'master', { EXPORTS_FILENAME: `${home}/exports` })
    await until('the master of MooseFS', START_SECONDS, () => isListening(CLIENT_PORT), POLL_MS)
  }

  function startChunkServer(index: number): void {
    const name = `chunks${index}`
    mkdirSync(`${home}/${name}/disk`, { recursive: true })
    writeFileSync(`${home}/${name}/disks`, `${home}/${name}/disk\n`)
    startDaemon(CHUNK_SERVER, name, {
      HDD_CONF_FILENAME: `${home}/${name}/disks`,
      MASTER_HOST: HOST,
      CSSERV_LISTEN_PORT: String(FIRST_CHUNK_SERVER_PORT + index),
    })
  }

  /** Until all chunk servers have registered, MooseFS writes fewer replicas, which is faster. */
  function writesAllReplicas(): boolean {
    const probe = `${mountpoint}/probe`
    writeFileSync(probe, 'probe')
    const report = onClient('mfscheckfile', probe)
    rmSync(probe)
    return report.includes(`chunks with ${REPLICAS} copies`)
  }

  return {
    name: 'moosefs',
    async start() {
      requirePrograms({
        'moosefs-master': MASTER,
        'moosefs-chunkserver': CHUNK_SERVER,
        'moosefs-client': MOUNT,
      })
      mkdirSync(mountpoint, { recursive: true })
      await startMaster()
      for (let index = 0; index < REPLICAS; index++) startChunkServer(index)
      onClient(MOUNT, mountpoint, '-H', HOST)
      onClient('mfssetgoal', String(REPLICAS), mountpoint)
      await until('the chunk servers of MooseFS', START_SECONDS, writesAllReplicas, POLL_MS)
      return mountpoint
    },
    async stop() {
      run('umount', [mountpoint])
      await Promise.all(daemons.splice(0).map(terminate))
    },
  }
}

function isListening(port: number): boolean {
  return run('ss', ['-Hltn', `sport = :${port}`]) !== ''
}

async function terminate(daemon: ChildProcess): Promise<void> {
  if (daemon.kill('SIGTERM')) await once(daemon, 'exit')
}
