/**
 * Surveyor: this server's report for the inventory. Process states are always current. Disks are
 * read by one call at a time, so a hung disk takes one thread and only makes the figures older.
 */

import { HealOperation, installedBuild, readDiskFailure, RUNNING_BUILD } from '@ashlar/host'
import { VERSION } from '@ashlar/core'
import type { Definition } from '../../model/definition/definition.ts'
import { canHeal } from '../../model/volume/healing.ts'
import { partnerOf } from '../../model/volume/topology.ts'
import { type Brick, setWidth, type Volume } from '../../model/volume/volume.ts'
import { hasServerQuorum } from '../../pool/server-quorum.ts'
import type { WantedBrick } from '../../services/bricks/service.ts'
import { type BrickReply, callBrick } from '../../system/brick-call.ts'
import { countPendingHeals, isBehind } from '../../system/heal-index.ts'
import { Latest } from '../../system/latest.ts'
import { crawlsOf } from '../heal/crawls.ts'
import { healRequest } from '../heal/request.ts'
import { HealService } from '../heal/service.ts'
import { CommandContext } from '../shared/command-context.ts'
import { filesystemOf, holdsBrick, measureFilesystem } from './disks.ts'
import type { BrickReport, Fault, FilesystemReport, ServerReport } from './procedures.ts'
import { MarkCheck } from './storage-mark.ts'
import { storageOf } from './storage-records.ts'

const DISKS_WAIT_MS_MAX = 1_000
const HEAL_DAEMON_MS_MAX = 500
/** The reply of a brick to a control call that its release lacks. */
const UNKNOWN_REQUEST = 'the brick does not know this request'

export type Disks = Pick<ServerReport, 'filesystems' | 'directories'>
type Heals = Pick<BrickReport, 'pendingHeals' | 'healBytesLeft' | 'splitBrains'>

interface Measurement extends Disks {
  /** As it was when the measurement began. */
  readonly definition: Definition
  readonly heals: Map<string, Heals>
}

const NO_DISKS: Disks = { filesystems: [], directories: {} }
const NO_HEALS: Heals = { pendingHeals: null, splitBrains: 0 }

export class Surveyor {
  readonly #context: CommandContext
  readonly #healer: HealService
  readonly #snapshotHolds: (disks: Disks) => ServerReport['snapshotHolds']
  readonly #refillOf: (path: string) => BrickReport['refill']
  readonly #measured: Latest<Measurement>
  readonly #marks = new MarkCheck()
  /** glusterd reads the file only at its start. */
  readonly #secureAccess: boolean
  #lastDisks = NO_DISKS

