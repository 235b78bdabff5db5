/** Sizes on the command line. As in GlusterFS, the units are powers of 1024 however they are spelled. */

import { readingWarning, readSize } from '@ashlar/contract'
import { type CommandInput, UsageError } from './command.ts'

export { sizeText } from '@ashlar/contract'

/** `512MB`, `1.5T`, `10GiB`, or bytes. */
export function parseSize({ terminal }: CommandInput, word: string): number {
  const bytes = readSize(word)
  const warning = readingWarning(word)
  if (warning !== undefined) terminal.err(`Warning: ${warning}`)
  if (bytes > 0) return bytes
  throw new UsageError(`${word} is not a size between 1 byte and 8 PiB, such as 100GB`)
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
