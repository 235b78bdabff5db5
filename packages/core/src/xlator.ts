/**
 * The translator interface, and the services that the graph gives a translator.
 *
 * A translator implements only the fops that it needs; the others bypass it. It calls its children
 * through `Subvolume`s and notifies its parents with `notify`. Time, randomness and the log come
 * from `env`.
 */

import type { BatchLink } from './fops/batches.ts'
import type { BrickLink } from './client/brick-link.ts'
import type { BrickWaits } from './client/brick-waits.ts'
import type { Capabilities } from './extensions/capabilities.ts'
import type { ContextKey } from './fops/context.ts'
import type { Dict } from './base/dict.ts'
import type { Env } from './env/env.ts'
import type { Errno } from './base/errno.ts'
import type { Fd } from './fops/fd.ts'
import type { Ctx, Flock, Fops, PlainFop } from './fops/fops.ts'
import type { Gfid } from './base/gfid.ts'
import type { Graph } from './graph.ts'
import type { Iatt } from './base/iatt.ts'
import type { Inode, InodeTable } from './fops/inode.ts'
import type { LockLink } from './fops/lock-guard.ts'
import type { CacheLink, LostWrites } from './client/lost-writes.ts'
import type { OptionSchema, OptionValues } from './options.ts'
import type { Volfile } from './volfile.ts'

/** The upcall for a change by another client (rpc/xdr/src/glusterfs3-xdr.x). */
export interface CacheInvalidation {
  readonly gfid: Gfid
  /** UpcallFlag bits. */
  readonly flags: number
  readonly expireTime: number
  readonly stat: Iatt
  readonly parentStat: Iatt
  readonly oldParentStat: Iatt
  readonly xdata?: Dict | undefined
  /** Set for a change watch (change-watch.ts). `name` is the directory's changed entry, or empty. */
  readonly watched?: { readonly name: string } | undefined
}

/** libglusterfs/src/glusterfs/upcall-utils.h `UP_*`. */
export const UpcallFlag = {
  NLINK: 0x1,
  MODE: 0x2,
  OWN: 0x4,
  SIZE: 0x8,
  TIMES: 0x10,
  ATIME: 0x20,
  PERM: 0x40,
  RENAME: 0x80,
  FORGET: 0x100,
  PARENT_TIMES: 0x200,
  XATTR: 0x400,
  XATTR_RM: 0x800,
  EXPLICIT_LOOKUP: 0x1000,
  INVAL_ATTR: 0x2000,
} as const

interface ForClient {
  /** On a brick: the connection (`Ctx.client`) to notify. */
  readonly client?: string | undefined
}

/** Events that propagate from a translator to its parents. */
export type GraphEvent =
  /** `behind`, from protocol/client: the brick may have lost acknowledged changes. */
  | { readonly kind: 'child-up'; readonly behind?: boolean }
  | { readonly kind: 'child-down' }
  /** A part below went down, but the layer still serves. */
  | { readonly kind: 'some-descendent-down' }
  /** The brick rejected this client; a pending mount fails. */
  | { readonly kind: 'auth-failed'; readonly reason: string }
  | ({ readonly kind: 'cache-invalidation'; readonly change: CacheInvalidation } & ForClient)
  /** Another client is waiting for a lock that this client holds on the inode. */
  | ({
      readonly kind: 'inodelk-contention'
      readonly gfid: Gfid
      readonly domain: string
      /** The conflicting lock. */
      readonly flock?: Flock | undefined
    } & ForClient)
  | ({
      readonly kind: 'entrylk-contention'
      readonly gfid: Gfid
      readonly domain: string
      readonly name: string
      /** EntrylkType of the conflicting lock. */
      readonly type?: number | undefined
    } & ForClient)
  /** Another client is about to create an entry in this directory; see names-lease.ts. */
  | ({
      readonly kind: 'names-recall'
      readonly gfid: Gfid
      /** The lease id. */
      readonly lease: string
    } & ForClient)
  /** Change notifications may have been missed, or `GraphInfo.watchedLeaves` or `absentLeaves` has changed. */
  | ({ readonly kind: 'watches-lost' } & ForClient)
  /** To upcall, from a translator below it: the brick applies one of the `BrickRules`. */
  | { readonly kind: 'brick-rule'; readonly rule: number }
  /** From index to protocol/server: whether the brick may have lost acknowledged changes. */
  | { readonly kind: 'standing'; readonly behind: boolean }
  /** From worm to upcall: the brick has changed a file's attributes without a client's request. */
  | { readonly kind: 'attributes-changed'; readonly gfid: Gfid }
  /** From storage/posix to its process: the disk has failed two health checks in a row. */
  | { readonly kind: 'disk-failed'; readonly error: string }
  /** From protocol/server to its process: the access rules have not admitted a client. */
  | ({ readonly kind: 'client-refused' } & RefusedClient)
  /** Another client has changed the file; the kernel must drop its cached data. */
  | { readonly kind: 'inode-invalidate'; readonly inode: Inode }

