/**
 * BrickServices: owns what the translators of one brick share. The graph creates it, and passes it to
 * their `create`, from the bottom up.
 */

import { assert, type Env, type Gfid, type Inode, type XlatorSelf } from '@ashlar/core'
import { ClientRecords } from './clients/client-records.ts'
import { Gate } from './storage/gate.ts'
import { Journal } from './storage/journal/journal.ts'
import { LockedNames } from './storage/locked-names.ts'
import type { Brick } from './storage/posix/brick.ts'
import { ClientFiles } from './storage/posix/client-files.ts'
import type { DiskControl } from './storage/posix/disk/control.ts'
import { Throttle } from './throttle.ts'

export type { Gate, LockedNames }

export interface LocalStorage {
  /** The tree. Its `syncs` makes every syncfs call, so that none hides an error from another. */
  readonly brick: Brick
  readonly journal: Journal
  readonly gate: Gate
  readonly hooks: Hooks
  readonly clients: ClientRecords
}

/** The most urgent request that a client's locks block. `background`: of a heal or a rebalance. */
export type LockWaiter = 'none' | 'background' | 'client'

/** By these, the parts of a brick reach each other outside the path of fops. */
export interface Hooks {
  /** Set by features/locks. */
  locks?: LockDrain
  /** Set by features/locks: the clients that hold or await locks of replicate or disperse. */
  lockHolders?: () => ReadonlyMap<string, LockWaiter>
  /** Set by features/locks. */
  hasPosixLocks?: () => boolean
  /** Set by features/locks. Returns false if no client holds an inodelk or entrylk that a move would lose. */
  recallInternalLocks?: () => boolean
  /** Set by protocol/server: each connected client that has the file open would follow its migration. */
  isFollowed?: (gfid: Gfid) => boolean
  /** Set by protocol/server: a connected client has a lower brick generation than another. */
  hasOldClients?: () => boolean
  /** Set by features/upcall. Call when clients can change the brick's files elsewhere, unseen by this process. */
  endCaching?: () => void
  /** Set with the storage. */
  disk?: DiskControl
  /** Set by features/bitrot-stub: puts a file that fails its signature into quarantine. */
  verify?: (gfid: Gfid) => Promise<void>
  /** Set by features/bitrot-stub: detection is on, and the file may have a current signature. */
  isSigned?: (gfid: Gfid) => boolean
  /** Called by features/index when an entry of a heal index is added or removed. */
  indexChanged?: ((kind: string, folder: string, name: string) => void) | undefined
}

/** Parks new disperse locks, and finds the granted ones that have changes under them. */
export interface LockDrain {
  /** Starts to tell unused locks from used ones. A lock that was requested earlier counts as used. */
  watch(): void
  /** Call when a change of the inode, or of an entry in it, begins. */
  changed(gfid: Gfid): void
  /** Recalls the locks that were requested before `watch`, and have had no change since. False if there are none. */
  recallEarlier(): boolean
  park(): void
  /** Sends contention upcalls to the holders. */
  recall(): void
  /** True if a client may be in the middle of a transaction. */
  isBusy(): boolean
  /** Passes the parked requests on. */
  resume(): void
  /** Also ends `watch`. */
  end(): void
}

export class BrickServices {
  readonly throttle: Throttle
  readonly hooks: Hooks = {}
  readonly clients: ClientRecords
  #storage: LocalStorage | undefined

  constructor(env: Env) {
    this.throttle = new Throttle(env.clock)
    this.clients = new ClientRecords(env.clock, env)
  }

  /** Undefined for a snapshot, which never changes, and in a graph without storage/posix. */
  get storage(): LocalStorage | undefined {
    return this.#storage
  }

  /** For features/locks. Undefined without storage. */
  lockedNames(
    self: Omit<XlatorSelf, 'options'>,
    lockedFiles: () => readonly Inode[],
  ): LockedNames | undefined {
    return this.#storage && new LockedNames(self, this.#storage.brick, lockedFiles)
  }

  /** If a volfile has several storage/posix, each translator gets the last one before it. */
  open(brick: Brick): LocalStorage {
    assert(!brick.readOnly, 'a snapshot has no journal')
    const journal = new Journal(brick.self.env, brick.root, brick.custody)
    this.hooks.disk = brick.disk
    this.clients.open(new ClientFiles(brick))
    brick.nameless.clients = this.clients
    this.#storage = {
      brick,
      journal,
      gate: new Gate(brick, journal),
      hooks: this.hooks,
      clients: this.clients,
    }
    return this.#storage
  }
}
