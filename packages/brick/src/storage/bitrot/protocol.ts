/** glusterd's request to a brick's signer and scrubber, and the brick's report. */

export interface BitrotSettings {
  /** A file is signed when it has been closed and unchanged for this long. */
  readonly signingSeconds: number
  /** Files that are read at the same time. */
  readonly signerFiles: number
  readonly scrubFiles: number
  /** From the start of one scrub to the next. */
  readonly scrubSeconds: number
  readonly paused: boolean
  /** A self-heal daemon compares damaged files with the other bricks. */
  readonly compared: boolean
}

export interface BitrotRequest {
  readonly settings: BitrotSettings
  /** Starts a scrub now, unless one is running. */
  readonly scrub?: boolean | undefined
}

export interface ScrubCounts {
  readonly files: number
  readonly bytes: number
  /** Files without a valid signature. */
  readonly skipped: number
  readonly errors: number
  readonly repaired: number
  readonly seconds: number
}

export interface DamagedFile {
  readonly gfid: string
  readonly path: string | null
  /** Why it cannot be repaired; null until that has been tried. */
  readonly reason: string | null
}

export interface BitrotReport extends ScrubCounts {
  /** The counts are those of the running scrub, or else of the last one. */
  readonly scrubbing: boolean
  /** In seconds since 1970, and the duration; null before the first scrub has ended. */
  readonly last: { readonly ended: number; readonly seconds: number } | null
  readonly damagedCount: number
  /** The first 100. */
  readonly damaged: readonly DamagedFile[]
  /** The files that were repaired last, oldest first. `number` counts all repairs of the brick. */
  readonly repairs: readonly (Omit<DamagedFile, 'reason'> & { readonly number: number })[]
  /** Why the signer or the scrubber has last failed, until it succeeds again. */
  readonly failure: string | null
}
