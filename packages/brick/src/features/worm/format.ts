/**
 * The xattrs of a file under retention. GlusterFS's are decimal text with a trailing NUL. The end of
 * retention is the file's atime. Facts: xlators/features/read-only/src/worm-helper.c.
 */

export {
  CREATOR_KEY,
  RETENTION_KEY as STATE_KEY,
  START_TIME_KEY,
  WORM_FILE_KEY,
  WORM_KEYS,
} from '@ashlar/formats'

export const StateFlag = { WORM: 1, RETAINED: 2, LEGAL_HOLD: 4, ENTERPRISE: 8 } as const

export interface RetentionState {
  readonly flags: number
  /** Seconds from the commit to the end of retention. */
  readonly period: number
  readonly autoCommit: number
}

/** Stands in for a malformed state, so that damage does not release a file. */
const HELD: RetentionState = {
  flags: StateFlag.WORM | StateFlag.RETAINED | StateFlag.LEGAL_HOLD | StateFlag.ENTERPRISE,
  period: 0,
  autoCommit: 0,
}

export function hasFlag(state: RetentionState | undefined, flag: number): boolean {
  return state !== undefined && (state.flags & flag) !== 0
}

export function parseState(value: Buffer): RetentionState {
  const match = /^(\d+)\/(-?\d+)\/(\d+)$/.exec(textOf(value))
  if (match === null) return HELD
  return { flags: Number(match[1]), period: Number(match[2]), autoCommit: Number(match[3]) }
}

export function printState({ flags, period, autoCommit }: RetentionState): string {
  return `${flags}/${period}/${autoCommit}`
}

/** 0 if the xattr is missing or malformed: the mtime alone then decides the commit. */
export function parseStartTime(value: Buffer | undefined): number {
  const text = value === undefined ? '' : textOf(value)
  return /^\d+$/.test(text) ? Number(text) : 0
}

function textOf(value: Buffer): string {
  return value.toString('latin1', 0, value.at(-1) === 0 ? value.length - 1 : value.length)
}
