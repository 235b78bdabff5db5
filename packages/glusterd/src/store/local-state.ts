/**
 * LocalState: this server's copy of the definition, plus the facts that only this server knows (the
 * ports and file systems of its bricks) and the volfiles rendered from both. Bricks, mounts and
 * status read only this, so they work without quorum and on a full disk.
 */

import { EventEmitter } from 'node:events'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { assert, type Env, gfidText, type Timer } from '@ashlar/core'
import {
  CLIENT_ACCESS,
  type ClientAccess,
  clientsOf,
  fingerprintsOf,
  isSecure,
} from '../model/definition/client-access.ts'
import {
  type Definition,
  emptyDefinition,
  type Peer,
  volumesOf,
} from '../model/definition/definition.ts'
import type { Epoch, Position } from '../model/definition/epoch.ts'
import { commitAt, isFork } from '../model/definition/lineage.ts'
import { pendingVolume } from '../model/definition/move.ts'
import { sampleVolfiles, volumeVolfiles } from '../model/volgen/files.ts'
import { withSecurity } from '../model/volgen/tls.ts'
import { admitsByCredentials } from '../model/volume/access.ts'
import type { Brick, Security, Volume } from '../model/volume/volume.ts'
import { filesystemId } from '../system/brick-directory.ts'
import { StoreError } from '../system/files.ts'
import { type Copy, CopyFile } from './copy-file.ts'
import { IDENTITY_FILE, readIdentity, readLayout } from './layout-reader.ts'
import { createLayout, LayoutWriter, type RenderedVolume, writeIdentity } from './layout-writer.ts'
import { deserialize, serialize } from './records.ts'

/** How long the layout of a wide volume is written before other work runs. Peers skip a server that is silent for 3 s. */
const SLICE_MS = 10

interface Rendered extends RenderedVolume {
  readonly source: Volume
  readonly access: readonly [required: Security | undefined, accepted: Security | undefined]
  /** Differs if any volfile does, and costs little at any number of bricks. */
  readonly essence: unknown
}

interface Events {
  /** The definition, the epoch or a pending revocation has changed. */
  change: []
  /** The clients and bricks of these volumes, or of all, must fetch their volfiles again. */
  volfiles: [volumes?: readonly string[]]
}

export class LocalState extends EventEmitter<Events> {
  #serverId: string
  readonly copyFile: CopyFile
  readonly #directory: string
  readonly #env: Env
  #layout: LayoutWriter
  #copy: Copy
  /** False while the copy file is behind `#copy`. */
  #saved = true
  #mirrored = false
  /** Counts the changes that the layout must follow. */
  #revision = 0
  /** The unfinished pass over the layout, and the timer of its next slice. */
  #pass: Generator<void> | undefined
  #nextSlice: Timer | undefined
  readonly #awaitingLayout: (() => void)[] = []
  #lastFailure: string | undefined
  /** Last port of each local brick, by path. */
  readonly #ports = new Map<string, number>()
  readonly #rendered = new Map<string, Rendered>()
  #clientAccess = (): ClientAccess => CLIENT_ACCESS.read(this.definition)

  /** Reads the state and creates what is missing. Throws StoreError when the state is damaged. */
  constructor(directory: string, env: Env) {
    super()
    this.#directory = directory
    this.#env = env
    createLayout(directory)
    this.copyFile = new CopyFile(directory)
    const { uuid, opVersion } = readIdentity(directory)
    const copy = this.copyFile.read()
    const found = this.#readLayout(opVersion, copy)
    if (uuid === undefined && (copy !== undefined || found.volumes.size > 0)) {
      throw new StoreError(
        `${directory}/${IDENTITY_FILE} has no UUID, so this server cannot identify its own bricks`,
      )
    }
    this.#serverId = uuid ?? gfidText(env.random.uuid())
    if (uuid === undefined) writeIdentity(directory, this.serverId, opVersion)
    for (const volume of found.volumes.values()) {
      for (const brick of this.localBricks(volume)) this.#ports.set(brick.path, brick.port)
    }
    this.#copy = copy ?? { definition: deserialize(serialize(found)), epoch: undefined }
    this.#layout = new LayoutWriter(directory, this.serverId, found)
    this.#render()
    this.flush(Infinity)
    this.#tolerate(() => this.#layout.writeDefaults())
  }

