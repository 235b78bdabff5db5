/**
 * Option profiles: files of `key=value` lines under `groups/`, which operators may add to.
 */

import { readFileSync } from 'node:fs'
import { ManagementError, type OptionSetting } from '@ashlar/contract'
import { decodeEditedText, withVisibleCharacters } from '@ashlar/core'
import { errnoText } from '../../system/errno-text.ts'

const SHOWN_LENGTH_MAX = 80

/** Throws ManagementError with GlusterFS's message when there is no such profile. */
export function readGroup(workDirectory: string, name: string): OptionSetting[] {
  const file = `${workDirectory}/groups/${name}`
  if (name.includes('/') || name.startsWith('.')) throw missing(file, 'No such file or directory')
  let text: string
  try {
    text = decodeEditedText(readFileSync(file))
  } catch (error) {
    throw missing(file, errnoText(error))
  }
  return parseGroup(text, file)
}

/**
 * A comment is a whole line, or follows a value with a blank on each side of its `#`. Quotes around
 * a value are dropped, as a shell drops them from `volume set`. Throws GROUP_INVALID with the line.
 */
export function parseGroup(text: string, file: string): OptionSetting[] {
  return text.split(/\r\n?|[\n\u2028\u2029]/).flatMap((content, index) => {
    const line = content.trim()
    if (line === '' || line.startsWith('#')) return []
    const at = line.indexOf('=')
    const value = at > 0 ? valueOf(line.slice(at + 1).trim()) : undefined
    if (value !== undefined) return [{ key: line.slice(0, at).trim(), value }]
    const shown = withVisibleCharacters(line.slice(0, SHOWN_LENGTH_MAX))
    throw new ManagementError(
      'GROUP_INVALID',
      `'${file}' file format not valid. Line ${index + 1} is not KEY=VALUE: ${shown}`,
    )
  })
}

/** Undefined if a quote is not closed, or if more than a comment follows it. */
function valueOf(text: string): string | undefined {
  if (/^["']/.test(text)) return /^(["'])((?:(?!\1).)*)\1\s*(?:#.*)?$/.exec(text)?.[2]
  const comment = text.search(/\s#(\s|$)/)
  return comment < 0 ? text : text.slice(0, comment).trimEnd()
}

function missing(file: string, why: string): ManagementError {
  return new ManagementError('GROUP_NOT_FOUND', `Unable to open file '${file}'. Error: ${why}`)
}
