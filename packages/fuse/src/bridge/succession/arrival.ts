/** Arrival: the successor's side of a handover, or of a recovery. It rebuilds the bridge's tables. */

import { isDeepStrictEqual } from 'node:util'
import {
  AbandonedConnections,
  Dict,
  Errno,
  failure,
  type Failure,
  forEachConcurrently,
  InodeTable,
  LOCK_CARRIED,
  LockType,
  ROOT_CTX,
  S_IFMT,
} from '@ashlar/core'
import { MountError } from '../../mount.ts'
import type { OpenFile } from '../files.ts'
import {
  moveLocks,
  requestLocks,
  placeholderFd,
  reopen,
  reopenDisconnected,
  settle,
} from '../graph-switch.ts'
import { leafOrder } from '../listing-offsets.ts'
import type { BridgeState } from '../state.ts'
import { FILES_AT_ONCE } from './departure.ts'
import type { Ledger } from './ledger.ts'
import type { LockClaims, SavedFile, SavedMount } from './saved-mount.ts'

/** A serialized dict without keys. */
const EMPTY_CLAIM = Buffer.alloc(4)

export class Arrival {
  readonly saved: SavedMount
  readonly #state: BridgeState
  readonly #isServing = Promise.withResolvers<boolean>()

  constructor(state: BridgeState, saved: SavedMount) {
    this.saved = saved
    this.#state = state
    state.handover = this.#isServing.promise
    state.switched = true
    // As after a graph switch, each node has an inode of another table until it is used.
    const previous = new InodeTable({ name: 'previous', lruLimit: 0 })
    const removed = new Set(saved.removedDirectories)
    for (const each of saved.nodes) {
      const inode = previous.create()
      inode.gfid = each.gfid
      inode.type = each.mode & S_IFMT
      const node = state.nodes.restore(each, inode)
      node.directIo = state.options.directIoMode === 'on'
      if (removed.has(node.id)) state.markRemoved(node, undefined)
    }
    for (const file of saved.files) this.#restoreFile(file)
    AbandonedConnections.restore(state.graph.info.process, saved.abandoned ?? [])
    if (saved.losses !== undefined) state.graph.info.lostWrites.restore(saved.losses)
    state.graph.info.lostWrites.unsyncedEntries.forgetUntil(state.env.clock.monotonic())
    if (saved.leaves !== undefined && !isDeepStrictEqual(saved.leaves, leafOrder(state.graph)))
      for (const file of state.files)
        if (file.node.inode.isDirectory) file.listedOn ??= saved.leaves
    state.nodes.nextId = saved.nextNodeid
    state.files.nextHandle = saved.nextHandle
  }

  /** Returns the handles that could not be reopened. */
  async reopenFiles(): Promise<number[]> {
    const state = this.#state
    const failed: number[] = []
    const files = [...state.files].filter(({ reopenState }) => reopenState === 'open')
    await forEachConcurrently(files, FILES_AT_ONCE, async file => {
      const fd = await reopen(state, file)
      if ('ok' in fd) {
        settle(state, file, fd)
        failed.push(file.handle)
      } else file.fd = fd
    })
    return failed
  }

  /** Resolves when the connected bricks keep those files without the predecessor's descriptors. */
  keepUnopened(): Promise<void> {
    return this.#state.unopened.keep()
  }

  /** Throws MountError if the bricks would refuse to move an exclusive lock, as for read-only credentials. */
  async checkLocks(): Promise<void> {
    const state = this.#state
    const files = [...state.files].filter(
      ({ reopenState, locks }) =>
        reopenState === 'open' && locks.locks().some(({ type }) => type === LockType.WRLCK),
    )
    await forEachConcurrently(files, FILES_AT_ONCE, async ({ fd }) => {
      const reply = await moveLocks(state, fd, EMPTY_CLAIM)
      if (!reply.ok)
        throw new MountError('the bricks do not hand over an exclusive lock', reply.errno)
    })
  }

  /** Returns the handles that have lost their locks. */
  async claimLocks(claims: LockClaims): Promise<number[]> {
    const state = this.#state
    const failed: number[] = []
    const info = new Map(claims)
    // One owner's locks on a file can belong to several handles. All must move before one is requested again.
    const files = claims.flatMap(([handle]) => state.files.get(handle) ?? [])
    const step = (work: (file: OpenFile) => Promise<Failure | undefined>): Promise<void> =>
      forEachConcurrently(files, FILES_AT_ONCE, async file => {
        const problem = file.reopenState === 'open' ? await work(file) : undefined
        if (problem === undefined) return
        const { fd } = file
        file.fd = placeholderFd(state.graph, fd)
        fd.unref()
        settle(state, file, problem)
        if (file.reopenState === 'lost') failed.push(file.handle)
      })
    await step(async file => {
      const value = info.get(file.handle) ?? ''
      if (typeof value === 'number') return failure(value)
      if (value !== '') await moveLocks(state, file.fd, Buffer.from(value, 'base64'))
      return undefined
    })
    // A brick in its grace period would make the whole mount wait.
    const carried = new Dict().setInt(LOCK_CARRIED, 1)
    await step(file =>
      requestLocks(state, file, file.fd, info.get(file.handle) === '' ? undefined : carried),
    )
    // Their locks end with the predecessor, and a rival may hold them before the bricks are back.
    for (const file of files.filter(({ reopenState }) => reopenState === 'disconnected')) {
      settle(state, file, failure(Errno.ENOLCK))
      failed.push(file.handle)
    }
    return failed
  }

  /** The predecessor has stopped for good. */
  complete(ledger: Ledger | undefined): void {
    const state = this.#state
    const { nodes, files } = state
    nodes.ledger = files.ledger = ledger
    for (const node of nodes) nodes.record(node)
    for (const file of files) files.record(file)
    for (const { handle, nodeid } of this.saved.files)
      if (nodes.get(nodeid) === undefined) ledger?.dropFile(handle)
    state.cache.revokeInherited(new Map(this.saved.names))
    this.#evictSurplus()
    state.handover = undefined
    this.#isServing.resolve(true)
    void reopenDisconnected(state, state.graph)
  }

  /** No inode table has the inherited nodes, so `lru-limit` would not count them. */
  #evictSurplus(): void {
    const { nodes, graph, invalidations } = this.#state
    const { lruLimit } = graph.inodes
    const unused = [...nodes].filter(({ inode }) => inode.table !== graph.inodes)
    if (lruLimit > 0) for (const { inode } of unused.slice(0, -lruLimit)) invalidations.evict(inode)
  }

  #restoreFile({ handle, nodeid, flags, opener, locks, ...rest }: SavedFile): void {
    const { nodes, files, graph, callers } = this.#state
    const node = nodes.get(nodeid)
    // A crash has lost the reply to its open, or its release, and the kernel has forgotten the node since.
    if (node === undefined) return
    const writeError = rest.writeError === undefined ? undefined : failure(rest.writeError)
    const fd = placeholderFd(graph, { flags, pid: opener.pid, writeError, writesLost: false })
    // The ledger has no groups.
    const groups = opener.groups.length > 0 ? opener.groups : callers.groupsOf(opener)
    const file = files.add(node, fd, { ...ROOT_CTX, ...opener, groups }, handle)
    file.reopenState = rest.reopenState
    file.listedOn = rest.listedOn
    file.directoryKey = rest.directoryKey ?? 0
    file.damaged = rest.damaged
    for (const lock of locks)
      files.granted(file, { ...lock, start: BigInt(lock.start), len: BigInt(lock.len) })
  }
}
