/**
 * The difference between `npm test` and `npm run test:long`. A slow test gets a file named `*.long.test.ts`;
 * these helpers are for one that shares its fixture with fast tests, or that is useful at a smaller size.
 */

const IS_WHOLE_RUN = process.env['ASHLAR_LONG'] === '1'
export const IS_LONG_RUN: boolean = IS_WHOLE_RUN || process.env['ASHLAR_LONG'] === 'cases'

/** Returns `full` in `npm run test:long -- --whole`, and `quick` otherwise. */
export function sized<T>(quick: T, full: T): T {
  return IS_WHOLE_RUN ? full : quick
}

/**
 * Returns the named cases of a sweep, or all of them with `--whole`. A case is named by itself, by its first
 * element or by its `name`.
 */
export function sampled<T>(names: readonly unknown[], cases: readonly T[]): readonly T[] {
  const nameOf = (each: T): unknown =>
    Array.isArray(each) ? each[0] : ((each as { name?: string }).name ?? each)
  const missing = names.filter(name => !cases.some(each => nameOf(each) === name))
  if (missing.length > 0) throw new Error(`the sweep has no case ${JSON.stringify(missing)}`)
  return IS_WHOLE_RUN ? cases : cases.filter(each => names.includes(nameOf(each)))
}

/**
 * Returns `cases` in a long run and none in `npm test`: `test.each([fast, ...longCases(slow)])`.
 * scripts/count-tests.mjs counts the omitted tests as skipped.
 */
export function longCases<T>(...cases: T[]): T[] {
  return IS_LONG_RUN ? cases : []
}

/** Skips a test or suite in `npm test`: `longOnly(test)('title', …)`. */
export function longOnly<Define>(define: Define & { readonly skip: Define }): Define {
  return IS_LONG_RUN ? define : define.skip
}
