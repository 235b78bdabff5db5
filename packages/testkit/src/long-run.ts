/**
 * The difference between `npm test` and `npm run test:long`. A slow test gets a file named `*.long.test.ts`;
 * these helpers are for one that shares its fixture with fast tests, or that is useful at a smaller size.
 */

const IS_LONG_RUN = process.env['ASHLAR_LONG'] === '1'
/** CI runs the long cases of quick files at the quick sizes. */
const HAS_ALL_CASES = IS_LONG_RUN || process.env['ASHLAR_LONG'] === 'cases'

/** Returns `quick` in `npm test` and `full` in `npm run test:long`. */
export function sized<T>(quick: T, full: T): T {
  return IS_LONG_RUN ? full : quick
}

/**
 * Returns `cases` in a long run and none in `npm test`: `test.each([fast, ...longCases(slow)])`.
 * scripts/count-tests.mjs counts the omitted tests as skipped.
 */
export function longCases<T>(...cases: T[]): T[] {
  return HAS_ALL_CASES ? cases : []
}

/** Skips a test or suite in `npm test`: `longOnly(test)('title', …)`. */
export function longOnly<Define>(define: Define & { readonly skip: Define }): Define {
  return HAS_ALL_CASES ? define : define.skip
}