  get serverId(): string {
    return this.#serverId
  }

  get definition(): Definition {
    return this.#copy.definition
  }

  /** Undefined for a single server, and for a GlusterFS pool that is not taken over yet. */
  get epoch(): Epoch | undefined {
    return this.#copy.epoch
  }

  get position(): Position {
    const { epoch, definition } = this.#copy
    return {
      epoch: epoch?.number ?? 0,
      epochId: epoch?.id ?? '',
      generation: definition.generation,
      commit: commitAt(definition.lineage, definition.generation),
    }
  }

  /** True while GlusterFS's peers are known but no epoch orders changes: none may be made. */
  get frozen(): boolean {
    return this.epoch === undefined && this.definition.peers.size > 0
  }

  /** Why the state cannot be saved; undefined once all of it has been. */
  get saveFailure(): string | undefined {
    return this.#saved && this.#mirrored ? undefined : this.#lastFailure
  }

  /** What this server enforces: the pool's record, and the restrictions that are not committed. */
  get clientAccess(): ClientAccess {
    return this.#clientAccess()
  }

  /** This server's key and certificate for clients and bricks, and the pool's authority. */
  get credentialsFile(): string {
    return join(this.#directory, 'server-credentials.pem')
  }

  /** `restricted` includes the restrictions that the definition lacks. */
  restrictClients(restricted: () => ClientAccess): void {
    this.#clientAccess = restricted
    this.#renderAccess()
  }

  /** Access has been withdrawn without a new definition. */
  accessChanged(): void {
    this.#renderAccess()
    this.emit('change')
  }

  #renderAccess(): void {
    const changed = this.#render()
    if (changed.length === 0) return
    this.#outdateLayout()
    this.emit('volfiles', changed)
  }

  /** Undefined unless the volume is secure. */
  securityOf(volume: Volume): Security | undefined {
    return isSecure(this.clientAccess, volume) ? this.#credentialsOf(volume) : undefined
  }

  /** Undefined unless the volume's bricks accept credentials without requiring them. */
  acceptedCredentialsOf(volume: Volume): Security | undefined {
    const access = this.clientAccess
    if (access.authority === undefined || isSecure(access, volume)) return undefined
    return admitsByCredentials(volume.options) ? this.#credentialsOf(volume) : undefined
  }

  /** The volume as its volfiles describe it. A snapshot has the access rules of its `origin`. */
  served(volume: Volume, origin = volume): Volume {
    const acceptedCredentials = this.acceptedCredentialsOf(origin)
    if (acceptedCredentials !== undefined) return { ...volume, acceptedCredentials }
    return withSecurity(volume, this.securityOf(origin))
  }

