/**
 * HealProgram: runs glfsheal, a short-lived process that loads a volume's client graph and queries
 * its healers. It needs no self-heal daemon, and its failures cannot affect glusterd.
 */

import { spawn } from 'node:child_process'
import { basename } from 'node:path'
import { ManagementError } from '@ashlar/contract'
import type { Env } from '@ashlar/core'
import { ownHost, type Settings } from '../system/settings.ts'

/** The requests that glfsheal accepts. */
export type HealRequest =
  | { readonly kind: 'info'; readonly paths: boolean }
  | { readonly kind: 'bigger-file' | 'latest-mtime'; readonly file: string }
  | { readonly kind: 'source-brick'; readonly brick: string; readonly file: string | undefined }
  /** Heals what the indices of a replicated volume list, and waits. */
  | { readonly kind: 'heal-pending' }
  /** On added replicas, until all clients have the new volfile. */
  | { readonly kind: 'create-open-files' }
  /** On the subvolumes after the first `before`. Without `paths`: all directories. */
  | {
      readonly kind: 'create-directories'
      readonly before: number
      readonly paths: readonly string[]
    }
  /** Counts the pending heals that would lose their source with these bricks. */
  | { readonly kind: 'sole-sources'; readonly bricks: readonly string[] }
  /** Makes the other replicas blame these bricks, which are empty. */
  | { readonly kind: 'mark-empty'; readonly bricks: readonly string[] }

/** Runs a request for a volume, named by its volfile id. Resolves with the JSON output. */
export interface HealProgram {
  run(volume: string, question: HealRequest): Promise<unknown>
}

/** GlusterFS's command line waits ten minutes. */
const RUN_MS_MAX = 600_000
/** A read-only caller of the API can request `heal info`, and each run is a process. */
const INFO_RUNS_MAX = 16
const OUTPUT_BYTES_MAX = 256 * 1024 * 1024

/** Runs the executable of the settings. Rejects with HEAL_FAILED. */
export class ProcessHealProgram implements HealProgram {
  readonly #settings: Settings
  readonly #env: Env
  #infoRuns = 0

  constructor(settings: Settings, env: Env) {
    this.#settings = settings
    this.#env = env
  }

  run(volume: string, question: HealRequest): Promise<unknown> {
    if (question.kind !== 'info') return this.#spawn(volume, question)
    if (this.#infoRuns >= INFO_RUNS_MAX) {
      const message = `${INFO_RUNS_MAX} heal info commands are running. Please try again later.`
      return Promise.reject(new ManagementError('BUSY', message))
    }
    this.#infoRuns += 1
    return this.#spawn(volume, question).finally(() => (this.#infoRuns -= 1))
  }

  #spawn(volume: string, question: HealRequest): Promise<unknown> {
    const { healProgram, port, logDirectory } = this.#settings
    const words = [volume, ...questionWords(question), '--json']
    words.push('--volfile-server', ownHost(this.#settings))
    words.push('--volfile-server-port', String(port))
    words.push('--log-file', `${logDirectory}/glfsheal-${basename(volume)}.log`)
    return new Promise((resolve, reject) => {
      const failed = (message: string): void => reject(new ManagementError('HEAL_FAILED', message))
      const child = spawn(healProgram, words, { stdio: ['ignore', 'pipe', 'pipe'] })
      const timer = this.#env.clock.after(RUN_MS_MAX, () => child.kill('SIGKILL'))
      let output = ''
      let errors = ''
      child.stdout.on('data', (chunk: Buffer) => {
        output += chunk.toString()
        if (output.length > OUTPUT_BYTES_MAX) child.kill('SIGKILL')
      })
      child.stderr.on('data', (chunk: Buffer) => {
        errors = `${errors}${chunk.toString()}`.slice(-1000)
      })
      child.once('error', error => {
        timer.cancel()
        failed(error.message)
      })
      child.once('close', (code, signal) => {
        timer.cancel()
        if (code !== 0) return failed(errors.trim() || `${healProgram} ended: ${signal ?? code}`)
        try {
          resolve(JSON.parse(output))
        } catch {
          failed(`${healProgram} gave no answer`)
        }
      })
    })
  }
}

function questionWords(question: HealRequest): string[] {
  switch (question.kind) {
    case 'info':
      return question.paths ? ['info'] : ['info', '--no-paths']
    case 'heal-pending':
    case 'create-open-files':
      return [question.kind]
    case 'create-directories':
      return [question.kind, String(question.before), ...question.paths]
    case 'sole-sources':
    case 'mark-empty':
      return [question.kind, ...question.bricks]
    case 'source-brick':
      return [
        'source-brick',
        question.brick,
        ...(question.file === undefined ? [] : [question.file]),
      ]
    default:
      return [question.kind, question.file]
  }
}
