/** Sizes on the command line. As in GlusterFS, the units are powers of 1024 however they are spelled. */

import { readSize } from '@ashlar/contract'
import { UsageError } from './command.ts'

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB']

/** `512MB`, `1.5T`, `10GiB`, or bytes. */
export function parseSize(word: string): number {
  const bytes = readSize(word)
  if (bytes > 0) return bytes
  throw new UsageError(`${word} is not a size between 1 byte and 8 PiB, such as 100GB`)
}

export function sizeText(bytes: number | null | undefined): string {
  if (bytes === null || bytes === undefined) return '-'
  const power = Math.min(UNITS.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10))
  return `${(bytes / 1024 ** power).toFixed(power === 0 ? 0 : 1)} ${UNITS[power]}`
}

/** `9.8GB`, in units of 1024. */
export function humanSize(bytes: number): string {
  const units = ['Bytes', 'KB', 'MB', 'GB', 'TB', 'PB']
  let value = bytes
  let unit = 0
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024
    unit += 1
  }
  return unit === 0 ? `${bytes}Bytes` : `${value.toFixed(1)}${units[unit]}`
}