  #credentialsOf(volume: Volume): Security {
    const clients = clientsOf(this.clientAccess, volume).flatMap(client =>
      fingerprintsOf(client).map(fingerprint => ({ ...client, fingerprint })),
    )
    return { credentialsFile: this.credentialsFile, clients }
  }

  volume(name: string): Volume | undefined {
    return this.definition.volumes.get(name)
  }

  volumes(): Volume[] {
    return volumesOf(this.definition)
  }

  /** The other servers, in the order in which they joined. */
  peers(): Peer[] {
    return [...this.definition.peers.values()]
      .filter(peer => peer.uuid !== this.serverId)
      .sort((a, b) => a.joined - b.joined)
  }

  localBricks(volume: Volume): Brick[] {
    return volume.bricks.filter(brick => brick.peer === this.serverId)
  }

  /** Makes `copy` durable and then current. Throws StoreError, with nothing changed, on ENOSPC. */
  commit(copy: Copy): void {
    this.copyFile.write(copy)
    this.#install(copy, true)
  }

  /**
   * Installs a generation that the pool has committed already, even if it cannot be saved now.
   * Returns false, and changes nothing, if that is a fork of the local copy.
   */
  accept(definition: Definition): boolean {
    if (isFork(definition.lineage, this.definition.lineage)) return false
    if (definition.generation > this.definition.generation) {
      this.#install({ definition, epoch: this.epoch }, false)
    }
    return true
  }

  /** Gives a clone a UUID of its own. Throws StoreError. */
  renewServerId(): void {
    const { volumes, peers, opVersion } = this.definition
    assert(volumes.size + peers.size === 0, 'no brick or peer refers to the UUID')
    // An unfinished pass would write the old UUID.
    this.flush(Infinity)
    const uuid = gfidText(this.#env.random.uuid())
    writeIdentity(this.#directory, uuid, opVersion)
    this.#serverId = uuid
    this.#layout = new LayoutWriter(this.#directory, uuid, this.definition)
  }

  /**
   * Saves what is not on disk yet. A failure is logged, and the next call retries. After `sliceMs`, the layout of a
   * wide volume is written in the background. The copy file stays until then, so a crash loses nothing.
   */
  flush(sliceMs = SLICE_MS): void {
    const { clock } = this.#env
    this.#nextSlice?.cancel()
    this.#nextSlice = undefined
    this.#tolerate(() => {
      if (!this.#saved) this.copyFile.write(this.#copy)
      this.#saved = true
    })
    const deadline = clock.monotonic() + sliceMs
    this.#tolerate(() => {
      while (this.#pass !== undefined || (this.#saved && !this.#mirrored)) {
        this.#pass ??= this.#mirror()
        if (this.#pass.next().done === true || clock.monotonic() < deadline) continue
        this.#nextSlice = clock.after(0, () => this.flush())
        return
      }
    })
    if (this.#pass === undefined) for (const resolve of this.#awaitingLayout.splice(0)) resolve()
  }

  /** Resolves when the layout has the changes so far, or `saveFailure` has the reason why not. */
  async layoutWritten(): Promise<void> {
    if (this.#pass !== undefined)
      await new Promise<void>(resolve => this.#awaitingLayout.push(resolve))
  }

  #outdateLayout(): void {
    this.#mirrored = false
    this.#revision += 1
    this.flush()
  }

  *#mirror(): Generator<void> {
    const revision = this.#revision
    const awaiting = this.#awaitingLayout.splice(0)
    try {
      yield* this.#layout.write(this.definition, new Map(this.#rendered))
      // Only the copy file has a change that was committed meanwhile.
      if (revision !== this.#revision) return
      if (this.#exceedsLayout()) this.copyFile.markMirrored(this.#copy)
      else this.copyFile.remove()
      this.#mirrored = true
      this.#lastFailure = undefined
    } finally {
      this.#pass = undefined
      for (const resolve of awaiting) resolve()
    }
  }

  /** The port that the brick's process had last; 0 if none. */
  port(path: string): number {
    return this.#ports.get(path) ?? 0
  }

  setPort(path: string, port: number): void {
    this.#ports.set(path, port)
  }

  /** Renders a volume again with its bricks' current ports and file systems, and saves it. */
  refreshVolume(name: string): void {
    const changed = this.#render(name)
    if (changed.length > 0) this.emit('volfiles', changed)
    this.#outdateLayout()
  }

  /** A volfile of the published volume, by its file name in `vols/VOLUME/`. */
  volfile(volume: string, file: string): string | undefined {
    return this.#rendered.get(volume)?.volfiles.get(file)?.()
  }

  /** A volfile of the volume as its running operation or brick move will publish it. */
  pendingVolfile(volume: string, file: string): string | undefined {
    const pending = pendingVolume(this.definition, volume)
    return pending === undefined ? undefined : this.#renderVolume(pending).volfiles.get(file)?.()
  }

  #install(copy: Copy, saved: boolean): void {
    const peersChanged = copy.definition.peers.size !== this.definition.peers.size
    this.#copy = copy
    this.#saved = saved
    const changed = this.#render()
    this.#outdateLayout()
    // A volfile reply also lists the servers that a client can fall back to.
    if (peersChanged) this.emit('volfiles')
    else if (changed.length > 0) this.emit('volfiles', changed)
    this.emit('change')
  }

  /** Renders the changed volumes, and `forced`. Returns the names of those with a changed volfile. */
  #render(forced?: string): string[] {
    const { volumes } = this.definition
    for (const name of this.#rendered.keys()) if (!volumes.has(name)) this.#rendered.delete(name)
    const changed: string[] = []
    for (const [name, source] of volumes) {
      const before = this.#rendered.get(name)
      const access = this.#accessOf(source)
      const same = before?.source === source && isDeepStrictEqual(before.access, access)
      if (same && name !== forced) continue
      const after = this.#renderVolume(source)
      this.#rendered.set(name, after)
      if (!isDeepStrictEqual(before?.essence, after.essence)) changed.push(name)
    }
    return changed
  }

  /** File system ids are read again: a brick may have moved to another disk, which changes `df`. */
  #renderVolume(source: Volume): Rendered {
    const bricks = source.bricks.map(brick =>
      brick.peer === this.serverId
        ? { ...brick, port: this.port(brick.path), fsid: filesystemId(brick.path) }
        : brick,
    )
    const volume = { ...source, bricks }
    const place = { workDirectory: this.#directory, peer: this.serverId }
    const access = this.#accessOf(volume)
    const served = this.served(volume)
    const essence = [sampleVolfiles(served, place), bricks.map(brick => ({ ...brick, port: 0 }))]
    return { volume, volfiles: volumeVolfiles(served, place), source, access, essence }
  }

  #accessOf(volume: Volume): Rendered['access'] {
    return [this.securityOf(volume), this.acceptedCredentialsOf(volume)]
  }

  /** True if GlusterFS's layout cannot express the state, so that the copy file must stay. */
  #exceedsLayout(): boolean {
    return (
      this.epoch !== undefined ||
      this.definition.operations.size > 0 ||
      this.definition.jobs.size > 0 ||
      this.definition.sections.size > 0 ||
      // `quota.conf` has no values of limits.
      this.volumes().some(({ quota }) => quota?.limits.some(({ limit }) => limit !== null)) ||
      this.volumes().some(volume => volume.bricks.some(brick => brick.offline === true))
    )
  }

  /** With a copy file the layout is derived, and is rewritten if it is damaged. */
  #readLayout(opVersion: number, copy: Copy | undefined): Definition {
    const { log } = this.#env
    let found: Definition
    try {
      found = readLayout(this.#directory, opVersion, log)
    } catch (error) {
      if (copy === undefined || !(error instanceof StoreError)) throw error
      log.warning('rewriting damaged state files from the copy', { reason: error.message })
      return { ...emptyDefinition(opVersion), optionsVersion: -1 }
    }
    if (copy === undefined || !this.copyFile.wasMirrored(copy)) return found
    const newer = [...found.volumes.values()].find(({ name, version, quota }) => {
      const known = copy.definition.volumes.get(name)
      // GlusterFS adds and removes limits without raising the volume's version.
      return (
        version > (known?.version ?? 0) ||
        (quota?.version ?? 0) > (known?.quota?.version ?? Infinity)
      )
    })
    if (newer === undefined) return found
    throw new StoreError(
      `${this.#directory}/vols/${newer.name} is newer than ${this.copyFile.directory}/state.json: ` +
        `GlusterFS has changed it. Remove ${this.copyFile.directory} to take the server over again. ` +
        'That discards what only Ashlar records, such as snapshots and their schedules',
    )
  }

  #tolerate(write: () => void): void {
    try {
      write()
    } catch (error) {
      const reason = (error as Error).message
      if (reason !== this.#lastFailure) this.#env.log.error('cannot save the state', { reason })
      this.#lastFailure = reason
    }
  }
}
