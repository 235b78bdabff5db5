/**
 * MoveDirector: tells this server's bricks their part in brick moves. The bricks store nothing about
 * a move, so it repeats its requests every second, which also reaches a brick that has restarted.
 */

import { type JobProgress, ManagementError } from '@ashlar/contract'
import type { MoveReport, MoveRequest } from '@ashlar/brick'
import { type Move, moveOf, movesOf } from '../../model/definition/move.ts'
import { serverTls } from '../../model/volgen/tls.ts'
import { requiresPrivilegedPort } from '../../model/volume/access.ts'
import { brickGeneration } from '../../model/volume/brick-versions.ts'
import { brickName, setWidth } from '../../model/volume/volume.ts'
import type { BrickSpec } from '../../services/bricks/spec.ts'
import { callBrick } from '../../system/brick-call.ts'
import { Periodic } from '../../system/periodic.ts'
import { CommandContext } from '../shared/command-context.ts'

const REPEAT_MS = 1_000
const REPLY_MS_MAX = 3_000
/** The source limits its last rounds to 80 s, and forwarding to 30 s. */
export const SEAL_MS_MAX = 85_000
const FORWARD_MS_MAX = 35_000

export class MoveDirector {
  readonly #context: CommandContext
  readonly #repeat: Periodic
  /** The moves whose source is a brick of this server, by job id. */
  readonly #sources = new Map<string, Move>()

  constructor(context: CommandContext) {
    this.#context = context
    this.#repeat = new Periodic(context.pool.env, 'supervising brick moves', REPEAT_MS, () =>
      this.#direct(),
    )
  }

  /** Resolves when the running bricks know the current definition's moves. */
  async follow(): Promise<void> {
    await this.#direct()
    this.#repeat.wake(REPEAT_MS)
  }

  stop(): Promise<void> {
    return this.#repeat.stop()
  }

  /** Resolves when the destination is complete and the source holds all fops. */
  async seal(move: Move): Promise<void> {
    const { saveFailure } = this.#context.pool.state
    // After a restart from an older definition, glusterd would let the source serve again.
    if (saveFailure !== undefined) throw new ManagementError('STATE_NOT_SAVED', saveFailure)
    this.#sources.set(move.job.id, move)
    const report = await this.#request(move, 'seal', SEAL_MS_MAX)
    if (report.state === 'sealed') return
    throw new ManagementError('JOB_INCOMPLETE', `Migration is not complete: ${report.error}`)
  }

  /**
   * Called before a brick is stopped. If a commit has replaced it and no other brick has its data, it
   * first forwards the fops of clients that have not switched to the destination yet.
   */
  async retire(spec: BrickSpec): Promise<void> {
    for (const [id, move] of this.#sources) {
      if (this.#sourceSpec(move).pidFile !== spec.pidFile) continue
      this.#sources.delete(id)
      const { destination, volume } = move
      const current = this.#context.pool.state.volume(volume.name)
      const committed = current?.bricks.some(
        ({ peer, path }) => peer === destination.peer && path === destination.path,
      )
      if (committed === true && setWidth(volume) === 1) {
        await this.#request(move, 'forward', FORWARD_MS_MAX)
      }
    }
  }

  async progress(name: string): Promise<JobProgress> {
    const move = moveOf(this.#context.pool.state.definition, name)
    const report = move === undefined ? DOWN : await this.#request(move, 'report')
    const { files, bytes, filesTotal, bytesTotal, seconds, currentFile } = report
    const complete = report.state === 'complete' || report.state === 'sealed'
    const left = (total: number | null, done: number): number | null => {
      if (complete) return 0
      return total === null ? null : Math.max(0, total - done)
    }
    const bytesLeft = left(bytesTotal, bytes)
    let state: JobProgress['state'] = complete ? 'completed' : 'running'
    if (report.state === 'failed') state = 'failed'
    if (move?.job.stopped === true) state = 'stopped'
    const waiting = report.state === 'connecting' && state === 'running'
    const reason = report.error ?? (waiting ? 'connecting to the destination brick' : undefined)
    return {
      state,
      files,
      bytes,
      filesLeft: left(filesTotal, files),
      bytesLeft,
      scanned: files,
      failures: 0,
      skipped: report.omitted?.count ?? 0,
      seconds,
      secondsLeft: bytesLeft === null || bytes === 0 ? null : (seconds * bytesLeft) / bytes,
      problems: report.omitted?.files.map(file => ({ ...file, outcome: 'skipped' })) ?? [],
      currentFile,
      ...(reason === undefined ? {} : { reason }),
    }
  }

  async #direct(): Promise<void> {
    const { definition, serverId } = this.#context.pool.state
    const moves = movesOf(definition)
    const requests: Promise<unknown>[] = []
    for (const [id, { volume, source }] of this.#sources) {
      const current = definition.volumes.get(volume.name)
      const aborted =
        !moves.some(({ job }) => job.id === id) &&
        current?.bricks.some(({ peer, path }) => peer === source.peer && path === source.path)
      if (aborted !== true) continue
      requests.push(this.#request(this.#sources.get(id) as Move, 'end'))
      this.#sources.delete(id)
    }
    for (const move of moves) {
      if (move.source.peer === serverId) this.#sources.set(move.job.id, move)
      if (move.switching || move.volume.status !== 'started') continue
      if (move.destination.peer === serverId) requests.push(this.#request(move, 'receive'))
      if (move.source.peer !== serverId) continue
      requests.push(this.#request(move, move.job.stopped ? 'pause' : 'copy'))
    }
    await Promise.all(requests)
  }

  /** A request that fails is reported as the state `failed`. */
  async #request(
    move: Move,
    action: MoveRequest['action'],
    answerMs = REPLY_MS_MAX,
  ): Promise<MoveReport> {
    const { bricks } = this.#context
    const { env, state, settings } = this.#context.pool
    const { volume, destination } = move
    const request: MoveRequest = {
      action,
      force: move.job.parameters.force,
      secret: `${move.job.id}:${volume.password}`,
      position: [state.position.epoch, state.position.generation],
      destination: {
        'remote-host': destination.hostname,
        'remote-port': String(settings.port),
        'remote-subvolume': destination.path,
        'brick-generation': String(brickGeneration(volume)),
        'client-bind-insecure': requiresPrivilegedPort(volume.options) ? 'off' : 'on',
        username: volume.username,
        password: volume.password,
        ...serverTls(volume, state.securityOf(volume)),
      },
    }
    const spec = action === 'receive' ? bricks.spec(volume, destination) : this.#sourceSpec(move)
    const reply = await callBrick(env, spec, { kind: 'move', ...request }, answerMs)
    if (reply.ok) return reply.result
    const silent = `the source brick ${brickName(move.source)} is down or does not reply`
    return { ...DOWN, error: reply.message ?? silent }
  }

  #sourceSpec({ volume, source }: Move): BrickSpec {
    return this.#context.bricks.spec(volume, source)
  }
}

const DOWN: MoveReport = {
  state: 'failed',
  files: 0,
  bytes: 0,
  filesTotal: null,
  bytesTotal: null,
  seconds: 0,
  currentFile: '',
  error: null,
}
