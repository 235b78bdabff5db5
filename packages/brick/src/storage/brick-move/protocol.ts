/**
 * The messages of a brick move: glusterd's requests to both bricks, and the mirror's commands, which the
 * source sends to the destination in `ipc` fops. Both are JSON.
 */

import { commandResult, JsonCall } from '@ashlar/formats'
import * as z from 'zod/mini'
import type { Omitted } from '../mirror/omissions.ts'

/** Below the destination's root. It exists while the directory holds nothing but a partial copy. */
export const INCOMING_MARKER = '.glusterfs/incoming.json'

export interface MoveRequest {
  /**
   * To the source: copy, pause, seal, forward (after the commit) and end. To the destination: receive.
   * `report` changes nothing.
   */
  readonly action: 'copy' | 'pause' | 'seal' | 'forward' | 'end' | 'receive' | 'report'
  /** Identifies the move, and authenticates the source to the destination. */
  readonly secret: string
  /** Epoch and generation of glusterd's definition. A delayed, older request must not undo a seal. */
  readonly position: readonly [number, number]
  /** For `seal`: accept a copy that lacks files. */
  readonly force?: boolean
  /** Options of a protocol/client that connects to the destination. */
  readonly destination: Readonly<Record<string, string>>
}

export interface MoveReport {
  /** `complete`: everything was copied once, and changes are being mirrored. */
  readonly state: 'idle' | 'connecting' | 'copying' | 'complete' | 'sealed' | 'failed'
  readonly files: number
  readonly bytes: number
  /** Null until the source has counted its files. */
  readonly filesTotal: number | null
  readonly bytesTotal: number | null
  /** Duration of the crawl so far. */
  readonly seconds: number
  /** Path from the brick's root. */
  readonly currentFile: string
  readonly error: string | null
  readonly omitted?: Omitted | undefined
}

const command = z.object({
  secret: z.string(),
  session: z.string(),
  name: z.string(),
  args: z.unknown(),
})

export const moveCall = new JsonCall(
  'MOVE',
  { key: 'brick-move.command', schema: command },
  { key: 'brick-move.result', schema: commandResult },
)
export const DATA_KEY = 'brick-move.data'