export interface RefusedClient {
  readonly host: string
  readonly lacks: 'listed address' | 'privileged port'
}

/**
 * A child as its parent sees it: each fop is bound to the nearest translator that implements it.
 */
export interface Subvolume extends Fops {
  readonly name: string
  readonly type: string
  /** Position among the parent's children. */
  readonly index: number
  /** Names of the leaves below (itself, when it has no subvolumes), depth first. */
  readonly leaves: readonly string[]
  /** The subvolume's current capabilities. They can change whenever a brick connects. */
  capabilities(): Capabilities
  /** Set if the child is a protocol/client. */
  readonly brickLink?: BrickLink | undefined
  readonly fdLink?: FdLink | undefined
  readonly batches?: BatchLink | undefined
  /** These two are also set if translators with one child are in between. */
  readonly lockLink?: LockLink | undefined
  readonly cacheLink?: CacheLink | undefined
}

/** A translator instance. Every member is optional; an absent fop passes through. */
export interface Xlator extends Partial<Fops> {
  /** The graph is built: connect, crawl, start timers. Called from the leaves up. */
  start?(): void | Promise<void>
  /** Releases resources when the graph stops. Called from the top down; must not hang. */
  stop?(): void | Promise<void>
  /** Handles a child's event. If absent, the event is passed to the parents. */
  notify?(event: GraphEvent, from: Subvolume): void
  /** Absent: those of the only child, or none with several children. */
  capabilities?(): Capabilities
  /** `self.options` has new values. */
  reconfigure?(): void
  /** The inode leaves the table. */
  forget?(inode: Inode): void
  /** The last reference to the fd is gone. */
  release?(fd: Fd): void
  /** Of distribute: a lookup with `Ctx.entryOnly`, which bypasses the caches above. */
  readonly lookUpEntry?: Fops['lookup']
  /** Of protocol/client: its brick serves fops. */
  isConnected?(): boolean
  /** Of a replica or disperse set: enough of its bricks are connected to serve files. */
  hasQuorum?(): boolean
  /** Of a replica set: the bricks that are down could have accepted writes alone. */
  mayServeStaleData?(): boolean
  /** Any object may have changed: serve nothing that was cached or requested before this call. */
  expireCaches?(): void
  /** A brick's client (`Ctx.client`) has disconnected: drop its locks and registrations. */
  clientGone?(client: string): void
  /** A brick's client loses the locks of replicate and disperse. It keeps its fds and other locks. */
  clientFenced?(client: string): void
  readonly brickLink?: BrickLink
  readonly lockLink?: LockLink
  readonly cacheLink?: CacheLink
  readonly fdLink?: FdLink
  readonly batches?: BatchLink
  /** Handlers for the process and glusterd, by name. host/src/controls.ts has their types. */
  readonly control?: object
  /** State for a statedump. */
  dump?(): Readonly<Record<string, unknown>>
}

/** The argument of a translator's `create`. */
export interface XlatorSelf<S extends OptionSchema = OptionSchema> {
  readonly name: string
  readonly type: string
  readonly env: Env
  /** Typed option values; the object stays the same, its members change before `reconfigure`. */
  readonly options: OptionValues<S>
  /** The options of the volfile as written, with those the schema does not name. */
  readonly texts: ReadonlyMap<string, string>
  readonly children: readonly Subvolume[]
  /** The first child, for translators that have only one. */
  readonly child: Subvolume
  /** A set is above this translator, and each translator in between has one child. */
  readonly isInSet: boolean
  readonly inodes: InodeTable
  readonly graph: GraphInfo
  /** A context slot of this translator on inodes and fds. */
  contextKey<T>(): ContextKey<T>
  /** Sends an event to the parents. */
  notify(event: GraphEvent): void
  /** Creates an fd whose release is reported to every translator of the graph. */
  openFd(inode: Inode, options: { flags: number; pid: number }): Fd
  /** Creates an anonymous fd: it is open on no brick, and each request goes by gfid. */
  anonymousFd(inode: Inode, flags: number): Fd
  /** Notifies every translator of the graph that a client has disconnected. */
  clientGone(client: string): void
  clientFenced(client: string): void
}

