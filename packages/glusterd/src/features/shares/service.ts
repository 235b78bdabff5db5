/** ShareService: keeps a mount for each share of this server, and publishes the share while that is up. */

import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ManagementError, type ShareProtocol } from '@ashlar/contract'
import { delay } from '@ashlar/core'
import { listed, REMOUNT_MS_MAX, workerAt } from '@ashlar/host'
import { isSecure } from '../../model/definition/client-access.ts'
import type { Volume } from '../../model/volume/volume.ts'
import type { Instance, PassSteps, Service } from '../../services/service.ts'
import { type ProcessSpec, volfileArguments } from '../../system/launcher.ts'
import { ownHost } from '../../system/settings.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { GANESHA } from './ganesha.ts'
import type { MountedShare } from './gateway.ts'
import { IncludeFile } from './include-file.ts'
import { createMountPoint, isMounted, removeMountPoint } from './mount-point.ts'
import { SHARES, type Share, shareKey } from './records.ts'
import { SAMBA } from './samba.ts'

/** How long a gateway may take to load or drop an export, and the interval of the check. */
const RELOAD_MS_MAX = 10_000
const RELOAD_POLL_MS = 100
/**
 * Exists while the mount of an NFS share is not published. Ganesha's unit waits for its removal:
 * without the export, Ganesha would fail the handles of returning clients with ESTALE.
 */
const PENDING_FILE = 'nfs.pending'

export type WantedShare = Instance & MountedShare

export class ShareService implements Service<WantedShare> {
  readonly title = 'mount of a share'
  readonly restart = { healthyMs: 30_000, pauseMsMin: 1000, pauseMsMax: 30_000 }
  readonly files: Readonly<Record<ShareProtocol, IncludeFile>>
  /** Why the last attempt to mount failed. This and the next four are keyed by instance id. */
  readonly mountFailures = new Map<string, string>()
  readonly #mounting = new Map<string, Promise<void>>()
  readonly #leaving = new Set<string>()
  /** The mounts that are bound to a deleted or renamed directory. */
  readonly #displaced = new Set<string>()
  /** The running calls of `tryMount`. */
  readonly #trials = new Set<string>()
  #trialCount = 0
  readonly #context: CommandContext
  /** Without symbolic links, as the kernel lists mount points. */
  readonly #directory: string
  /** The include files have no share, so a pass without shares need not read them. */
  #empty = false

  constructor(context: CommandContext) {
    const { settings, state } = context.pool
    this.#context = context
    this.#directory = join(realpathSync(settings.runDirectory), 'shares')
    this.files = {
      smb: new IncludeFile(SAMBA, state.serverId),
      nfs: new IncludeFile(GANESHA, state.serverId),
    }
  }

