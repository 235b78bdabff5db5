/**
 * What the kernel knows of a mount, as one process leaves it to the next. A handover sends it as JSON,
 * so every later release must read this form.
 */

import type { Errno, Flock, Gfid, SavedConnections, SavedLosses } from '@ashlar/core'
import type { LeafOrder } from '../listing-offsets.ts'
import type { Session } from '../session.ts'

/**
 * A file's state after a graph switch: `open` on the current graph; `disconnected` until its brick
 * returns and it is reopened; or `lost`, after which everything but release fails.
 */
export type ReopenState = 'open' | 'disconnected' | 'lost'

/** The flags of `Node`. `ALIAS`: a directory's second node, below `/.gfid`. */
export const NodeMark = {
  ALIAS: 1,
  LOCKED: 2,
  SHARED: 4,
  LOST_WRITES: 8,
  SHARED_MEMORY: 16,
} as const

export interface SavedNode {
  readonly id: number
  readonly gfid: Gfid
  readonly lookups: number
  readonly mode: number
  readonly uid: number
  readonly gid: number
  readonly marks: number
}

export type SavedLock = Omit<Flock, 'start' | 'len'> & Readonly<Record<'start' | 'len', string>>

export interface SavedFile {
  readonly handle: number
  readonly nodeid: number
  readonly flags: number
  readonly opener: {
    readonly pid: number
    readonly uid: number
    readonly gid: number
    readonly groups: readonly number[]
  }
  readonly reopenState: ReopenState
  readonly damaged: boolean
  readonly writeError?: Errno | undefined
  readonly listedOn?: LeafOrder | undefined
  readonly directoryKey?: number
  readonly locks: readonly SavedLock[]
}

export interface SavedVirtualNodes {
  readonly paths: readonly string[]
  readonly contents: readonly (readonly [handle: number, text: string])[]
  readonly nextHandle: number
}

export interface SavedMount {
  readonly session: Session
  readonly nodes: readonly SavedNode[]
  /** Of the predecessor's graph. The successor may have a later one. */
  readonly leaves?: LeafOrder
  readonly nextNodeid: number
  readonly files: readonly SavedFile[]
  readonly nextHandle: number
  /** The write errors that no fsync has reported. */
  readonly losses?: SavedLosses
  /** A failed write may still arrive on these. */
  readonly abandoned?: SavedConnections
  /** The names that may have a long timeout, by the nodeid of their directory. */
  readonly names: readonly (readonly [number, readonly string[]])[]
  readonly removedDirectories: readonly number[]
  readonly virtual: SavedVirtualNodes
  /** Requests to run again, such as blocked locks: as the kernel sent them, in base64. */
  readonly requests: readonly string[]
}

/** By handle: the lock info in base64, which is empty if no brick has any, or an errno. */
export type LockClaims = readonly (readonly [handle: number, info: string | Errno])[]
