/**
 * The mount process (glusterfs): a client graph under a FUSE mount. It follows the volume's changes
 * until it is unmounted or handed over (mount/README.md).
 */

import type { Env, Graph, GraphEvent, TcpAddress, UnixAddress } from '@ashlar/core'
import { allowsLongCaching, type BridgeOptions, FuseBridge, Ledger, mountFuse } from '@ashlar/fuse'
import { awaitQuorum } from './await-quorum.ts'
import { GraphHost } from './graph-host.ts'
import { brickOverlapping } from './local-bricks.ts'
import { MountControl, type Served, type Succession } from './mount/control.ts'
import type { MountStatus } from './mount/protocol.ts'
import type { Takeover } from './mount/takeover.ts'
import { recordForUmount } from './mount/umount-record.ts'
import { keepProcessAlive, processInfo, WORK_DIRECTORY } from './process-environment.ts'
import { dumpText } from './statedump.ts'
import { StatisticsDump } from './statistics-dump.ts'
import { FileVolfileSource, ServerVolfileSource, type VolfileSource } from './volfile-source.ts'

export interface MountProcessOptions {
  readonly env: Env
  readonly volfileServers: readonly (TcpAddress | UnixAddress)[]
  readonly volfileId: string
  /** Number of attempts per server. Without it, the mount gives up after `connectMs`. */
  readonly attempts?: number | undefined
  /** A volfile to use instead of a server's. */
  readonly volfile?: string | undefined
  readonly mountpoint: string
  /** `host:/volume`, as df shows it. */
  readonly source: string
  readonly readOnly?: boolean
  /** MS_* of mount(2). */
  readonly mountFlags?: number
  /** Further mount data for the kernel, such as SELinux contexts. */
  readonly mountData?: readonly string[]
  /** glusterd's state on this machine, which lists the bricks that must not be covered. */
  readonly workDirectory?: string | undefined
  /** A directory of the volume to show as its root. */
  readonly subdirectory?: string | undefined
  readonly bridge: BridgeOptions
  readonly xlatorOptions: readonly string[]
  readonly processName?: string
  /** Timeout for the volume to come up. */
  readonly connectMs?: number
  readonly succession: Succession
  /** Set if the volume is mounted already. */
  readonly takeover?: Takeover | undefined
}

/** How long a mount waits for the volume to come up. */
const CONNECT_MS_DEFAULT = 60_000
/** A lookup on one replica can be stale by a second, which `entry-timeout=0` does not allow. */
const LOOKUP_ALL_BRICKS = '*-replicate-*.lookup-all-bricks=on'
/** The kernel requests an object's ACL again whenever it has refreshed the attributes. */
const CACHE_ACLS = '*-md-cache.cache-posix-acl=on'

export class MountError extends Error {
  override name = 'MountError'
}

export class MountProcess {
  readonly #options: MountProcessOptions
  readonly #host: GraphHost
  readonly #source: VolfileSource
  #bridge: FuseBridge | undefined
  #control: MountControl | undefined
  /** The mount is this process's to unmount. */
  #owned = false
  #finished: Promise<void> | undefined
  readonly #up = Promise.withResolvers<void>()
  readonly #nextUp = new Map<Graph, () => void>()

