/**
 * SharedProcesses: attaches bricks to the processes that serve many (host/src/shared-process.ts), and
 * starts such a process when none has room. It keeps no table, so a new glusterd finds them as they are.
 */

import { existsSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { Dict, type Env, Mutex } from '@ashlar/core'
import {
  ATTACH_KEY,
  type AttachRequest,
  DECLINED_KEY,
  installedBuild,
  SHARED_PROCESS,
} from '@ashlar/host'
import { writeAttachment } from '../../system/attachment.ts'
import { callProcess, pingProcess } from '../../system/control-call.ts'
import type { Launcher, ProcessSpec } from '../../system/launcher.ts'
import type { Settings } from '../../system/settings.ts'
import { runsOtherBuild } from '../../system/version.ts'
import type { BrickSpec } from './spec.ts'

/** Covers the wait for the lock on the brick's directory, and the start of its graph. */
const ATTACH_MS_MAX = 60_000
const PING_MS_MAX = 5_000
const ID_BYTES = 4

/** The bricks that may share a process. */
export interface ProcessGroup {
  /** Names the directory of the processes' pid files, and their own log. */
  readonly name: string
  readonly bricksMax: number
}

export class SharedProcesses {
  readonly #env: Env
  readonly #settings: Settings
  readonly #launcher: Launcher
  readonly #mutexes = new Map<string, Mutex>()

  constructor(env: Env, settings: Settings, launcher: Launcher) {
    this.#env = env
    this.#settings = settings
    this.#launcher = launcher
  }

  /** Resolves when the brick serves, and rejects if it cannot. Within a group, bricks start one at a time. */
  attach(brick: BrickSpec, group: ProcessGroup): Promise<void> {
    const mutex = this.#mutexes.getOrInsertComputed(group.name, () => new Mutex())
    return mutex.run(async () => {
      for (const shared of this.#usable(group)) {
        // A hung process could execute the request long after another has taken the brick.
        const replies = await pingProcess(this.#env, shared.socket, PING_MS_MAX)
        if (replies && (await this.#offer(shared, brick, group))) return
      }
      const shared = this.#spec(group, this.#env.random.bytes(ID_BYTES).toString('hex'))
      await this.#launcher.launch(shared)
      if (!(await this.#offer(shared, brick, group)))
        throw new Error(`the shared process has exited; see ${shared.logFile}`)
    })
  }

  /** False if the process declines the brick, or has exited. */
  async #offer(shared: ProcessSpec, brick: BrickSpec, group: ProcessGroup): Promise<boolean> {
    const { words, volume } = brick
    const request: AttachRequest = { words, volume, bricksMax: group.bricksMax }
    // Written first: a glusterd that dies during the call must still find the brick.
    writeAttachment(brick.pidFile, { process: shared.socket, words })
    const reply = await callProcess(this.#env, shared.socket, 'SVC_ATTACH', {
      name: brick.path,
      input: Buffer.alloc(0),
      dict: new Dict().setString(ATTACH_KEY, JSON.stringify(request)),
      answerMs: ATTACH_MS_MAX,
    })
    if (reply?.ret === 0) return !reply.output.has(DECLINED_KEY)
    if (reply !== undefined) throw new Error(reply.message)
    if (!existsSync(shared.socket)) return false
    throw new Error(`the shared process does not reply; see ${shared.logFile}`)
  }

  /**
   * The group's processes that run the installed build. After an upgrade, each restarted brick thus
   * moves to a new process, and the old one exits. Removes the files of processes that have died.
   */
  #usable(group: ProcessGroup): ProcessSpec[] {
    const directory = this.#directory(group)
    const build = installedBuild()
    return (existsSync(directory) ? readdirSync(directory) : []).flatMap(file => {
      const shared = this.#spec(group, file.replace(/\.pid$/, ''))
      const pid = this.#launcher.running(shared)
      if (pid !== undefined) return runsOtherBuild(pid, build) ? [] : [shared]
      for (const stale of [shared.pidFile, shared.socket]) rmSync(stale, { force: true })
      return []
    })
  }

  #directory({ name }: ProcessGroup): string {
    return join(this.#settings.runDirectory, 'shared', name)
  }

  #spec(group: ProcessGroup, id: string): ProcessSpec {
    const { runDirectory, logDirectory } = this.#settings
    const pidFile = join(this.#directory(group), `${id}.pid`)
    // No longer than the socket of a brick: the length of a socket's path is limited.
    const socket = join(runDirectory, `shared-${id}.socket`)
    const logFile = join(logDirectory, `${group.name}.log`)
    const words = ['--process-name', SHARED_PROCESS, '-p', pidFile, '-S', socket, '-l', logFile]
    return { program: 'brick', sign: socket, pidFile, socket, logFile, words }
  }
}
