/**
 * JobProcesses: the files and arguments of one kind of JobProcess. A process reads `NAME.job` below the
 * working directory and writes its progress and checkpoint to `NAME.state`, so both survive a reboot.
 */

import { existsSync, mkdirSync, readdirSync, rmSync, utimesSync } from 'node:fs'
import { basename, join } from 'node:path'
import { type JobFile, jobFileOption } from '@ashlar/host'
import type { z } from 'zod'
import type { Instance } from '../../services/service.ts'
import { readIfPresent, updateFile } from '../../system/files.ts'
import { pidIn, volfileArguments } from '../../system/launcher.ts'
import { ownHost } from '../../system/settings.ts'
import type { CommandContext } from './command-context.ts'

export class JobProcesses {
  readonly #context: CommandContext
  readonly #process: string
  readonly #directory: string
  readonly #pidDirectory: string
  readonly #idOption: string

  /** `process` is the `--process-name`, and `directory` that of the files. */
  constructor(context: CommandContext, process: string, directory: string) {
    const { workDirectory, runDirectory } = context.pool.settings
    this.#context = context
    this.#process = process
    this.#directory = join(workDirectory, directory)
    this.#pidDirectory = join(runDirectory, process)
    this.#idOption = `${process}.job-id=`
  }

  /** A process whose `id` changes is replaced. */
  instance(
    name: string,
    id: string,
    { volume, volfileId }: { volume: string; volfileId: string },
  ): Instance {
    const { pool, nameSocket } = this.#context
    const { settings } = pool
    const pidFile = join(this.#pidDirectory, `${name}.pid`)
    const logFile = join(settings.logDirectory, `${volume}-${this.#process}.log`)
    const socket = join(settings.runDirectory, nameSocket(pidFile))
    const sign = `${this.#idOption}${id}`
    const words = volfileArguments(settings, ownHost(settings), volfileId)
    words.push('--process-name', this.#process)
    words.push('--xlator-option', `${jobFileOption(this.#process)}=${this.#file(name, 'job')}`)
    words.push('--xlator-option', sign, '-p', pidFile, '-l', logFile, '-S', socket)
    return {
      id,
      volumes: [volume],
      spec: { program: 'client', sign, pidFile, socket, logFile, words },
    }
  }

  /** The running processes. Their instances serve only to find and stop them. */
  found(): Instance[] {
    return namesIn(this.#pidDirectory, '.pid').flatMap(name => {
      const pid = pidIn(join(this.#pidDirectory, `${name}.pid`))
      const commandLine = pid === undefined ? undefined : this.#context.launcher.commandLine(pid)
      const id = commandLine
        ?.find(each => each.startsWith(this.#idOption))
        ?.slice(this.#idOption.length)
      return id === undefined ? [] : [this.instance(name, id, { volume: name, volfileId: name })]
    })
  }

  writeJob(name: string, id: string, job: unknown): void {
    const file: JobFile = { id, job, stateFile: this.#file(name, 'state') }
    mkdirSync(this.#directory, { recursive: true, mode: 0o700 })
    updateFile(this.#file(name, 'job'), JSON.stringify(file))
  }

  /** Shows the process that glusterd is alive. */
  renew(name: string): void {
    const { sec } = this.#context.pool.env.clock.wall()
    utimesSync(this.#file(name, 'job'), sec, sec)
  }

  /** Undefined if the state file is missing or damaged. The process then starts from the beginning. */
  saved<T>(name: string, schema: z.ZodType<T>): T | undefined {
    try {
      return schema.parse(JSON.parse(readIfPresent(this.#file(name, 'state')) ?? ''))
    } catch {
      return undefined
    }
  }

  /** Deletes the files of all other names. */
  prune(keeps: (name: string) => boolean): void {
    for (const name of namesIn(this.#directory, '.job').filter(each => !keeps(each)))
      for (const kind of ['state', 'job'] as const) rmSync(this.#file(name, kind), { force: true })
  }

  #file(name: string, kind: 'job' | 'state'): string {
    return join(this.#directory, `${name}.${kind}`)
  }
}

function namesIn(directory: string, suffix: string): string[] {
  const files = existsSync(directory) ? readdirSync(directory) : []
  return files.filter(file => file.endsWith(suffix)).map(file => basename(file, suffix))
}
