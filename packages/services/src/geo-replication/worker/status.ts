/** What glusterd tells a worker, and what the worker reports. Times are in seconds since 1970. */

import type { TcpAddress } from '@ashlar/core'
import type { LinkSettings } from './link.ts'
import type { MirrorSettings } from './objects.ts'

/** The kind of a session's consumer in the bricks' journals. */
export const GEO_CONSUMER = 'geo-replication'

export interface WorkerSettings extends LinkSettings, MirrorSettings {
  readonly session: string
  /** The id of this server. */
  readonly worker: string
  /** The ids of the two volumes. */
  readonly primary: string
  readonly secondary: string
  /** The servers of the secondary, which are tried in turn. */
  readonly addresses: readonly TcpAddress[]
  /** Between two rounds. */
  readonly intervalMs: number
  /** The first comparison reads the data of all files, even if their attributes are equal. */
  readonly distrust: boolean
  readonly checkpoint: { readonly id: string; readonly time: number } | null
  /** The graph is that of this snapshot, which has no journal. It is copied by one comparison. */
  readonly snapshot: { readonly id: string; readonly time: number } | null
}

export interface WorkerFault {
  /** `bricks`: those of a set without quorum. `outdated`: they run an earlier release. */
  readonly kind: 'link' | 'busy' | 'secondary' | 'bricks' | 'outdated'
  readonly detail: string
}

export interface WorkerStatus {
  /** `history`: it is catching up with the journal after an interruption. */
  phase: 'initializing' | 'comparing' | 'history' | 'following'
  fault: WorkerFault | null
  /** The server of the secondary that it uses, or has tried last. */
  node: string | null
  /** The ids of the bricks whose journals it reads. */
  bricks: readonly string[]
  syncedAt: number | null
  /** The time of the oldest change that is not replicated. */
  behindSince: number | null
  pending: { readonly entries: number; readonly data: number; readonly meta: number }
  failureCount: number
  /** Some of them. */
  failures: readonly { readonly path: string; readonly reason: string }[]
  checkpoint: { readonly id: string; readonly completedAt: number } | null
  /** Since the worker started. */
  sentBytes: number
}

export const INITIAL_STATUS: Readonly<WorkerStatus> = {
  phase: 'initializing',
  fault: null,
  node: null,
  bricks: [],
  syncedAt: null,
  behindSince: null,
  pending: { entries: 0, data: 0, meta: 0 },
  failureCount: 0,
  failures: [],
  checkpoint: null,
  sentBytes: 0,
}
