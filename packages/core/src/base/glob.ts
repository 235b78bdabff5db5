/** fnmatch(3) patterns with `*`, `?` and brackets, for option, xattr and host names. */

const SPECIAL = /[.+^${}()|\\]/g
/** A set in brackets, or one character. */
const PIECE = /\[[^\]]+\]|./gs
/**
 * Longer patterns match nothing: names have at most 255 bytes, and a huge RegExp cannot compile.
 */
const LENGTH_MAX = 1024
const NOTHING = /^(?!)$/

/**
 * Compiles a pattern to a regular expression. A malformed pattern matches nothing.
 *
 * Patterns come from clients, so backtracking must be bounded. The text between two stars matches
 * at its first occurrence only (a lookahead is atomic). Otherwise a pattern with many stars would
 * take exponential time.
 */
export function globRegExp(glob: string): RegExp {
  if (glob.length > LENGTH_MAX) return NOTHING
  const parts = ['']
  for (const [piece] of glob.matchAll(PIECE)) {
    if (piece === '*') parts.push('')
    else parts[parts.length - 1] += piece === '?' ? '.' : piece.replace(SPECIAL, '\\$&')
  }
  const [first, ...rest] = parts
  const last = rest.pop()
  const middle = rest
    .filter(part => part !== '')
    .map((part, i) => `(?=(.*?${part}))(?:\\${i + 1})`)
    .join('')
  try {
    return new RegExp(`^${first}${middle}${last === undefined ? '' : `.*${last}`}$`, 's')
  } catch {
    return NOTHING
  }
}
