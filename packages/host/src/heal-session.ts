/**
 * HealSession: a short-lived client graph for listing pending heals, resolving a split-brain or
 * marking a brick as empty. It needs no self-heal daemon.
 */

import { Errno, errnoText, type Failure, isSnapdClient } from '@ashlar/core'
import {
  type BrickHealInfo,
  type Healer,
  type HealInfoWanted,
  healerOf,
  newSubvolumesOf,
  type Resolution,
  type Resolved,
} from '@ashlar/xlators'

import { ToolGraph, type ToolGraphOptions } from './tool-graph.ts'

/** Pid in the calls of such a session (libglusterfs glusterfs.h, GF_CLIENT_PID_GLFS_HEAL). */
export const HEAL_SESSION_PID = -7

/** add-brick waits for both steps, and the command line for two minutes. */
const PATHS_MS_MAX = 20_000
const DIRECTORIES_MS_MAX = 60_000
const SOLE_SOURCES_MS_MAX = 45_000

/** Disables client-side heals, so that inspecting a file does not change it. */
const QUIET_OPTIONS = [
  '*replicate*.data-self-heal=off',
  '*replicate*.metadata-self-heal=off',
  '*replicate*.entry-self-heal=off',
  '*replicate*.self-heal-daemon=off',
  '*replicate*.background-self-heal-count=0',
]

/** A brick as the volfile names it. */
export interface SessionBrick {
  /** Name of its translator, `vol-client-0`. */
  readonly id: string
  readonly host: string
  readonly path: string
}

export interface SessionInfo extends BrickHealInfo {
  readonly host: string
  readonly path: string
}

export class HealSessionError extends Error {
  override name = 'HealSessionError'
}

export class HealSession extends ToolGraph {
  constructor(options: ToolGraphOptions) {
    super(options, { name: 'glfsheal', clientPid: HEAL_SESSION_PID, xlatorOptions: QUIET_OPTIONS })
  }

  /** In the order of the volume's bricks. */
  async info(wanted?: HealInfoWanted): Promise<SessionInfo[]> {
    const all = (await Promise.all(this.#healers.map(healer => healer.info(wanted)))).flat()
    return this.#bricks.flatMap(({ id, host, path }) => {
      const found = all.find(each => each.brick === id)
      return found === undefined ? [] : [{ ...found, host, path }]
    })
  }

  /**
   * Resolves the split-brain of one file, or of all files in the heal indices. The resolution's
   * `brick` is `HOST:/PATH`. Rejects if that brick does not exist or its index cannot be read.
   */
  async resolve(resolution: Resolution, file: string | undefined): Promise<readonly Resolved[]> {
    const named = this.#translated(resolution)
    const healers =
      named.policy === 'source-brick'
        ? this.#healers.filter(healer => healer.bricks.some(({ brick }) => brick === named.brick))
        : this.#healers
    if (named.policy === 'source-brick' && file === undefined) {
      const up = healers.some(({ bricks }) =>
        bricks.some(each => each.brick === named.brick && each.up),
      )
      if (!up) throw new HealSessionError(errnoText(Errno.ENOTCONN))
    }
    const answers = await Promise.all(healers.map(healer => healer.resolve(named, file)))
    if (file === undefined) return answers.flat()
    // The file is in one replica set; the others report ENOENT.
    const flat = answers.flat()
    const best =
      flat.find(each => each.outcome === 'healed') ??
      flat.find(each => !/no such file/i.test(each.reason)) ??
      flat[0]
    return best === undefined ? [] : [best]
  }

  /** Heals what the indices of replica sets list. `unreachable` has the names of the bricks' translators. */
  async healPending(): Promise<{ unhealed: number; unreachable: string[] }> {
    const before = this.#down
    const counts = await Promise.all(this.#healers.map(async healer => healer.healPending?.() ?? 0))
    const unhealed = counts.reduce((sum, count) => sum + count, 0)
    return { unhealed, unreachable: [...new Set([...before, ...this.#down])] }
  }

  /** Counts the pending heals that would lose their source if these bricks were given up. */
  async soleSources(
    bricks: readonly string[],
  ): Promise<{ count: number; isComplete: boolean; unreachable: string[] }> {
    const before = this.#down
    const found = await Promise.all(
      bricks
        .map(brick => this.#healerWith(brick))
        .filter((healer, at, all) => all.indexOf(healer) === at)
        .map(async healer => healer.soleSourcesAmong?.(bricks, SOLE_SOURCES_MS_MAX)),
    )
    return {
      count: found.reduce((sum, each) => sum + (each?.count ?? 0), 0),
      isComplete: found.every(each => each?.isComplete === true),
      unreachable: [...new Set([...before, ...this.#down])],
    }
  }

  async createOpenFiles(): Promise<Failure | undefined> {
    const results = await Promise.all(this.#healers.map(async healer => healer.createOpenFiles?.()))
    return results.find(failed => failed !== undefined)
  }

  /** Marks bricks (by their translators' names) as empty. The first failure, if there is one. */
  async markEmpty(bricks: readonly string[]): Promise<Failure | undefined> {
    for (const brick of bricks) {
      const failed = await this.#healerWith(brick).markEmpty(brick)
      if (failed !== undefined) return failed
    }
    return undefined
  }

  /**
   * Creates `paths`, or else all directories, on the subvolumes after the first `before`. Returns the
   * reason if some are still missing.
   */
  createDirectories(before: number, paths: readonly string[]): Promise<string | undefined> {
    const added = this.graph && newSubvolumesOf(this.graph, before)
    if (added === undefined)
      throw new HealSessionError('the number of old subvolumes does not fit the volume')
    return paths.length > 0
      ? added.createPaths(paths, PATHS_MS_MAX)
      : added.createAll(DIRECTORIES_MS_MAX)
  }

  get #healers(): Healer[] {
    const xlators = [...(this.graph?.xlators() ?? [])]
    return xlators.flatMap(({ xlator }) => healerOf(xlator) ?? [])
  }

  /** The names of the translators of the bricks that are not connected. */
  get #down(): string[] {
    return this.#healers.flatMap(({ bricks }) =>
      bricks.filter(({ up }) => !up).map(({ brick }) => brick),
    )
  }

  #healerWith(brick: string): Healer {
    const healer = this.#healers.find(each => each.bricks.some(own => own.brick === brick))
    if (healer === undefined) throw new HealSessionError(`no set has the brick ${brick}`)
    return healer
  }

  get #bricks(): SessionBrick[] {
    const nodes = this.graph?.volfile.nodes ?? []
    return nodes
      .filter(node => node.type === 'protocol/client' && !isSnapdClient(node))
      .map(({ name, options }) => ({
        id: name,
        host: options.get('remote-host') ?? '',
        path: options.get('remote-subvolume') ?? '',
      }))
  }

  #translated(resolution: Resolution): Resolution {
    if (resolution.policy !== 'source-brick') return resolution
    const { brick } = resolution
    const found = this.#bricks.find(({ host, path }) => `${host}:${path}` === brick)
    if (found === undefined) throw new HealSessionError('No such brick available in the volume.')
    return { policy: 'source-brick', brick: found.id }
  }
}
