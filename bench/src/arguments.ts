/** Words of a command line that must be numbers, or names that there are. */

export class ArgumentError extends Error {}

/** A count: digits only. Throws ArgumentError. */
export function countOf<K extends string>(flags: Readonly<Record<K, string>>, key: K): number {
  const text = flags[key]
  if (/^\d{1,9}$/.test(text)) return Number(text)
  throw new ArgumentError(`--${key} takes a number, not '${text}'`)
}

/** Names between commas, all of them known. Throws ArgumentError. */
export function namesOf<K extends string>(
  flags: Readonly<Record<K, string>>,
  key: K,
  known: readonly string[],
): ReadonlySet<string> {
  const names = flags[key].split(',')
  const wrong = names.find(name => !known.includes(name))
  if (wrong === undefined) return new Set(names)
  throw new ArgumentError(`--${key} takes ${known.join(', ')}, not '${wrong}'`)
}

/** The rows whose names begin with one of the words between commas; all by default. Throws ArgumentError. */
export function rowsOf<R extends { readonly name: string }>(
  beginnings: string | undefined,
  rows: readonly R[],
): readonly R[] {
  const words = beginnings?.split(',') ?? ['']
  const wrong = words.find(word => !rows.some(row => row.name.startsWith(word)))
  if (wrong !== undefined) throw new ArgumentError(`no row begins with '${wrong}'`)
  return rows.filter(row => words.some(word => row.name.startsWith(word)))
}

/** True for an error in the command line. */
export function isUsageError(error: unknown): error is Error {
  if (error instanceof ArgumentError) return true
  return (
    error instanceof TypeError && 'code' in error && String(error.code).startsWith('ERR_PARSE_ARGS')
  )
}