/** What a translator may know of the graph around it. */
export interface GraphInfo {
  /** Number of this graph in its process, from 0. */
  readonly id: number
  /** Names of the graph's leaves (`protocol/client`s), depth first: their positions encode d_off. */
  readonly leaves: readonly string[]
  /** The number of leaves that are bricks: all but the connection to a snapshot daemon. */
  readonly brickCount: number
  /** The leaves whose bricks currently send change notifications, with their `BrickRules`. */
  readonly watchedLeaves: Map<string, number>
  /** The leaves that are down while the rest of their set has a quorum, which every change must reach. */
  readonly absentLeaves: Set<string>
  /** The leaves whose bricks know of subvolumes that this graph lacks. */
  readonly outgrownLeaves: Set<string>
  /** The volume's version at the last add-brick that this graph knows of. Its leaves set it. */
  growth: number
  readonly lostWrites: LostWrites
  readonly brickWaits: BrickWaits
  /** The volume's UUID, from the volfile's `debug/io-stats`; undefined when it names none. */
  readonly volumeId: string | undefined
  /** Facts of the process that translators report: its uuid, name, host, volfile id, subdirectory mount. */
  readonly process: ProcessInfo
  /** A translator of the process, for use outside the volfile. Throws if it has none of this type. */
  definition(type: string): XlatorDefinition
  /** Creates the mounted subdirectory on bricks that lack it. Returns false if that is not possible. */
  healSubdirectory(): Promise<boolean>
  /**
   * Builds a second graph, from the leaves up to the translator `top`. To the bricks it is a separate
   * client, with its own fds and locks. The caller starts and stops it.
   */
  separateClient(top: string, role: Pick<ProcessInfo, 'name' | 'clientPid'>): Graph
}

export interface ProcessInfo {
  /** Identity of this process, new at each start. */
  readonly uuid: string
  /** `fuse`, `gfapi`, `brick`, `glustershd` … */
  readonly name: string
  readonly hostname: string
  readonly pid: number
  readonly volfileId: string
  /** Directory of the volume to present as its root, from `subdir-mount`. */
  readonly subdirectory?: string | undefined
  /** Subscribe to the bricks' change notifications. */
  readonly watchesChanges?: boolean | undefined
  /** True if a signal is ending the caller with this pid, which waits for a fop. */
  readonly isKilled?: ((pid: number) => boolean) | undefined
  /** UUID of this server's glusterd, on bricks. */
  readonly glusterdUuid?: string | undefined
  /** The pid in this process's own fops: -6 for the self-heal daemon, -7 for `heal info`. */
  readonly clientPid?: number | undefined
  /**
   * Fetches the current volfile, which may be newer than the running graph's. Resolves to undefined
   * if no server replies.
   */
  readonly newestVolfile?: (() => Promise<string | undefined>) | undefined
  /** The host from which the process currently fetches its volfile. */
  readonly volfileServer?: (() => string | undefined) | undefined
  /** Called, repeatedly, while a brick finds this process's volfile older than its own. */
  readonly volfileOutdated?: () => void
  /** Starts a further client graph in this process, and resolves when it is up. */
  readonly openClient?: ((volfileId: string) => Promise<OpenedClient>) | undefined
}

export interface OpenedClient {
  readonly graph: Pick<XlatorSelf, 'inodes' | 'openFd' | 'anonymousFd'> & { readonly top: Fops }
  close(): Promise<void>
}

export interface XlatorDefinition<S extends OptionSchema = OptionSchema, T = void> {
  /** `cluster/distribute`. */
  readonly type: string
  readonly options: S
  /** Fops that fail with EOPNOTSUPP instead of passing through. */
  readonly declines?: readonly PlainFop[]
  /**
   * With several children, omitted fops may go to the first one. Without this flag such a translator
   * must implement or decline every fop: an omitted one would act on one replica or fragment.
   */
  readonly defaultsToFirstChild?: boolean
  /**
   * The translator keeps the POSIX locks and the unsynced writes of its children's bricks, as
   * replicate and disperse do. Any other brick is a set of one.
   */
  readonly isSet?: boolean
  /** A graph creates one instance of this class, for all of its translators that name it. */
  readonly services?: new (
    env: Env,
    volfile: Volfile,
  ) => T
  /** Throws if the configuration is invalid. */
  readonly create: (self: XlatorSelf<S>, services: T) => Xlator
}

export function defineXlator<const S extends OptionSchema, T = void>(
  definition: XlatorDefinition<S, T>,
): XlatorDefinition<S, T> {
  return definition
}

/** A definition whatever its options are, for registries. */
// biome-ignore lint/suspicious/noExplicitAny: the schema's type is the definition's own business
export type AnyXlatorDefinition = XlatorDefinition<any, any> // oxlint-disable-line typescript/no-explicit-any

/** The descriptors that a protocol/client has on its brick. */
export interface FdLink {
  /** True if the file is not open there, and the brick has the capability `inodeStates`. */
  lacks(fd: Fd): boolean
  /** Opens it by its gfid. Returns 0 or an errno. */
  open(opener: Ctx, fd: Fd): Promise<Errno>
  /** After a reconnect, the link opens all of the set's `files` before it lets the brick free what it has kept. */
  track(files: ReadonlyMap<Fd, Ctx>): void
}
