/** NodeVolumes: one FUSE mount for each staged volume, and a bind mount of it for each pod. */

import { rmSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { delay, type Env, forEachConcurrently, KeyedMutex } from '@ashlar/core'
import { volumeAt } from '@ashlar/fuse'
import {
  findWorker,
  type MountStatus,
  socketDirectory,
  syncMountAt,
  workerSockets,
} from '@ashlar/host'
import { CsiError, quoted } from '../grpc/status.ts'
import {
  bind,
  bindReadOnly,
  createMountPoint,
  isReadOnly,
  statfs,
  unbind,
  unmount,
} from './kernel-mounts.ts'
import type { Records, Staged } from './records.ts'
import type { Workers } from './workers.ts'

/** How long a new mount waits for the holder. It works without one. */
const HOLDER_MS_MAX = 2000
const POLL_MS = 20
const HANDOVERS_MAX = 4

export class NodeVolumes {
  readonly #env: Env
  readonly #records: Records
  readonly #workers: Workers
  readonly #mutex = new KeyedMutex<string>()
  readonly #predecessors = new Set<number>()

  constructor(env: Env, records: Records, workers: Workers) {
    this.#env = env
    this.#records = records
    this.#workers = workers
  }

  stage(request: Staged, credentials: string | undefined): Promise<void> {
    const { id, mountpoint } = request
    const records = this.#records
    const flags =
      credentials === undefined
        ? request.flags
        : [...request.flags, `--credentials=${records.path(id, 'pem')}`]
    const staged = { ...request, flags }
    return this.#mutex.run(id, async () => {
      const known = records.get(id)
      if (known !== undefined && volumeAt(known.mountpoint) !== undefined) {
        if (known.mountpoint !== mountpoint || !isDeepStrictEqual(known.flags, flags))
          throw new CsiError(
            'ALREADY_EXISTS',
            `volume ${quoted(id)} is already staged differently, at ${known.mountpoint}`,
          )
      } else if (volumeAt(mountpoint) !== undefined) throw occupied(mountpoint)
      // A live mount has not tried the new credentials, and its successor would depend on them.
      const live = volumeAt(mountpoint) !== undefined && !(await hasEnded(mountpoint))
      if (credentials !== undefined && !live) records.write(id, 'pem', credentials)
      records.write(id, 'json', JSON.stringify(staged))
      try {
        await this.#ensureMounted(staged)
      } catch (error) {
        if (volumeAt(mountpoint) === undefined) records.remove(id)
        throw error
      }
    })
  }

  unstage(id: string, mountpoint: string): Promise<void> {
    return this.#mutex.run(id, async () => {
      if (this.#records.get(id)?.mountpoint !== mountpoint) return
      await unbind(this.#records.path(id, 'bind'))
      // The node may be about to shut down, or the volume to move to another node.
      const problem = await syncMountAt(mountpoint)
      if (problem !== undefined)
        this.#env.log.error("a volume's last changes may be lost", { volume: id, problem })
      await unmount(mountpoint, { lazy: false })
      this.#records.remove(id)
    })
  }

  publish(
    id: string,
    { mountpoint, target, readOnly }: { mountpoint: string; target: string; readOnly: boolean },
  ): Promise<void> {
    return this.#mutex.run(id, async () => {
      const staged = this.#records.get(id)
      if (staged?.mountpoint !== mountpoint)
        throw new CsiError(
          'FAILED_PRECONDITION',
          `volume ${quoted(id)} is not staged at ${mountpoint}`,
        )
      // kubelet does not stage again, and without a mount the pod would write to the node's disk.
      await this.#ensureMounted(staged)
      const present = volumeAt(target)
      if (present !== undefined) {
        if (present.device === volumeAt(mountpoint)?.device) {
          if (isReadOnly(target) === (readOnly || isReadOnly(mountpoint))) return
          throw new CsiError(
            'ALREADY_EXISTS',
            `volume ${quoted(id)} is published at ${target} with another value of readonly`,
          )
        }
        if (!(await hasEnded(target))) throw occupied(target)
        await unmount(target, { lazy: true })
      }
      if (readOnly) await bindReadOnly(mountpoint, target, this.#records.path(id, 'bind'))
      else bind(mountpoint, target)
    })
  }

  unpublish(id: string, target: string): Promise<void> {
    return this.#mutex.run(id, async () => {
      if (!this.#isOfAnother(id, target)) await unbind(target)
    })
  }

  stagedAt(id: string): string | undefined {
    return this.#records.get(id)?.mountpoint
  }

  isAt(id: string, path: string): boolean {
    return (
      this.#records.get(id) !== undefined &&
      volumeAt(path) !== undefined &&
      !this.#isOfAnother(id, path)
    )
  }

  /** For the holder. It takes no mutex, because a call that has it may be waiting for this mount. */
  async recover(mountpoint: string, socket: string): Promise<void> {
    const staged = this.#records.all().find(each => each.mountpoint === mountpoint)
    if (staged === undefined) throw new Error(`no volume is staged at ${mountpoint}`)
    // The recorded process would be that of a newer mount.
    if (!socket.includes(`/${volumeAt(mountpoint)?.device}.`))
      throw new Error(`the mount is no longer at ${mountpoint}`)
    await this.#workers.endLeftover(staged.id)
    await this.#workers.start(staged, socket)
  }

  /** Takes over the mounts that other plug-ins' workers serve. False if any is left. */
  async takeOver(isWanted: () => boolean): Promise<boolean> {
    let complete = true
    await forEachConcurrently(this.#records.all(), HANDOVERS_MAX, async ({ id }) => {
      try {
        if (isWanted()) await this.#mutex.run(id, () => this.#takeOver(id))
        else complete = false
      } catch (error) {
        complete = false
        this.#env.log.error('a mount stays with the previous plug-in', {
          volume: id,
          reason: (error as Error).message,
        })
      }
    })
    for (const pid of this.#predecessors)
      if (await this.#workers.awaitExit(pid)) this.#predecessors.delete(pid)
    return complete && this.#predecessors.size === 0
  }

  async #takeOver(id: string): Promise<void> {
    const staged = this.#records.get(id)
    const worker = staged && (await workerStatusAt(staged.mountpoint))
    if (staged === undefined || worker === undefined || this.#workers.pids.has(worker.pid)) return
    const socket = workerSockets(socketDirectory(), worker.device).find(
      ({ pid }) => pid === worker.pid,
    )
    if (socket === undefined) throw new Error('its process has just ended')
    await this.#workers.start(staged, socket.path)
    // The predecessor still finishes its transactions, and would be killed with its pod.
    this.#predecessors.add(worker.pid)
  }

  async #ensureMounted(staged: Staged): Promise<void> {
    const { clock, log } = this.#env
    const { id, mountpoint } = staged
    const present = volumeAt(mountpoint)
    if (present !== undefined) {
      if (!(await hasEnded(mountpoint))) return
      log.warning('replacing a mount that has ended; its pods must be recreated', { volume: id })
      for (const { path } of workerSockets(socketDirectory(), present.device))
        rmSync(path, { force: true })
    }
    // A worker that has lost only its staging path still serves its pods.
    if (!this.#workers.pids.has(Number.parseInt(this.#records.read(id, 'process') ?? '', 10)))
      await this.#workers.endLeftover(id)
    await unmount(mountpoint, { lazy: true })
    createMountPoint(mountpoint)
    await this.#workers.start(staged)
    const deadline = clock.monotonic() + HOLDER_MS_MAX
    while (
      (await workerStatusAt(mountpoint))?.recovery === 'unheld' &&
      clock.monotonic() < deadline
    )
      await delay(clock, POLL_MS)
    if (volumeAt(mountpoint) === undefined)
      throw new Error(`volume ${quoted(id)} was unmounted from ${mountpoint}`)
  }

  #isOfAnother(id: string, path: string): boolean {
    const device = volumeAt(path)?.device
    const hasIt = (staged: Staged | undefined): boolean =>
      staged !== undefined && volumeAt(staged.mountpoint)?.device === device
    return device !== undefined && !hasIt(this.#records.get(id)) && this.#records.all().some(hasIt)
  }
}

/** Undefined if no process serves the mount now. */
export async function workerStatusAt(path: string): Promise<MountStatus | undefined> {
  const mounted = volumeAt(path)
  using worker = mounted && (await findWorker(mounted))
  return worker?.status
}

/** During a recovery calls wait instead of failing, and a worker that reaches no brick still has its socket. */
export async function hasEnded(path: string): Promise<boolean> {
  if ((await workerStatusAt(path)) !== undefined) return false
  const result = await statfs(path)
  return (
    typeof result === 'string' &&
    result.includes('not connected') &&
    (await workerStatusAt(path)) === undefined
  )
}

function occupied(path: string): CsiError {
  return new CsiError('ALREADY_EXISTS', `another volume is mounted at ${path}`)
}
