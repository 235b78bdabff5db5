/**
 * The entry point behind bin/glusterfs and bin/glusterfsd. The arguments select a mount, a brick or
 * a daemon. By default the process daemonizes once it is ready.
 */

import { writeFileSync } from 'node:fs'
import type { Env, Log, TcpAddress } from '@ashlar/core'
import {
  boundYoungGeneration,
  type BrickArguments,
  BrickProcess,
  HealProcess,
  isBackgroundChild,
  JOB_PROGRAMS,
  JobProcess,
  type JobProgram,
  keepProcessAlive,
  mountOrigin,
  processEnv,
  releaseMemoryWhenIdle,
  removePidFile,
  runInBackground,
  SHARED_PROCESS,
  SharedProcess,
  SNAPSHOT_TASK_FLAG,
  TlsError,
  writePidFile,
  writeStatedump,
  writeStatedumpText,
} from '@ashlar/host'
import { keepFreedMemory, raiseOpenFilesMax } from '@ashlar/sys'
import { VERSION } from '@ashlar/core'
import { LogFileError, openProgramLog } from '../program-log.ts'
import {
  type GlusterfsArguments,
  HEAL_DAEMON,
  isHealDaemon,
  logFileOf,
  parseGlusterfsArguments,
  UsageError,
} from './arguments.ts'
import { detach, failed, onSignals, STATEDUMP_DIRECTORY, warn } from './lifecycle.ts'
import { runMount } from './mount.ts'
import { runTaskProcess } from './snapshot-task.ts'

const USAGE = `Usage: glusterfs [options] --volfile-server=SERVER --volfile-id=VOLUME MOUNT-POINT
       glusterfsd [options] --volfile-server=SERVER --volfile-id=ID --brick-name=PATH --brick-port=PORT

  -s, --volfile-server=SERVER     server to fetch the volume file from (may be repeated)
      --volfile-server-port=PORT  its port [24007]
      --volfile-id=KEY            volume, or brick, to fetch
  -f, --volfile=FILE              volume file to use instead
  -l, --log-file=FILE             log file; '-' for standard error
  -L, --log-level=LEVEL           TRACE, DEBUG, INFO, WARNING, ERROR, CRITICAL or NONE [INFO]
  -p, --pid-file=FILE             file for the process id
  -S, --socket-file=FILE          control socket
  -N, --no-daemon                 stay in the foreground
      --debug                     stay in the foreground and log everything
      --volfile-max-fetch-attempts=N
                                  give up once each server was tried so often [for a minute]
      --credentials=FILE          the file from 'gluster client create', for a secure volume
      --require-tls               use no brick in cleartext
      --secure-mgmt=on|off        TLS to glusterd [on if the file secure-access exists]
      --ssl-own-cert=FILE, --ssl-private-key=FILE, --ssl-ca-list=FILE
                                  files for TLS instead of the machine's
      --recover                   restart the mount's process if it dies
      --recover-limit=N           at most so often in 10 minutes [10]
      --xlator-option=TRANSLATOR.OPTION=VALUE
  -V, --version                   print the version
`

/** Freed memory that malloc retains: enough for several dozen of the largest messages. */
const KEPT_BYTES = 64 * 1024 * 1024
/** Descriptors of a brick: one for each file that a client has open (server_init, server.c). */
const BRICK_DESCRIPTORS = 1_048_576

/** Runs the program; resolves with its exit status. `script` is how to start it again. */
export async function runGlusterfs(script: string, words: readonly string[]): Promise<number> {
  if (words[0] === SNAPSHOT_TASK_FLAG) return runTaskProcess(words[1] ?? '-')
  let args: GlusterfsArguments
  try {
    args = parseGlusterfsArguments(words, mountOrigin()?.directory)
    if (args.help) return say(process.stdout, USAGE, 0)
    if (args.version) return say(process.stdout, `glusterfs (Ashlar) ${VERSION}\n`, 0)
    checkArguments(args)
  } catch (error) {
    if (!(error instanceof UsageError)) throw error
    return say(process.stderr, `glusterfs: ${error.message}\n\n${USAGE}`, 1)
  }
  if (!args.noDaemon && !isBackgroundChild()) {
    // autofs blocks every process outside the automounter's process group on the mount point.
    return runInBackground(script, words, args.mountpoint === undefined ? 'at-start' : 'when-ready')
  }
  keepFreedMemory(KEPT_BYTES)
  let log: Log
  try {
    log = openProgramLog({ area: 'glusterfs', level: args.logLevel, file: logFileOf(args) })
  } catch (error) {
    if (!(error instanceof LogFileError)) throw error
    return say(process.stderr, `glusterfs: ${error.message}\n`, 1)
  }
  for (const name of args.unsupported) warn(log, `the option '${name}' has no effect in Ashlar`)
  adjustOomScore(log, args.oomScoreAdjustment)
  // An orderly exit would join the thread pool, where an invalidation can wait for this process.
  const halt = (): never => process.abort()
  let env: Env
  try {
    env = { ...processEnv(log, args), halt }
  } catch (error) {
    if (!(error instanceof TlsError)) throw error
    log.error('the credentials cannot be used', { reason: error.message })
    return say(process.stderr, `glusterfs: the credentials cannot be used: ${error.message}\n`, 1)
  }
  using _alive = keepProcessAlive()
  using _memory = releaseMemoryWhenIdle(env.clock)
  const { brickName } = args
  if (isHealDaemon(args)) return await runDaemon(env, args, healDaemon)
  if (args.processName === SHARED_PROCESS) return await runDaemon(env, args, sharedDaemon)
  const program = JOB_PROGRAMS.get(args.processName)
  if (program !== undefined) return await runDaemon(env, args, jobDaemon(program))
  if (brickName !== undefined) return await runDaemon(env, args, brickDaemon(brickName))
  using _young = boundYoungGeneration()
  return await runMount(env, args, script, words)
}

