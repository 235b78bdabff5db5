/**
 * NewDirectories: the steps of add-brick that give new subvolumes their directories. A brick rejects a
 * subdirectory mount until it has that directory, so those come before clients learn of the brick. The
 * others follow afterwards, when clients' renames and removals reach the new bricks too.
 */

import { type BrickClient, ManagementError } from '@ashlar/contract'
import { delay } from '@ashlar/core'
import { distributeCount, type Volume } from '../../model/volume/volume.ts'
import { pendingVolfileId } from '../../store/volfile-id.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { volumeProcesses } from '../shared/status.ts'

/** An idle GlusterFS mount keeps its old connections, but uses the new ones for its next request. */
const SWITCH_MS_MAX = 5000
const POLL_MS = 100
/** A directory in `auth.allow`. The slash of a subnet follows a digit or a colon. */
const ALLOWED_DIRECTORY = /(?<=^|[,\s])\/[^(,]*/g

export class NewDirectories {
  readonly #context: CommandContext
  /** Without the new bricks. */
  readonly #volume: Volume
  /** The connections of the mounts that have the old volfile. */
  #outdated: ReadonlySet<string> = new Set()

  constructor(context: CommandContext, volume: Volume) {
    this.#context = context
    this.#volume = volume
  }

  /** `createRest` repeats and reports what fails here. */
  async createMounted(): Promise<void> {
    const { name, options } = this.#volume
    const clients = await this.#clients()
    this.#outdated = new Set(
      clients.filter(client => client.name.startsWith('fuse')).map(({ hostname }) => hostname),
    )
    const allowed = options.get('auth.allow')?.match(ALLOWED_DIRECTORY) ?? []
    const mounted = clients.flatMap(({ subdirectory }) => subdirectory ?? [])
    const paths = new Set(
      [...mounted, ...allowed.map(path => path.trim())].map(path => path.replace(/^\/*/, '/')),
    )
    paths.delete('/')
    if (paths.size > 0) await this.#create(pendingVolfileId(name), [...paths])
  }

  /** Returns the command's warnings. */
  async createRest(): Promise<string[]> {
    const { name, status } = this.#volume
    if (status === 'created') return []
    let problem: string | undefined = 'the volume is stopped'
    if (status === 'started') {
      await this.#awaitSwitch()
      problem = await this.#create(name, [])
    }
    if (problem === undefined) return []
    return [
      `The new bricks lack directories: ${problem}. 'gluster volume rebalance ${name} fix-layout start' creates them.`,
    ]
  }

  async #awaitSwitch(): Promise<void> {
    const { clock } = this.#context.pool.env
    const deadline = clock.monotonic() + SWITCH_MS_MAX
    while (this.#outdated.size > 0 && clock.monotonic() < deadline) {
      if (!(await this.#clients()).some(({ hostname }) => this.#outdated.has(hostname))) return
      await delay(clock, POLL_MS)
    }
  }

  async #clients(): Promise<BrickClient[]> {
    const { bricks } = await volumeProcesses(this.#context, this.#volume, { detail: 'clients' })
    return bricks.flatMap(({ clients }) => clients ?? [])
  }

  /** Returns the reason of a failure. */
  async #create(volfileId: string, paths: readonly string[]): Promise<string | undefined> {
    const before = distributeCount(this.#volume)
    try {
      await this.#context.healProgram.run(volfileId, { kind: 'create-directories', before, paths })
      return undefined
    } catch (error) {
      if (!(error instanceof ManagementError)) throw error
      this.#context.pool.env.log.warning('new bricks lack directories', {
        volume: this.#volume.name,
        reason: error.message,
      })
      return error.message
    }
  }
}
