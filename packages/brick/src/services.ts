/**
 * BrickServices: owns what the translators of one brick share. The graph creates it, and passes it to
 * their `create`, from the bottom up.
 */

import { assert, type Env, type Inode, type Volfile, type XlatorSelf } from '@ashlar/core'
import { ClientRecords } from './clients/client-records.ts'
import { Hooks } from './hooks.ts'
import { Gate } from './storage/gate.ts'
import { Journal } from './storage/journal/journal.ts'
import { LockedNames } from './storage/locked-names.ts'
import type { Brick } from './storage/posix/brick.ts'
import { ClientFiles } from './storage/posix/client-files.ts'
import { SoloRecord } from './storage/solo-record.ts'
import { Throttle } from './throttle.ts'

export type { Gate, LockedNames, SoloRecord }

/** features/index calls it when an entry of a heal index is added or removed. */
export type IndexObserver = (kind: string, folder: string, name: string) => void

export interface LocalStorage {
  /** The tree. Its `syncs` makes every syncfs call, so that none hides an error from another. */
  readonly brick: Brick
  readonly journal: Journal
  readonly gate: Gate
  readonly soloRecord: SoloRecord
  readonly hooks: Hooks
  readonly indexObservers: Set<IndexObserver>
  readonly clients: ClientRecords
}

export class BrickServices {
  readonly throttle: Throttle
  readonly hooks: Hooks
  readonly indexObservers = new Set<IndexObserver>()
  readonly clients: ClientRecords
  #storage: LocalStorage | undefined

  constructor(env: Env, volfile: Volfile) {
    this.hooks = new Hooks(volfile.nodes.map(node => node.type))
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
    this.clients.open(new ClientFiles(brick))
    brick.nameless.clients = this.clients
    this.#storage = {
      brick,
      journal,
      gate: new Gate(brick, journal),
      soloRecord: new SoloRecord(brick),
      hooks: this.hooks,
      indexObservers: this.indexObservers,
      clients: this.clients,
    }
    return this.#storage
  }
}