  constructor(
    context: CommandContext,
    healer: HealService,
    snapshotHolds: (disks: Disks) => ServerReport['snapshotHolds'],
    refillOf: (path: string) => BrickReport['refill'] = () => undefined,
  ) {
    this.#refillOf = refillOf
    this.#context = context
    this.#healer = healer
    this.#snapshotHolds = snapshotHolds
    this.#secureAccess = context.pool.env.network.secureAccess?.() !== undefined
    this.#measured = new Latest(context.pool.env.clock, async () => {
      const { definition } = context.pool.state
      this.#lastDisks = await this.#measureDisks(this.#lastDisks)
      return { ...this.#lastDisks, definition, heals: await this.#countHeals() }
    })
  }

  async report(): Promise<ServerReport> {
    const { pool, bricks, supervisor } = this.#context
    const measured = await this.#measure()
    const started = this.#startedVolumes()
    const reportOf = async (volume: Volume, brick: Brick): Promise<[string, BrickReport]> => {
      const { online, pid, port = null } = await bricks.state(volume, brick)
      const hung = supervisor.isHung(pid)
      const process = {
        online,
        hung,
        diskFailure: online ? undefined : readDiskFailure(bricks.spec(volume, brick).socket),
        pid: online || hung ? (pid ?? null) : null,
        port: online ? port : null,
        startFailure: online ? undefined : supervisor.startFailure(volume.name, brick.path),
        refill: this.#refillOf(brick.path),
        partnerWaitMs: online && !hung ? await this.#partnerWaitMs(volume, brick) : undefined,
      }
      return [brick.path, { ...process, ...(measured?.heals.get(brick.path) ?? NO_HEALS) }]
    }
    const reports = started.flatMap(volume =>
      pool.state.localBricks(volume).map(brick => reportOf(volume, brick)),
    )
    const faults = this.#faults()
    return {
      version: VERSION,
      faults,
      problems: this.#context.features.flatMap(feature => feature.problems?.() ?? []),
      figures: this.#context.features.flatMap(feature => feature.figures?.() ?? []),
      outdated: await this.#outdated(),
      rejectedVolfiles: supervisor.rejectedVolfiles(),
      selfHealDown: faults.some(({ daemon }) => daemon === 'selfHeal'),
      serverQuorumLost: !pool.state.frozen && !hasServerQuorum(pool),
      secureAccess: this.#secureAccess,
      snapshotHolds: this.#snapshotHolds(this.#lastDisks),
      ...this.#lastDisks,
      bricks: Object.fromEntries(await Promise.all(reports)),
    }
  }

  async #partnerWaitMs(volume: Volume, brick: Brick): Promise<number | undefined> {
    if (partnerOf(volume, brick) === undefined) return undefined
    const { pool, bricks } = this.#context
    const spec = bricks.spec(volume, brick)
    const reply = await callBrick(pool.env, spec, { kind: 'pair-status' }, HEAL_DAEMON_MS_MAX)
    const status = reply.ok ? reply.result : null
    return status?.service === 'waiting' && !status.isCopying ? status.sinceMs : undefined
  }

  async #outdated(): Promise<ServerReport['outdated']> {
    const { bricks, supervisor } = this.#context
    const processes = supervisor.outdated()
    const refused = await Promise.all(
      processes
        .filter(({ service }) => service === bricks)
        .map(async ({ instance }) => {
          const { volume, brick } = instance as WantedBrick
          // Release 0.5.0 has added this request.
          const reply = await this.#askHealBytes(volume, brick)
          return !reply.ok && reply.message === UNKNOWN_REQUEST ? [volume.name] : []
        }),
    )
    return {
      glusterd: installedBuild() !== RUNNING_BUILD,
      others: processes.map(({ service, instance }) =>
        service === bricks ? `brick ${instance.id}` : `the ${service.title}`,
      ),
      refusedVolumes: [...new Set(refused.flat())],
    }
  }

  /** A measurement that was running already may have begun before a brick or storage was added. */
  async #measure(): Promise<Measurement | undefined> {
    const { definition } = this.#context.pool.state
    const first = await this.#measured.get(0, DISKS_WAIT_MS_MAX)
    return first?.definition === definition ? first : this.#measured.get(0, DISKS_WAIT_MS_MAX)
  }

  #faults(): Fault[] {
    const { supervisor, bricks, pool } = this.#context
    const { operations } = pool.state.definition
    const processes = supervisor.processes(service => service !== bricks)
    return processes.flatMap(({ service: { title, daemon }, instance, pid, hung }): Fault[] => {
      if (hung) return [{ title, pid }]
      // An operation pauses and restarts daemons.
      const needed = instance.volumes.some(name => !operations.has(name))
      return daemon !== undefined && needed && pid === undefined
        ? [{ title, daemon: daemon.kind }]
        : []
    })
  }

  /** Those with a brick on this server. */
  #startedVolumes(): Volume[] {
    const { state } = this.#context.pool
    return [...state.definition.volumes.values()].filter(
      volume => volume.status === 'started' && state.localBricks(volume).length > 0,
    )
  }

  async #measureDisks(previous: Disks): Promise<Disks> {
    const { state, settings } = this.#context.pool
    const places = [
      ...[...state.definition.volumes.values()].flatMap(volume => state.localBricks(volume)),
      ...storageOf(state).filter(({ serverId }) => serverId === state.serverId),
    ]
    const filesystems = new Map<string, FilesystemReport>()
    const directories: Disks['directories'] = {}
    for (const place of places) {
      const { path } = place
      const found = await filesystemOf(path)
      const inPlace =
        found !== undefined &&
        (await ('serverId' in place ? this.#marks.matches(place) : holdsBrick(path)))
      const id = inPlace ? found : undefined
      const filesystem = id ?? previous.directories[path]?.filesystem ?? null
      directories[path] = { filesystem, missing: id === undefined }
      if (id === undefined || filesystems.has(id)) continue
      const measured = await measureFilesystem(path, settings.rootPath)
      if (measured !== undefined) filesystems.set(id, measured)
    }
    const used = new Set(Object.values(directories).map(({ filesystem }) => filesystem))
    const lastKnown = previous.filesystems.filter(({ id }) => used.has(id) && !filesystems.has(id))
    return { filesystems: [...filesystems.values(), ...lastKnown], directories }
  }

  async #countHeals(): Promise<Map<string, Heals>> {
    const heals = new Map<string, Heals>()
    for (const volume of this.#startedVolumes().filter(canHeal)) {
      for (const brick of this.#context.pool.state.localBricks(volume)) {
        const pendingHeals = await this.#pendingHeals(volume, brick)
        const found = pendingHeals ? await this.#splitBrains(volume, brick) : 0
        const healBytesLeft = pendingHeals ? await this.#healBytes(volume, brick) : undefined
        // An entry that was resolved after the sweep has left the index.
        heals.set(brick.path, {
          pendingHeals,
          healBytesLeft,
          splitBrains: Math.min(found, pendingHeals ?? 0),
        })
      }
    }
    return heals
  }

  /**
   * The index of a dispersed brick also lists the files that are being written. The self-heal
   * daemon's count excludes them.
   */
  async #pendingHeals(volume: Volume, brick: Brick): Promise<number | null> {
    const listed = await countPendingHeals(brick.path)
    // `heal info` lists the root of a brick that is catching up.
    if (await isBehind(brick.path)) return Math.max(1, listed ?? 0)
    if (!listed || volume.kind !== 'disperse') return listed
    const request = healRequest(volume, HealOperation.COUNTS)
    const reply = await this.#healer.ask(request, HEAL_DAEMON_MS_MAX)
    const [index, width] = [volume.bricks.indexOf(brick), setWidth(volume)]
    const key = `${Math.floor(index / width)}-${index % width}-hardlinks`
    return Math.min(listed, reply?.output.getNumber(key) ?? listed)
  }

  /** Undefined if the brick is down, belongs to GlusterFS, or has too many heals to count. */
  async #healBytes(volume: Volume, brick: Brick): Promise<number | undefined> {
    const reply = await this.#askHealBytes(volume, brick)
    return reply.ok ? (reply.result ?? undefined) : undefined
  }

  #askHealBytes(volume: Volume, brick: Brick): Promise<BrickReply<number | null>> {
    const { pool, bricks } = this.#context
    const spec = bricks.spec(volume, brick)
    return callBrick(pool.env, spec, { kind: 'heal-bytes' }, HEAL_DAEMON_MS_MAX)
  }

  /** From the self-heal daemon's statistics of its last complete sweep. */
  async #splitBrains(volume: Volume, brick: Brick): Promise<number> {
    const request = healRequest(volume, HealOperation.STATISTICS)
    const reply = await this.#healer.ask(request, HEAL_DAEMON_MS_MAX)
    if (reply === undefined || reply.ret < 0) return 0
    const [index, width] = [volume.bricks.indexOf(brick), setWidth(volume)]
    const crawls = crawlsOf(reply.output, Math.floor(index / width), index % width)
    return crawls.findLast(({ ended }) => ended !== null)?.splitBrain ?? 0
  }
}
