/**
 * Tasks: runs this server's work on the directories of snapshots, each task in a process of its own,
 * so that a slow disk cannot stall glusterd. The process ends with glusterd.
 */

import { spawn } from 'node:child_process'
import { join } from 'node:path'
import type { MirrorProgress } from '@ashlar/brick'
import { ManagementError } from '@ashlar/contract'
import type { Timer } from '@ashlar/core'
import { SNAPSHOT_TASK_FLAG, type SnapshotTask, type SnapshotTaskResult } from '@ashlar/host'
import type { Pool } from '../../pool/pool.ts'
import { withTimeLimit } from '../../system/time-limit.ts'
import { POLL_MS } from './procedures.ts'

/** glusterd discards a result that no caller has polled within this time. */
const RESULT_MS_MAX = 60_000
const ERROR_LENGTH_MAX = 1000
/** A job that makes no progress for this long fails, as on a disk that hangs. */
export const STALL_MS_MAX = 3_600_000
export const STALLED = 'it has made no progress for an hour'

interface Work {
  readonly result: Promise<unknown>
  readonly abort: AbortController
}

export class Tasks {
  readonly #pool: Pool
  readonly #polled = new Map<string, Work>()
  readonly #stopping = new AbortController()

  constructor(pool: Pool) {
    this.#pool = pool
  }

  /** Settles when the process has ended, or has stalled despite `onProgress`. Rejects with SNAPSHOT_FAILED. */
  run<T extends SnapshotTask>(
    task: T,
    signal?: AbortSignal,
    onProgress?: (progress: MirrorProgress) => void,
  ): Promise<SnapshotTaskResult<T>> {
    const { clientProgram, logDirectory } = this.#pool.settings
    const signals = signal === undefined ? [this.#stopping.signal] : [this.#stopping.signal, signal]
    if (signals.some(({ aborted }) => aborted))
      return Promise.reject(failed(task, 'it was stopped'))
    const child = spawn(clientProgram, [SNAPSHOT_TASK_FLAG, join(logDirectory, 'snapshots.log')])
    const kill = (): void => void child.kill('SIGKILL')
    for (const each of signals) each.addEventListener('abort', kill)
    let [output, errors] = ['', '']
    child.stderr.on('data', (chunk: Buffer) => {
      errors = `${errors}${chunk.toString()}`.slice(-ERROR_LENGTH_MAX)
    })
    // A process that ends before it reads is reported below.
    child.stdin.on('error', () => {})
    child.stdin.write(`${JSON.stringify({ ...task, reports: onProgress !== undefined })}\n`)
    let stall: Timer | undefined
    return new Promise<string>((resolve, reject) => {
      const watch = (): void => {
        stall?.cancel()
        stall = this.#pool.env.clock.after(STALL_MS_MAX, () => {
          kill()
          reject(failed(task, STALLED))
        })
      }
      if (onProgress !== undefined) watch()
      child.stdout.setEncoding('utf8').on('data', (text: string) => {
        const lines = (output + text).split('\n')
        output = lines.pop() ?? ''
        for (const line of lines) onProgress?.(JSON.parse(line) as MirrorProgress)
        if (lines.length > 0) watch()
      })
      child.once('error', error => reject(failed(task, error.message)))
      child.once('close', (code, ended) => {
        if (code === 0) resolve(output)
        else reject(failed(task, errors.trim() || `its process ended with ${ended ?? code}`))
      })
    })
      .then(text => JSON.parse(text) as SnapshotTaskResult<T>)
      .finally(() => {
        stall?.cancel()
        for (const each of signals) each.removeEventListener('abort', kill)
      })
  }

  /** Starts the work unless it is running under this key, and waits for a while. Undefined if it goes on. */
  async poll<T>(
    key: string,
    start: (signal: AbortSignal) => Promise<T>,
  ): Promise<{ readonly value: T } | undefined> {
    const { clock } = this.#pool.env
    const work = this.#polled.get(key) ?? this.#start(key, start)
    const result = (work.result as Promise<T>).then(value => ({ value }))
    let ended = true
    try {
      const reply = await withTimeLimit(clock, POLL_MS, result, undefined)
      ended = reply !== undefined
      return reply
    } finally {
      if (ended) this.#forget(key, work)
    }
  }

  /** Resolves when the work under the matching keys has ended. */
  async cancel(matches: (key: string) => boolean): Promise<void> {
    const chosen = [...this.#polled].filter(([key]) => matches(key)).map(([, work]) => work)
    for (const { abort } of chosen) abort.abort()
    const ended = Promise.allSettled(chosen.map(({ result }) => result))
    await withTimeLimit(this.#pool.env.clock, POLL_MS, ended, [])
  }

  stop(): void {
    this.#stopping.abort()
  }

  #start(key: string, start: (signal: AbortSignal) => Promise<unknown>): Work {
    const abort = new AbortController()
    const work = { result: start(abort.signal), abort }
    this.#polled.set(key, work)
    void Promise.allSettled([work.result]).then(() => {
      if (this.#stopping.signal.aborted) return
      this.#pool.env.clock.after(RESULT_MS_MAX, () => this.#forget(key, work))
    })
    return work
  }

  #forget(key: string, work: Work): void {
    if (this.#polled.get(key) === work) this.#polled.delete(key)
  }
}

function failed(task: SnapshotTask, reason: string): ManagementError {
  const place = task.kind === 'rollback' ? task.volume : task.brickPath
  return new ManagementError(
    'SNAPSHOT_FAILED',
    `The ${task.kind} task failed on ${place}: ${reason}`,
  )
}
