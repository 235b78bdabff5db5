/**
 * Files of `key=value` lines, the format of everything that GlusterFS's glusterd stores
 * (libglusterfs/src/store.c).
 */

import { decodeEditedText, withVisibleCharacters } from '@ashlar/core'
import { readIfPresent, StoreError } from '../system/files.ts'

export type KeyValue = readonly [string, string]

/**
 * Splits each line at its first `=` and skips blank lines. Accepts the byte order mark and the CRLF
 * line ends that editors add. Throws StoreError for any other line.
 */
export function parseKeyFile(text: string, file = 'store file'): [string, string][] {
  if (text.includes('\0')) {
    throw new StoreError(`${file} contains NUL bytes: it is damaged, or was saved as UTF-16`)
  }
  const entries: [string, string][] = []
  for (const [index, line] of text
    .replace(/^\uFEFF/, '')
    .split(/\r?\n/)
    .entries()) {
    if (line.trim() === '') continue
    const at = line.indexOf('=')
    if (at <= 0)
      throw new StoreError(
        `${file}, line ${index + 1}: '${withVisibleCharacters(line)}' is not key=value`,
      )
    entries.push([line.slice(0, at), line.slice(at + 1)])
  }
  return entries
}

/** Throws StoreError unless the whole value of `key` is a decimal integer. */
export function storedInteger(file: string, key: string, text: string): number {
  if (/^-?\d{1,15}$/.test(text.trim())) return Number(text)
  throw new StoreError(`${file}: '${key}' is not a number, but '${withVisibleCharacters(text)}'`)
}

/** Throws StoreError for an entry that would not be read back unchanged. */
export function printKeyFile(entries: Iterable<KeyValue>): string {
  let text = ''
  for (const [key, value] of entries) {
    const line = `${key}=${value}`
    if (key === '' || key.includes('=') || line.includes('\n'))
      throw new StoreError(`${JSON.stringify(line)} cannot be stored as one key=value line`)
    text += `${line}\n`
  }
  return text
}

/**
 * Reads a state file; returns undefined when it does not exist. Throws StoreError, naming the file,
 * when it is empty, ends in the middle of a line, or lacks one of the `required` keys.
 */
export function readKeyFile(
  file: string,
  required: readonly string[] = [],
): [string, string][] | undefined {
  const text = readIfPresent(file, decodeEditedText)
  if (text === undefined) return undefined
  const entries = parseKeyFile(text, file)
  if (entries.length === 0) throw new StoreError(`${file} is empty`)
  if (!text.endsWith('\n')) {
    throw new StoreError(
      `${file} is truncated: its last line has no line end. If the line is complete, add one`,
    )
  }
  const missing = required.find(key => !entries.some(([name]) => name === key))
  if (missing !== undefined) throw new StoreError(`${file} is truncated: it has no '${missing}'`)
  return entries
}
