/** Hooks: the calls by which the parts of a brick reach its translators outside the path of fops. */

import { assert, type Gfid } from '@ashlar/core'

/** The most urgent request that a client's locks block. `background`: of a heal or a rebalance. */
export type LockWaiter = 'none' | 'background' | 'client'

/**
 * What a brick of a pair offers its clients. `beside-partner`: a client may use the brick only
 * together with the other one. `waiting`: the brick admits no client.
 */
export type Service = 'independent' | 'beside-partner' | 'waiting'

export interface PairHooks {
  /** A brick without a partner is always `independent`. */
  readonly service: () => Service
  /** Call before each request. */
  readonly checkPause: () => void
  /** Call before the brick disconnects its partner, which then serves alone. */
  readonly standDown: () => void
  /** The brick is the destination of a move, and joins its set only after a restart. */
  readonly leavePair: () => void
  /** Call before the brick closes its port. */
  readonly beginStop: () => void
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

/** The hooks that a translator of each type must provide. */
interface Provided {
  'features/locks': {
    readonly drain: LockDrain
    /** The clients that hold or await locks of replicate or disperse. */
    holders(): ReadonlyMap<string, LockWaiter>
    hasPosixLocks(): boolean
    /** Returns false if no client holds an inodelk or entrylk that a move would lose. */
    recallInternalLocks(): boolean
  }
  'features/index': PairHooks
  'features/upcall': {
    /** Call when clients can change the brick's files elsewhere, unseen by this process. */
    endCaching(): void
  }
  'features/bitrot-stub': {
    /** Puts a file that fails its signature into quarantine. */
    verify(gfid: Gfid): Promise<void>
    /** True if detection is on, and the file may have a current signature. */
    isSigned(gfid: Gfid): boolean
  }
  'protocol/server': {
    /** True if each connected client that has the file open would follow its migration. */
    isFollowed(gfid: Gfid): boolean
    /** True if a connected client has a lower brick generation than another. */
    hasOldClients(): boolean
    /** True if the client is connected, and runs GlusterFS. */
    isOfGlusterFs(client: string): boolean
    /** Call when the `service` of features/index has changed. */
    serviceChanged(): void
  }
}

const no = (): boolean => false
const nothing = (): void => {}

/** The hooks of an index that cannot have a partner, as in a snapshot. */
export const UNPAIRED: PairHooks = {
  service: () => 'independent',
  checkPause: nothing,
  standDown: nothing,
  leavePair: nothing,
  beginStop: nothing,
}

/** A volfile may omit each translator. The brick then has no locks, watches, signatures or clients. */
const OMITTED: Provided = {
  'features/locks': {
    drain: {
      watch: nothing,
      changed: nothing,
      recallEarlier: no,
      park: nothing,
      recall: nothing,
      isBusy: no,
      resume: nothing,
      end: nothing,
    },
    holders: () => new Map(),
    hasPosixLocks: no,
    recallInternalLocks: no,
  },
  'features/index': UNPAIRED,
  'features/upcall': { endCaching: nothing },
  'features/bitrot-stub': { verify: () => Promise.resolve(), isSigned: no },
  'protocol/server': {
    isFollowed: no,
    hasOldClients: no,
    isOfGlusterFs: no,
    serviceChanged: nothing,
  },
}

export class Hooks {
  readonly #provided: Partial<Provided> = { ...OMITTED }

  /** `types` are those of the volfile's translators. */
  constructor(types: readonly string[]) {
    for (const type of types) delete this.#provided[type as keyof Provided]
  }

  provide<T extends keyof Provided>(type: T, hooks: Provided[T]): void {
    this.#provided[type] = hooks
  }

  /** Call after the graph has been built, because its translators are created from the bottom up. */
  of<T extends keyof Provided>(type: T): Provided[T] {
    const hooks: Provided[T] | undefined = this.#provided[type]
    assert(hooks !== undefined, 'a translator has not provided its hooks')
    return hooks
  }
}
