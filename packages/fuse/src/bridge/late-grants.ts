/**
 * LateGrants: undoes the locks that the graph grants after their request was cancelled. Programs repeat
 * an interrupted request at once, and an undo that ran beside it would release the lock that it has won.
 */

import { type Flock, type Inode, overlappingLocks } from '@ashlar/core'

interface LateGrant {
  readonly flock: Flock
  readonly undo: () => Promise<void>
}

interface FileRequests {
  /** Sent to the graph, and not yet in the record of granted locks. */
  readonly running: Set<Flock>
  late: LateGrant[]
  undoing: Promise<void> | undefined
}

export interface RunningRequest {
  /** Wait for this, if it is set, before sending the request. */
  readonly turn: Promise<void> | undefined
  /** Call when the request has been recorded, refused or cancelled. */
  end(): void
}

export class LateGrants {
  /** By the inode of one graph: to the bricks, each graph is another client. */
  readonly #files = new WeakMap<Inode, FileRequests>()
  readonly #onBug: (bug: unknown) => void

  constructor(onBug: (bug: unknown) => void) {
    this.#onBug = onBug
  }

  begin(inode: Inode, flock: Flock): RunningRequest {
    const file = this.#of(inode)
    file.running.add(flock)
    return {
      turn: file.undoing,
      end: () => {
        file.running.delete(flock)
        this.#undoUnwanted(file)
      },
    }
  }

  /** `undo` runs when no request of the owner for this range is running. It must keep the recorded locks. */
  add(inode: Inode, grant: LateGrant): void {
    const file = this.#of(inode)
    file.late.push(grant)
    this.#undoUnwanted(file)
  }

  #of(inode: Inode): FileRequests {
    const file = this.#files.get(inode) ?? { running: new Set(), late: [], undoing: undefined }
    this.#files.set(inode, file)
    return file
  }

  #undoUnwanted(file: FileRequests): void {
    if (file.late.length === 0) return
    const running = [...file.running]
    const due = file.late.filter(({ flock }) => overlappingLocks(running, flock).length === 0)
    file.late = file.late.filter(grant => !due.includes(grant))
    for (const { undo } of due) {
      const undoing: Promise<void> = Promise.resolve(file.undoing)
        .then(undo)
        .catch(this.#onBug)
        .then(() => {
          if (file.undoing === undoing) file.undoing = undefined
        })
      file.undoing = undoing
    }
  }
}
