/** The gfids that the snapshot daemon has given out, and the object that each stands for. */

import { createHash } from 'node:crypto'
import { type Gfid, type Iatt, NULL_GFID, snapshotGfid } from '@ashlar/core'
import { LRUCache } from 'lru-cache'

const NODES_MAX = 262_144

/** `.snaps` in a live directory. */
export interface EntryPoint {
  readonly directory: Gfid
  readonly tree?: undefined
}

/** An object of a snapshot, with its gfid there. */
export interface SnapshotObject {
  readonly tree: Tree
  readonly gfid: Gfid
}

export type Node = EntryPoint | SnapshotObject

function maskOf(text: string): Buffer {
  return createHash('sha256').update(text, 'latin1').digest()
}

const ENTRY_POINT_MASK = maskOf('entry point')

export function entryPointGfid(directory: Gfid): Gfid {
  return snapshotGfid(directory, ENTRY_POINT_MASK)
}

/** A snapshot as seen from the entry point of one live directory, `top`. */
export class Tree {
  readonly snapshot: string
  readonly top: Gfid
  readonly #fileMask: Buffer
  readonly #directoryMask: Buffer

  constructor(snapshot: string, top: Gfid) {
    this.snapshot = snapshot
    this.top = top
    this.#fileMask = maskOf(snapshot)
    this.#directoryMask = maskOf(snapshot + top)
  }

  gfid(own: Gfid, directory: boolean): Gfid {
    return snapshotGfid(own, this.#mask(directory))
  }

  /** Equals the inode number of `gfid`. */
  ino(own: bigint, directory: boolean): bigint {
    return own ^ this.#mask(directory).readBigUInt64BE(8)
  }

  #mask(directory: boolean): Buffer {
    return directory ? this.#directoryMask : this.#fileMask
  }
}

export class Nodes {
  /** Bounded by size, because `max` would allocate the whole capacity for each volume. */
  readonly #byGfid = new LRUCache<Gfid, Node>({ maxSize: NODES_MAX, sizeCalculation: () => 1 })

  find(gfid: Gfid): Node | undefined {
    return this.#byGfid.get(gfid)
  }

  /** Registers the entry point of a live directory, and returns its gfid. */
  enter(directory: Gfid): Gfid {
    const gfid = entryPointGfid(directory)
    this.#byGfid.set(gfid, { directory })
    return gfid
  }

  /** Registers an object, and returns its attributes as clients see them. */
  show(tree: Tree, stat: Iatt): Iatt {
    if (stat.gfid === NULL_GFID) return stat
    const shown = stat.clone()
    shown.gfid = tree.gfid(stat.gfid, stat.isDirectory)
    shown.ino = undefined
    if (this.find(shown.gfid) === undefined) this.#byGfid.set(shown.gfid, { tree, gfid: stat.gfid })
    return shown
  }
}