function say(stream: NodeJS.WriteStream, text: string, status: number): number {
  stream.write(text)
  return status
}

function adjustOomScore(log: Log, adjustment: number | undefined): void {
  if (adjustment === undefined) return
  try {
    writeFileSync('/proc/self/oom_score_adj', String(adjustment))
  } catch (error) {
    warn(log, `oom-score-adj cannot be set: ${(error as Error).message}`)
  }
}

function checkArguments(args: GlusterfsArguments): void {
  if (args.processName === SHARED_PROCESS) {
    if (args.controlSocket !== undefined && args.logFile !== undefined) return
    throw new UsageError('name a control socket (--socket-file) and a log (--log-file)')
  }
  if (args.volfile === undefined && args.servers.length === 0)
    throw new UsageError('name a server (--volfile-server) or a volume file (--volfile)')
  if (args.volfile === undefined && args.volfileId === undefined)
    throw new UsageError('name a volume (--volfile-id)')
  if (isHealDaemon(args) || JOB_PROGRAMS.has(args.processName)) return
  if (args.brickName === undefined && args.mountpoint === undefined)
    throw new UsageError('name a mount point, or a brick (--brick-name)')
}

/** The arguments, in the form that the processes of a server take. */
type DaemonOptions = Omit<GlusterfsArguments, 'volfileId'> & {
  readonly env: Env
  readonly volfileServers: readonly TcpAddress[]
  readonly volfileId: string
}

interface Daemon {
  /** The message if `start` rejects. */
  readonly failure: string
  /** The process writes and removes its pid file itself. */
  readonly ownsPidFile?: boolean
  start(options: DaemonOptions): Promise<{
    /** Resolves when the process has finished or stopped. */
    run: () => Promise<unknown>
    stop: () => Promise<void>
    /** Writes a statedump and returns its path. */
    dump: () => string
  }>
}

async function runDaemon(env: Env, args: GlusterfsArguments, daemon: Daemon): Promise<number> {
  const volfileServers = args.servers.filter(server => 'host' in server)
  const pidFile = daemon.ownsPidFile === true ? undefined : args.pidFile
  let started: Awaited<ReturnType<Daemon['start']>>
  try {
    started = await daemon.start({ ...args, env, volfileServers, volfileId: args.volfileId ?? '' })
  } catch (error) {
    return failed(env.log, daemon.failure, error)
  }
  writePidFile(pidFile)
  onSignals(env, started.stop, started.dump)
  detach(args)
  await started.run()
  removePidFile(pidFile)
  env.log.info('stopped')
  return 0
}

const brickDaemon = (name: string): Daemon => ({
  failure: 'the brick cannot be served',
  async start(options) {
    raiseOpenFilesMax(BRICK_DESCRIPTORS)
    const brick = new BrickProcess({ ...options, brickName: name, port: options.brickPort })
    await brick.start()
    const dump = (): string => brick.writeStatedump(STATEDUMP_DIRECTORY)
    return { run: () => brick.stopped, stop: () => brick.stop(), dump }
  },
})

const sharedDaemon: Daemon = {
  failure: 'the shared brick process cannot start',
  async start({ env, controlSocket }) {
    raiseOpenFilesMax(BRICK_DESCRIPTORS)
    const shared = new SharedProcess({ env, controlSocket, parse: brickArguments })
    await shared.start()
    process.on('SIGHUP', () => shared.reopenLogs())
    const dump = (): string =>
      shared.bricks.map(brick => brick.writeStatedump(STATEDUMP_DIRECTORY)).join(' ')
    return { run: () => shared.stopped, stop: () => shared.stop(), dump }
  },
}

/** Throws UsageError. */
function brickArguments(words: readonly string[]): BrickArguments {
  const args = parseGlusterfsArguments(words)
  checkArguments(args)
  const { brickName, brickPort: port, volfileId = '' } = args
  if (brickName === undefined) throw new UsageError('name a brick (--brick-name)')
  const volfileServers = args.servers.filter(server => 'host' in server)
  return { ...args, brickName, port, volfileId, volfileServers, logFile: logFileOf(args) }
}

const healDaemon: Daemon = {
  failure: 'the self-heal daemon cannot start',
  ownsPidFile: true,
  async start(options) {
    const healer = new HealProcess(options)
    await healer.start()
    const file = { directory: STATEDUMP_DIRECTORY, name: HEAL_DAEMON }
    const dump = (): string => writeStatedumpText(options.env, healer.statedump(), file)
    return { run: () => healer.stopped, stop: () => healer.stop(), dump }
  },
}

const jobDaemon = (program: JobProgram): Daemon => ({
  failure: `the ${program.name} cannot start`,
  async start(options) {
    const job = new JobProcess(program, options)
    await job.start()
    const file = { directory: STATEDUMP_DIRECTORY, name: 'glusterdump' }
    const dump = (): string => writeStatedump(options.env, job.graph, file)
    return { run: () => job.run(), stop: () => Promise.resolve(job.stop()), dump }
  },
})
