/**
 * The calls on the control sockets of a mount: lines of JSON. A process of one release hands its mount to
 * any later one, and a holder is never upgraded, so calls and fields may only be added.
 */

import type { Address, Errno } from '@ashlar/core'
import type { LockClaims, SavedMount } from '@ashlar/fuse'

/** Node, and the path of `glusterfs`. */
export type Program = readonly [node: string, script: string]

export interface MountStatus {
  /** The same for all processes of a mount. The kernel reuses device numbers. */
  readonly id: string
  readonly device: string
  readonly mountpoint: string
  readonly pid: number
  readonly version: string
  readonly build: string
  readonly program: Program
  /** The names of the protocol/clients that are connected. */
  readonly bricks: readonly string[]
  /** The volfile servers that it knows. Those of the command line may be gone. */
  readonly servers: readonly Address[]
  /** The option `recover`; `unheld` if the holder has died. */
  readonly recovery: 'off' | 'on' | 'unheld'
  /** Only a glusterd of 0.5.0 reads this member, and probes no share's mount without it. */
  readonly locatesRoot?: true
  /** The worker serves the call `sync`, which one of 0.5.0 does not. */
  readonly syncs?: true
  /** Set by a holder, which reports the last status of the dead worker. */
  readonly crashed?: true
}

export interface Remounted {
  readonly pid: number
  readonly pauseMs: number
  /** The paths of open files that have lost their locks. */
  readonly lost: readonly string[]
}

type Nothing = Record<never, never>

/** Arguments and result of each call. A holder serves only `status` and the descriptors. */
export interface Calls {
  status: [Nothing, MountStatus]
  /** Reads from a brick where the mounted directory is in the volume now. */
  root: [Nothing, { readonly path: string } | { readonly errno: Errno }]
  /** Makes the mount's changes durable. False if some writes may be lost. */
  sync: [Nothing, boolean]
  /** Replies when the worker is about to exit. */
  watch: [Nothing, 'replaced' | 'unmounted']
  /** Starts a successor, and replies when it serves. */
  remount: [{ readonly program: Program }, Remounted]
  /** A shared holder's call to the launcher: starts a successor on `socket`, and replies when it serves. */
  launch: [{ readonly mountpoint: string; readonly socket: string }, true]

  // A successor makes these calls in this order, on one connection. Closing it cancels the handover.
  suspend: [Nothing, SavedMount]
  /** Fails if one of the handles that the successor could not reopen still works. */
  locks: [{ readonly unopened: readonly number[] }, LockClaims]
  commit: [{ readonly pid: number; readonly unlocked: readonly number[] }, true]
  abandon: [{ readonly reason: string }, true]
}

export type DescriptorName = 'device' | 'ledger'

export type Handlers = {
  readonly [N in keyof Calls]?: (args: Calls[N][0]) => Calls[N][1] | Promise<Calls[N][1]>
} & { readonly descriptor: (name: DescriptorName) => number }
