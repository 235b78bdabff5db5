/** Parses the optional arguments of the management commands. */

import { isUnit, readCount, readIfValid } from '@ashlar/contract'
import { UsageError } from '../command.ts'

/** `NAME VALUE` pairs and flags, in any order. A flag has the empty string as its value. */
export function keywords(
  words: readonly string[],
  allowed: { readonly valued?: readonly string[]; readonly flags?: readonly string[] },
): Map<string, string> {
  const found = new Map<string, string>()
  for (let at = 0; at < words.length; at++) {
    const word = words[at] as string
    const isFlag = allowed.flags?.includes(word) === true
    if (!isFlag && allowed.valued?.includes(word) !== true) {
      throw new UsageError(`Unknown argument: ${word}`)
    }
    if (found.has(word)) throw new UsageError(`${word} is given twice`)
    const value = isFlag ? '' : words[++at]
    if (value === undefined) throw new UsageError(`${word} needs a value`)
    found.set(word, value)
  }
  return found
}

/** Undefined if the keyword was not given. */
export function countOf(
  given: ReadonlyMap<string, string>,
  keyword: string,
  read = readCount,
): number | undefined {
  const word = given.get(keyword)
  if (word === undefined) return undefined
  const count = readIfValid(read, word)
  if (count !== undefined) return count
  const wanted = /^\d*[.,]\d+$/.test(word) ? 'a whole number' : 'a number'
  throw new UsageError(`${keyword} must be ${wanted}, not ${word}`)
}

/** Joins each number with a unit that follows as its own argument, as in `10 GB`. Pass no names. */
export function joinUnits(words: readonly string[]): string[] {
  const joined: string[] = []
  for (const word of words) {
    const follows = isUnit(word) && /^[\d.,]+$/.test(joined.at(-1) ?? '')
    joined.push(follows ? `${joined.pop()} ${word}` : word)
  }
  return joined
}