  constructor(options: MountProcessOptions) {
    this.#options = options
    const { env } = options
    this.#up.promise.catch(() => undefined)
    this.#host = new GraphHost({
      env,
      process: processInfo(env, {
        name: options.processName ?? 'fuse',
        volfileId: options.volfileId,
        volfileServer: () => this.#source.host,
        newestVolfile: () => this.#source.newest(),
        volfileOutdated: () => {
          if (!this.#host.isSwitching) this.#source.tryNextServer?.()
        },
        watchesChanges: allowsLongCaching(options.bridge),
        isKilled: pid => this.#bridge?.isKilled(pid) === true,
        ...(options.subdirectory === undefined ? {} : { subdirectory: options.subdirectory }),
      }),
      xlatorOptions: [
        ...(options.bridge.acl === false ? [] : [CACHE_ACLS]),
        ...(options.bridge.entryTimeout === 0 ? [LOOKUP_ALL_BRICKS] : []),
        ...options.xlatorOptions,
      ],
      ...(options.bridge.lruLimit === undefined ? {} : { lruLimit: options.bridge.lruLimit }),
      statistics: new StatisticsDump(env, 'glusterfs', options.workDirectory),
      onEvent: (event, graph) => this.#event(event, graph),
      onSwitch: next => this.#switch(next),
    })
    this.#source =
      options.volfile === undefined
        ? new ServerVolfileSource({
            env,
            servers: options.takeover?.previous.servers ?? options.volfileServers,
            attempts: options.attempts,
            volfileId: options.volfileId,
          })
        : new FileVolfileSource(options.volfile)
  }

  /** Resolves when the volume is mounted. Rejects, with nothing mounted, when it cannot be. */
  async start(): Promise<void> {
    const { env, takeover, connectMs = CONNECT_MS_DEFAULT } = this.#options
    let met = ''
    const timer = env.clock.after(connectMs, () =>
      this.#up.reject(
        new MountError(`no answer from the volume within ${connectMs / 1000} seconds${met}`),
      ),
    )
    using _alive = keepProcessAlive()
    try {
      this.#source.start({
        volfile: text => {
          this.#host.apply(text).catch((error: Error) => this.#up.reject(error))
        },
        failed: (reason, final) => {
          env.log.warning('no volfile', { reason })
          met = ` (${reason})`
          if (final) this.#up.reject(new MountError(reason))
        },
      })
      await this.#up.promise
      const handover = takeover !== undefined && takeover.previous.crashed !== true
      if (handover) await takeover.awaitBricks(() => this.#graph())
      else await awaitQuorum(env, this.#graph())
      await (takeover === undefined ? this.#mount() : this.#takeOver(takeover))
    } catch (error) {
      await takeover?.abandon((error as Error).message)
      await this.stop()
      throw error
    } finally {
      timer.cancel()
    }
  }

  /** Resolves when the mount has ended, by umount(8) or `stop`. */
  get ended(): Promise<void> {
    return this.#bridge?.closed ?? Promise.resolve()
  }

  /** Unmounts; a mount that is in use is detached, and its users see errors. */
  async stop(): Promise<void> {
    await this.#control?.close()
    const bridge = this.#owned && this.handedOver === undefined ? this.#bridge : undefined
    if (bridge !== undefined && (await bridge.unmount()) < 0) await bridge.unmount({ lazy: true })
    await this.finish()
  }

  /** This process's last status, once another one serves the mount. */
  get handedOver(): MountStatus | undefined {
    return this.#control?.ending === 'replaced' ? this.#control.status() : undefined
  }

  /** Syncs and cleans up after an external unmount, or a handover. */
  finish(): Promise<void> {
    return (this.#finished ??= this.#finish())
  }

  async #finish(): Promise<void> {
    const { env, readOnly } = this.#options
    const hasChanges = this.#owned && this.handedOver === undefined && readOnly !== true
    // The machine may be about to lose power, so this comes first.
    const synced = hasChanges ? this.#bridge?.sync() : undefined
    await this.#control?.close()
    if ((await synced) === false) env.log.error("some writes have not reached the bricks' disks")
    this.#source.stop()
    await this.#host.stop()
  }

  statedump(): string {
    return dumpText(this.#host.graph)
  }

  get graph(): Graph | undefined {
    return this.#host.graph
  }

  async #mount(): Promise<void> {
    const { env, bridge, mountpoint, source, readOnly, mountFlags } = this.#options
    const { workDirectory = WORK_DIRECTORY, mountData = [] } = this.#options
    const brick = brickOverlapping(mountpoint, this.#graph().volfile, workDirectory)
    if (brick !== undefined)
      throw new MountError(
        `${mountpoint} overlaps the brick ${brick}; choose a mount point that is neither above nor inside a brick`,
      )
    const ledger = this.#options.succession.recover ? Ledger.create() : undefined
    const device = await mountFuse({
      extra: mountData,
      source,
      mountpoint,
      log: env.log,
      ...(readOnly === undefined ? {} : { readOnly }),
      ...(mountFlags === undefined ? {} : { flags: mountFlags }),
    })
    this.#owned = true
    this.#bridge = new FuseBridge({ device, graph: this.#graph(), env, options: bridge, ledger })
    await Promise.race([this.#bridge.ready, this.#bridge.closed])
    await this.#listen({ bridge: this.#bridge, device, ledger }).catch((error: Error) => {
      if (ledger !== undefined) throw error
      env.log.warning("without a control socket, 'ashlar remount' will not work", {
        reason: error.message,
      })
    })
    await recordForUmount(env.log, source, device.mountpoint)
  }

  /** It must not touch the mount point: no process may be serving it. */
  async #takeOver(takeover: Takeover): Promise<void> {
    const { env, bridge: options } = this.#options
    const device = takeover.device()
    this.#bridge = new FuseBridge({ device, graph: this.#graph(), env, options, inherits: true })
    const served = { bridge: this.#bridge, device, ledger: undefined }
    await this.#listen(served)
    await takeover.complete(served, () => this.#graph())
    this.#owned = true
  }

  #listen(served: Served): Promise<void> {
    const { env, succession, takeover } = this.#options
    this.#control = new MountControl({
      env,
      succession,
      served,
      previous: takeover?.previous,
      graph: () => this.#graph(),
      connections: () => ({
        bricks: [...this.#graph().xlators()]
          .filter(({ xlator }) => xlator.isConnected?.())
          .map(({ name }) => name),
        servers: this.#source.servers ?? [],
      }),
    })
    return this.#control.listen()
  }

  #graph(): Graph {
    if (this.#host.graph === undefined) throw new MountError('the volume has no graph')
    return this.#host.graph
  }

  #event(event: GraphEvent, graph: Graph): void {
    if (event.kind === 'child-up') {
      this.#up.resolve()
      this.#nextUp.get(graph)?.()
    } else if (event.kind === 'auth-failed') {
      this.#up.reject(new MountError(`the volume rejected this client: ${event.reason}`))
    } else if (
      event.kind === 'child-down' &&
      this.#bridge === undefined &&
      graph === this.#host.graph
    ) {
      this.#options.env.log.warning('no brick of the volume can be reached')
    }
    this.#bridge?.graphEvent(event)
  }

  /** Switches to the next graph when it is up, or after `connectMs`. */
  async #switch(next: Graph): Promise<void> {
    await new Promise<void>(resolve => {
      this.#nextUp.set(next, resolve)
      const { connectMs = CONNECT_MS_DEFAULT } = this.#options
      this.#options.env.clock.after(connectMs, resolve)
    })
    this.#nextUp.delete(next)
    await this.#bridge?.switchGraph(next)
  }
}
