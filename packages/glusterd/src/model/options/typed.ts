/**
 * Rewrites typed values in the grammar of volfiles, which GlusterFS and earlier releases must read.
 * A text that has that grammar stays as it is, and so does an invalid one, for the later checks.
 */

import {
  AmbiguousValueError,
  ManagementError,
  type OptionSetting,
  readCount,
  readDuration,
  readIfValid,
  readSize,
  ValueError,
} from '@ashlar/contract'
import { completeKey, rowsOf } from './lookup.ts'

/** gf_string2bytesize and gf_string2time (libglusterfs/src/common-utils.c). */
const VOLFILE_SIZE = /^\d+((\.\d+)?[KMGTP]B?|B)?$/i
const VOLFILE_TIME = /^\d+(s|sec|m|min|h|hr|d|days|w|wk)?$/
/** The keys of integers that count seconds. */
const IN_SECONDS = /(timeout|(?<!sample-)interval|-time|-secs?|contention-delay)$/
/** The rules that accept no unit. */
const SECONDS_ONLY: ReadonlySet<string | undefined> = new Set(['worm-period', 'server-options'])

export function storedSetting({ key, value }: OptionSetting): OptionSetting {
  const rows = rowsOf(completeKey(key) ?? key)
  const row = rows.find(({ kind }) => kind !== undefined)
  const store = (): string => {
    if (row?.rule === 'stripe-block-size')
      return value.replace(/(?<=^|[,:])[^,:]+(?=,|$)/g, storedSize)
    if (row?.rule === 'worm-period' && /\d\s*m$/i.test(value))
      throw new AmbiguousValueError(
        `'${value}' is ambiguous: write min for minutes, or days for months`,
      )
    switch (row?.kind) {
      case 'size':
        return storedSize(value)
      case 'percent-or-size':
        return /^[\d.]+$/.test(value) ? value : storedSize(value)
      case 'time':
        return VOLFILE_TIME.test(value) && !SECONDS_ONLY.has(row.rule)
          ? value
          : storedSeconds(value)
      case 'int':
        return IN_SECONDS.test(row.key) ? storedSeconds(value) : storedCount(value)
      default:
        return value
    }
  }
  return { key, value: readOption(key, store) }
}

/** Turns a ValueError into OPTION_INVALID. */
export function readOption<T>(key: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (!(error instanceof ValueError)) throw error
    throw new ManagementError('OPTION_INVALID', `Invalid ${key}: ${error.message}`)
  }
}

export function storedSize(text: string): string {
  const bytes = VOLFILE_SIZE.test(text) ? undefined : readIfValid(readSize, text)
  if (bytes === undefined) return text
  const power = [5, 4, 3, 2, 1].find(each => bytes > 0 && bytes % 1024 ** each === 0)
  return power === undefined ? `${bytes}B` : `${bytes / 1024 ** power}${'KMGTP'[power - 1]}B`
}

export function storedSeconds(text: string): string {
  return storedNumber(readDuration, text)
}

export function storedCount(text: string): string {
  return storedNumber(readCount, text)
}

/** Plain digits stay, because a leading zero means octal. */
function storedNumber(read: (text: string) => number, text: string): string {
  return /^\d+$/.test(text) ? text : String(readIfValid(read, text) ?? text)
}
