/** Departure: the predecessor's side of one handover. It ends with `cancel` or `commit`. */

import {
  AbandonedConnections,
  Errno,
  failure,
  forEachConcurrently,
  ROOT_CTX,
  syncBricks,
} from '@ashlar/core'
import { directoryKeyOf, type OpenFile, pendingError } from '../files.ts'
import {
  dependsOnLocks,
  flushWrites,
  placeholderFd,
  readLockInfo,
  settle,
} from '../graph-switch.ts'
import { leafOrder } from '../listing-offsets.ts'
import type { Session } from '../session.ts'
import { type BridgeState, bypassingCaches } from '../state.ts'
import type { VirtualNodes } from '../virtual-nodes.ts'
import { MountError } from '../../mount.ts'
import type { LockClaims, SavedFile, SavedMount } from './saved-mount.ts'

/** Files that are flushed or reopened at a time. */
export const FILES_AT_ONCE = 32

/** Leaves no write unsynced, because only this process could report its loss. */
async function flushFiles(state: BridgeState): Promise<void> {
  const { files, graph } = state
  await forEachConcurrently([...files], FILES_AT_ONCE, async file => {
    if (state.graph === graph && files.get(file.handle) === file)
      await flushWrites(state, graph, file)
  })
  if (state.graph === graph && graph.info.lostWrites.hasUnsynced) await syncBricks(graph)
}

/** Syncs the writes while the mount serves. It waits for each absent brick that a reopen would need. */
export async function prepareFiles(state: BridgeState): Promise<void> {
  const { files, graph } = state
  await flushFiles(state)
  if (graph.info.absentLeaves.size === 0) return
  await forEachConcurrently([...files], FILES_AT_ONCE, async file => {
    if (state.graph !== graph || files.get(file.handle) !== file) return
    const fd = file.fd.ref()
    await graph.top.fstat(ROOT_CTX, { fd, xdata: bypassingCaches() })
    fd.unref()
  })
}

export class Departure {
  readonly #state: BridgeState
  readonly #virtual: VirtualNodes
  /** Files whose locks the successor may have claimed. */
  readonly #released: OpenFile[] = []
  readonly #isServing = Promise.withResolvers<boolean>()
  #ended = false

  /** Stops reading requests. */
  constructor(state: BridgeState, virtual: VirtualNodes) {
    this.#state = state
    this.#virtual = virtual
    state.device.pause()
    state.handover = this.#isServing.promise
  }

  /** Call it when no request is running on the graph. */
  async save(): Promise<SavedMount> {
    const state = this.#state
    await flushFiles(state)
    const nodes = [...state.nodes]
    const directories = nodes.filter(({ inode }) => inode.isDirectory)
    return {
      session: state.session as Session,
      nodes: nodes.map(node => state.nodes.save(node)),
      nextNodeid: state.nodes.nextId,
      files: Array.from(state.files, saveFile),
      losses: state.graph.info.lostWrites.save(),
      abandoned: AbandonedConnections.save(state.graph.info.process),
      leaves: leafOrder(state.graph),
      nextHandle: state.files.nextHandle,
      names: directories.map(node => [
        node.id,
        [
          ...(node.cache.names ?? []),
          ...[...(node.cache.revokedNames ?? [])].flat(),
          ...state.invalidations.expiringNames(node),
        ],
      ]),
      removedDirectories: directories
        .filter(node => state.removedDirectories.has(node))
        .map(({ id }) => id),
      virtual: this.#virtual.save(),
      requests: Array.from(state.waiting.values(), ({ message }) => message.toString('base64')),
    }
  }

  /** The paths of those files that work here. Losing the others harms no one. */
  async usable(handles: ReadonlySet<number>): Promise<string[]> {
    const paths: string[] = []
    await this.#forEachOpen(async ({ handle, fd }) => {
      if (!handles.has(handle)) return
      const reply = await this.#state.graph.top.fstat(ROOT_CTX, {
        fd: fd.ref(),
        xdata: bypassingCaches(),
      })
      fd.unref()
      if (reply.ok && !(reply.stat.isDirectory && reply.stat.nlink === 0))
        paths.push(fd.inode.path())
    })
    return paths
  }

  pathsOf(handles: readonly number[]): string[] {
    return handles.flatMap(handle => this.#state.files.get(handle)?.fd.inode.path() ?? [])
  }

  async releaseLocks(): Promise<LockClaims> {
    const claims: [number, string | Errno][] = []
    await this.#forEachOpen(async file => {
      if (!dependsOnLocks(file)) return
      this.#released.push(file)
      const fd = file.fd.ref()
      const info = (await readLockInfo(this.#state.graph, file)) ?? Buffer.alloc(0)
      fd.unref()
      claims.push([file.handle, 'ok' in info ? info.errno : info.toString('base64')])
    })
    return claims
  }

  /**
   * Serves on. Locks that the successor could claim may have ended with it, and a rival may have had them
   * since, so their files are lost. Returns the paths of those.
   */
  cancel(): string[] {
    if (this.#ended) return []
    this.#ended = true
    const state = this.#state
    const lost = this.#released.filter(file => state.files.has(file))
    for (const file of lost) {
      const { fd } = file
      file.fd = placeholderFd(state.graph, fd)
      settle(state, file, failure(Errno.ENOLCK))
      fd.unref()
    }
    state.handover = undefined
    this.#isServing.resolve(true)
    state.device.resume()
    return lost.map(({ node }) => node.inode.path())
  }

  /** From now on the mount is the successor's. Throws MountError after `cancel`. */
  commit(): void {
    if (this.#ended) throw new MountError('the handover was cancelled')
    this.#ended = true
    const { nodes, files, waiting } = this.#state
    nodes.ledger = files.ledger = undefined
    this.#isServing.resolve(false)
    for (const each of waiting.values()) {
      each.reason = 'interrupted'
      each.controller.abort()
    }
  }

  #forEachOpen(work: (file: OpenFile) => Promise<void>): Promise<void> {
    const { files } = this.#state
    return forEachConcurrently([...files], FILES_AT_ONCE, async file => {
      if (!this.#ended && files.get(file.handle) === file) await work(file)
    })
  }
}

function saveFile(file: OpenFile): SavedFile {
  const { handle, reopenState, damaged } = file
  const { pid, uid, gid, groups } = file.opener
  const locks = reopenState === 'lost' ? [] : file.locks.locks()
  return {
    handle,
    nodeid: file.node.id,
    flags: file.fd.flags,
    opener: { pid, uid, gid, groups },
    reopenState,
    damaged,
    writeError: pendingError(file),
    listedOn: file.stream?.isPartial === true ? [] : file.listedOn,
    directoryKey: directoryKeyOf(file),
    locks: locks.map(lock => ({ ...lock, start: String(lock.start), len: String(lock.len) })),
  }
}