  /** Throws ManagementError if this server cannot offer the share. */
  check(protocol: ShareProtocol, name: string, share: Share | undefined): void {
    this.files[protocol].check(name, share)
    if (process.geteuid?.() !== 0)
      throw new ManagementError('SHARE_REFUSED', 'Shares need a glusterd that runs as root')
    if (!/^[\w./-]+$/.test(this.#directory))
      throw new ManagementError('SHARE_REFUSED', `A gateway cannot use the path ${this.#directory}`)
  }

  /** Mounts the share without publishing it, unless its mount is up. Throws ManagementError if that fails. */
  async tryMount(share: Share): Promise<void> {
    const volume = this.#volumeOf(share)
    if (volume === undefined || this.isUp(this.#instance(share, volume))) return
    const trial = this.#instance(share, volume, `trial${++this.#trialCount}`)
    this.#trials.add(trial.id)
    try {
      await this.#mount(trial)
    } catch (error) {
      const { message } = error as Error
      throw new ManagementError('SHARE_REFUSED', `The share cannot be mounted: ${message}`)
    } finally {
      // The pass now finds the trial, and removes it as unwanted.
      this.#trials.delete(trial.id)
      await this.#context.supervisor.run()
    }
  }

  /** Has the next pass withdraw the share, and mount its path again. */
  remount({ id, share }: WantedShare): void {
    const { log } = this.#context.pool.env
    log.warning("a share's directory was deleted or renamed", { share: shareKey(share) })
    this.#displaced.add(id)
    void this.#context.supervisor.run()
  }

  wanted(): WantedShare[] {
    const { state } = this.#context.pool
    return SHARES.read(state.definition)
      .filter(share => share.serverId === state.serverId)
      .flatMap(share => {
        const volume = this.#volumeOf(share)
        return volume?.status === 'started' ? this.#instance(share, volume) : []
      })
  }

  found(): Instance[] {
    if (!existsSync(this.#directory)) return []
    return readdirSync(this.#directory, { withFileTypes: true })
      .filter(entry => entry.isDirectory() && !this.#trials.has(entry.name))
      .map(({ name }) => ({ id: name, volumes: [], spec: this.#spec(name, []) }))
  }

  isUp({ id, spec, path }: WantedShare): boolean {
    if (this.#leaving.has(id) || this.#mounting.has(id) || this.#displaced.has(id)) return false
    return this.#context.launcher.running(spec) !== undefined && isMounted(path)
  }

  mayStart({ id }: WantedShare): boolean {
    return !this.#mounting.has(id)
  }

  /** Does not wait: a mount waits a minute for bricks that are down, and would hold up their start. */
  async start(instance: WantedShare): Promise<void> {
    const { id, volume } = instance
    const { pool, supervisor } = this.#context
    this.#displaced.delete(id)
    const mounting = this.#mount(instance).then(
      () => {
        this.#mounting.delete(id)
        this.mountFailures.delete(id)
        void supervisor.run()
      },
      ({ message }: Error) => {
        this.#mounting.delete(id)
        this.mountFailures.set(id, message)
        pool.env.log.error('a share cannot be mounted', { volume: volume.name, reason: message })
      },
    )
    this.#mounting.set(id, mounting)
  }

  /** Resolves when the share's start has succeeded or failed. */
  async settled(instance: WantedShare): Promise<void> {
    await this.#mounting.get(instance.id)
    if (!this.isUp(instance)) return
    await this.#context.supervisor.run()
    if (instance.share.protocol === 'nfs') await this.#awaitExport(instance.path, true)
  }

  async aroundPass(steps: PassSteps<WantedShare>): Promise<void> {
    const due = await steps.stopUnwanted()
    await this.#publish()
    await steps.start(due)
  }

  /** A process outlives a lazy unmount while the gateway has files open. */
  async configure({ id, path }: WantedShare): Promise<boolean> {
    return isMounted(path) && !this.#displaced.has(id)
  }

  /** NFS clients would get ESTALE while the export is withdrawn. */
  async handOver({ spec }: Instance): Promise<void> {
    using worker = await workerAt(spec.sign)
    const program = [process.execPath, this.#context.pool.settings.clientProgram] as const
    const { lost } = await worker.channel.call('remount', { program }, 2 * REMOUNT_MS_MAX)
    if (lost.length > 0)
      throw new Error(
        `${spec.sign} was handed over, but these files have lost their locks: ${listed(lost)}`,
      )
  }

  async requestExit({ id, spec }: Instance): Promise<boolean> {
    this.#leaving.add(id)
    await this.#publish()
    await this.#awaitExport(spec.sign, false)
    return false
  }

  cleanUp({ id, spec }: Instance): void {
    this.#leaving.delete(id)
    this.#displaced.delete(id)
    this.mountFailures.delete(id)
    // A later pass finds the directory again.
    if (this.#mounting.has(id)) return
    removeMountPoint(spec.sign)
    rmSync(spec.pidFile, { force: true })
  }

  /** Creates or removes PENDING_FILE. */
  markPending(): void {
    const file = join(this.#directory, PENDING_FILE)
    if (!this.wanted().some(each => each.share.protocol === 'nfs' && !this.isUp(each)))
      return rmSync(file, { force: true })
    mkdirSync(this.#directory, { recursive: true })
    writeFileSync(file, '')
  }

  async #mount({ spec, path, share }: WantedShare): Promise<void> {
    await this.#awaitExport(path, false)
    // Samba resolves paths as the client's user. Ganesha opens handles.
    createMountPoint(path, share.protocol === 'smb')
    await this.#context.launcher.launch(spec)
  }

  async #publish(): Promise<void> {
    const wanted = this.wanted()
    if (this.#empty && wanted.length === 0) return
    const up = wanted.filter(each => this.isUp(each))
    const files = Object.entries(this.files)
    // Each file is written before its reload is awaited, so the marker matches the files.
    const reloads = files.map(([protocol, file]) =>
      file.publish(up.filter(({ share }) => share.protocol === protocol)),
    )
    this.markPending()
    await Promise.all(reloads)
    this.#empty = wanted.length === 0 && files.every(([, file]) => file.failure === undefined)
  }

  /** Ganesha reloads asynchronously. If it missed a withdrawal, it would keep the dead mount. */
  async #awaitExport(path: string, exported: boolean): Promise<void> {
    const { clock } = this.#context.pool.env
    const deadline = clock.monotonic() + RELOAD_MS_MAX
    while (clock.monotonic() < deadline) {
      const pid = GANESHA.pid()
      if (pid === undefined || (await GANESHA.holds?.(pid, path)) === exported) return
      await delay(clock, RELOAD_POLL_MS)
    }
  }

  #volumeOf({ volumeId }: Share): Volume | undefined {
    return this.#context.pool.state.volumes().find(({ id }) => id === volumeId)
  }

  /** `suffix` replaces the end of the id, which otherwise follows from the mount's settings. */
  #instance(share: Share, volume: Volume, suffix?: string): WantedShare {
    const { settings, state } = this.#context.pool
    const secure = isSecure(state.clientAccess, volume)
    const words = volfileArguments(settings, ownHost(settings), volume.name)
    // A thread of a gateway acts for many users, so its groups must not be cached for long.
    words.push('--acl', '--gid-timeout=2', '--fuse-mountopts=nosuid,nodev')
    words.push(...this.files[share.protocol].gateway.mountFlags)
    // Not a path below the mount: a client could replace it with a link to the server's own files.
    if (share.directory !== '/') words.push(`--subdir-mount=${share.directory}`)
    // Samba identifies a file by the source of its mount, so all shares of a volume need the same one.
    const renamed = share.protocol === 'smb' && share.directory !== '/'
    if (renamed) words.push(`--fs-display-name=${ownHost(settings)}:/${volume.name}`)
    if (secure) words.push(`--credentials=${state.credentialsFile}`)
    // A change of any of these needs a new mount.
    const identity = JSON.stringify([
      volume.id,
      volume.name,
      share.directory,
      secure,
      share.withdrawals,
      ...(renamed ? ['renamed'] : []),
    ])
    const hash = createHash('sha256').update(identity).digest('hex').slice(0, 12)
    const id = `${shareKey(share)}-${suffix ?? hash}`
    const spec = this.#spec(id, words)
    return { id, spec, volumes: [volume.name], share, volume, path: spec.sign }
  }

  #spec(id: string, flags: readonly string[]): ProcessSpec {
    const { runDirectory, logDirectory } = this.#context.pool.settings
    const sign = join(this.#directory, id, 'mount')
    const pidFile = join(runDirectory, 'shares', `${id}.pid`)
    const logFile = join(logDirectory, `share-${id.replace(/-\w+$/, '')}.log`)
    const words = [...flags, '-p', pidFile, '-l', logFile, sign]
    return { program: 'client', sign, pidFile, socket: '', logFile, words }
  }
}
