/** Parses the optional arguments of the management commands. */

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
export function countOf(given: ReadonlyMap<string, string>, keyword: string): number | undefined {
  const word = given.get(keyword)
  if (word === undefined) return undefined
  if (/^\d+$/.test(word)) return Number(word)
  throw new UsageError(`${keyword} must be a number, not ${word}`)
}
