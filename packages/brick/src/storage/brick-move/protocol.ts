/**
 * The messages of a brick move: glusterd's requests to both bricks, and the mirror's commands, which the
 * source sends to the destination in `ipc` fops. Both are JSON.
 */

import type { CommandName, Commands } from '../mirror/commands.ts'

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
}

/** The `ipc` op: "MOVE" in ASCII. GlusterFS uses 0 to 2. */
export const IPC_BRICK_MOVE = 0x4d4f5645
export const COMMAND_KEY = 'brick-move.command'
export const DATA_KEY = 'brick-move.data'
export const RESULT_KEY = 'brick-move.result'

export interface Command<N extends CommandName = CommandName> {
  readonly secret: string
  readonly session: string
  readonly name: N
  readonly args: Commands[N][0]
}

/** `transient`: the source starts a new session instead of failing the move. */
export type CommandResult =
  | { readonly value: unknown }
  | { readonly error: string; readonly transient: boolean }
