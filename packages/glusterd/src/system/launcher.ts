/**
 * Launcher: starts, finds and signals brick processes and the self-heal daemon. They are detached,
 * so that they outlive glusterd.
 */

import { existsSync, mkdirSync, readFileSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { type Env, GLUSTERD_PORT } from '@ashlar/core'
import { BUILD_VARIABLE, installedBuild, startInBackground } from '@ashlar/host'
import { readAttachment } from './attachment.ts'
import type { Settings } from './settings.ts'
import { tailOf } from './file-tail.ts'

/** A process as glusterd runs it. */
export interface ProcessSpec {
  /** The executable: glusterfsd or glusterfs. */
  readonly program: 'brick' | 'client'
  /** An argument that identifies the process in its command line. */
  readonly sign: string
  readonly pidFile: string
  readonly socket: string
  readonly logFile: string
  /** Arguments of the executable. */
  readonly words: readonly string[]
}

export interface Launcher {
  /** Resolves when the process has daemonized, and rejects if it fails. */
  launch(spec: ProcessSpec): Promise<void>
  /** Its pid when it is alive, or that of the shared process to which it is attached. */
  running(spec: ProcessSpec): number | undefined
  /** The arguments of a live process. */
  commandLine(pid: number): readonly string[] | undefined
  /** False when there is no such process. */
  signal(pid: number, signal: NodeJS.Signals): boolean
}

/** The name, in the run directory, under which the pool's etcd runs. */
export const ETCD_PROCESS = 'glusterd-etcd'

/** Timeout for a program to daemonize. */
const LAUNCH_MS_MAX = 60_000
/** The end of a failed process's log that is searched for the reason. */
const REASON_BYTES_MAX = 16_384

/** Runs executables with GlusterFS's arguments. */
export class ProcessLauncher implements Launcher {
  readonly #programs: Readonly<Record<ProcessSpec['program'], string>>
  readonly #env: Env

  constructor(programs: Readonly<Record<ProcessSpec['program'], string>>, env: Env) {
    this.#programs = programs
    this.#env = env
  }

  async launch(spec: ProcessSpec): Promise<void> {
    const program = this.#programs[spec.program]
    for (const file of [spec.pidFile, spec.socket, spec.logFile]) {
      mkdirSync(dirname(file), { recursive: true })
    }
    const logged = sizeOf(spec.logFile)
    process.env[BUILD_VARIABLE] = installedBuild()
    const { child, settled } = startInBackground(program, spec.words, 'ignore')
    let late = false
    const timer = this.#env.clock.after(LAUNCH_MS_MAX, () => {
      late = true
      child.kill('SIGKILL')
    })
    const { status, signal, error } = await settled
    timer.cancel()
    if (late) throw new Error(`${program} did not come up in ${LAUNCH_MS_MAX / 1000} seconds`)
    if (error !== undefined) throw error
    if (status === 0) return
    const reason = await fatalReason(spec.logFile, logged)
    throw new Error(reason ?? `${program} ended with ${signal ?? `status ${status}`}`)
  }

  running(spec: ProcessSpec): number | undefined {
    const pid = pidIn(spec.pidFile)
    if (pid === undefined) return undefined
    const words = this.commandLine(pid)
    if (words === undefined) return undefined
    // The pid may have been reused.
    if (words.includes(spec.sign)) return pid
    const shared = readAttachment(spec.pidFile)?.process
    return shared !== undefined && words.includes(shared) ? pid : undefined
  }

  commandLine(pid: number): readonly string[] | undefined {
    return commandLineOf(pid)
  }

  signal(pid: number, signal: NodeJS.Signals): boolean {
    return sendSignal(pid, signal)
  }
}

/** 0 for a log that cannot be inspected. The process fails by itself if it cannot write there. */
function sizeOf(logFile: string): number {
  return existsSync(logFile) ? statSync(logFile).size : 0
}

/** The reason in the last critical line of a log after the offset `from`. */
async function fatalReason(logFile: string, from: number): Promise<string | undefined> {
  const bytes = Math.min(sizeOf(logFile) - from, REASON_BYTES_MAX)
  const tail = bytes > 0 ? await tailOf(logFile, bytes).catch(() => '') : ''
  return [...tail.matchAll(/^\[[^\]]*\] C .*?\{reason=(.*?)\.?\}$/gm)].at(-1)?.[1]
}

/** The arguments of a live process; undefined for a zombie, whose command line is empty. */
export function commandLineOf(pid: number): readonly string[] | undefined {
  try {
    const words = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')
    return words[0] === '' ? undefined : words
  } catch {
    return undefined
  }
}

/** The number in a pid file. */
export function pidIn(file: string): number | undefined {
  try {
    const pid = Number.parseInt(readFileSync(file, 'utf8'), 10)
    return pid > 0 ? pid : undefined
  } catch {
    return undefined
  }
}

/** The value that follows `flag` in a command line. */
export function flagValue(
  commandLine: readonly string[] | undefined,
  flag: string,
): string | undefined {
  const at = commandLine?.indexOf(flag) ?? -1
  return at < 0 ? undefined : commandLine?.[at + 1]
}

/** The arguments with which a process fetches its volfile from this glusterd. */
export function volfileArguments(settings: Settings, host: string, volfileId: string): string[] {
  const port =
    settings.port === GLUSTERD_PORT ? [] : ['--volfile-server-port', String(settings.port)]
  return ['-s', host, ...port, '--volfile-id', volfileId]
}

/** False when there is no such process. */
export function sendSignal(pid: number, signal: NodeJS.Signals): boolean {
  try {
    return process.kill(pid, signal)
  } catch {
    return false
  }
}
