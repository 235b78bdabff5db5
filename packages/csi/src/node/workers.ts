/** Workers: this plug-in's mount processes. They end with its container. */

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { delay, type Env } from '@ashlar/core'
import {
  exitText,
  type Origin,
  ORIGIN_VARIABLE,
  REMOUNT_MS_MAX,
  startInBackground,
} from '@ashlar/host'
import { CsiError, quoted, type StatusName, tolerate } from '../grpc/status.ts'
import type { Records, Staged } from './records.ts'

/** As in the first line of bin/glusterfs. */
const ENGINE_THREADS = '--v8-pool-size=1'
const WORKER_THREADS = '16'
const DRIVER_FLAGS = ['--recover', '--no-daemon', '--log-file=-']
const EXIT_MS_MAX = 20_000
const POLL_MS = 20
/** Of `starttime` in /proc/PID/stat, counted from `state`. */
const START_TIME_FIELD = 19

const FAILURES: readonly (readonly [RegExp, StatusName])[] = [
  [/is not found|is not a directory|no such volume/, 'NOT_FOUND'],
  [/credentials|rejected this client/, 'PERMISSION_DENIED'],
]

export class Workers {
  readonly pids = new Set<number>()
  readonly #env: Env
  readonly #records: Records
  readonly #glusterfs: string

  constructor(env: Env, records: Records, glusterfs: string) {
    this.#env = env
    this.#records = records
    this.#glusterfs = glusterfs
  }

  /** Mounts, or takes the mount over from `socket`. Resolves when the worker serves. */
  async start({ id, servers, flags, mountpoint }: Staged, socket?: string): Promise<void> {
    const words = [
      ENGINE_THREADS,
      this.#glusterfs,
      ...DRIVER_FLAGS,
      ...servers,
      ...flags,
      mountpoint,
    ]
    const { child, settled } = startInBackground(process.execPath, words, 'pipe', 'at-start', {
      UV_THREADPOOL_SIZE: WORKER_THREADS,
      [ORIGIN_VARIABLE]: JSON.stringify({ directory: '/', socket } satisfies Origin),
    })
    const { pid, stderr } = child
    if (pid === undefined || stderr === null)
      throw new Error(`the mount's process ${exitText(await settled)}`)
    try {
      this.#records.write(id, 'process', identityOf(pid) ?? '')
    } catch (error) {
      child.kill('SIGKILL')
      throw error
    }
    this.pids.add(pid)
    child.once('exit', () => this.pids.delete(pid))
    let complaint: string | undefined
    const lines = createInterface({ input: stderr }).on('line', line => {
      complaint = /^glusterfs: (.*)/.exec(line)?.[1] ?? complaint
      process.stderr.write(`${line} {volume=${quoted(id)}}\n`)
    })
    const drained = once(lines, 'close').catch(() => {})
    const timer = this.#env.clock.after(REMOUNT_MS_MAX, () => child.kill('SIGKILL'))
    const exit = await settled
    timer.cancel()
    if (exit.status === 0) return
    await drained
    const reason = complaint ?? `the mount's process ${exitText(exit)}`
    const status = FAILURES.find(([pattern]) => pattern.test(reason))?.[1] ?? 'UNAVAILABLE'
    throw new CsiError(status, `volume ${quoted(id)}: ${reason}`)
  }

  /** A dead plug-in may have left a process that is still starting. Two must never serve one mount. */
  async endLeftover(id: string): Promise<void> {
    const identity = this.#records.read(id, 'process')
    if (identity === undefined) return
    const pid = Number.parseInt(identity, 10)
    if (identityOf(pid) !== identity) return
    process.kill(pid, 'SIGKILL')
    if (!(await this.awaitExit(pid)))
      throw new Error(`process ${pid} of volume ${quoted(id)} does not exit`)
  }

  /** False if it still runs after the time limit. */
  async awaitExit(pid: number): Promise<boolean> {
    const { clock } = this.#env
    const deadline = clock.monotonic() + EXIT_MS_MAX
    while (identityOf(pid) !== undefined) {
      if (clock.monotonic() > deadline) return false
      await delay(clock, POLL_MS)
    }
    return true
  }
}

/** The pid with the start time, because pids are reused. Undefined once the process has died. */
function identityOf(pid: number): string | undefined {
  try {
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8')
      .replace(/^.*\) /s, '')
      .split(' ')
    return /[ZX]/.test(fields[0] ?? '') ? undefined : `${pid} ${fields[START_TIME_FIELD]}`
  } catch (error) {
    return tolerate('ENOENT', 'ESRCH')(error)
  }
}
