/**
 * The difference between `npm test` and `npm run test:long`. A slow test gets a file named `*.long.test.ts`;
 * these helpers are for one that shares its fixture with fast tests, or that is useful at a smaller size.
 */

const IS_LONG_RUN = process.env['ASHLAR_LONG'] === '1'

/** Returns `quick` in `npm test` and `full` in `npm run test:long`. */
export function sized<T>(quick: T, full: T): T {
  return IS_LONG_RUN ? full : quick
}

/**
 * Returns `cases` in `npm run test:long` and none otherwise: `test.each([fast, ...longCases(slow)])`.
 * scripts/count-tests.mjs counts the omitted tests as skipped.
 */
export function longCases<T>(...cases: T[]): T[] {
  return sized([], cases)
}

/** Skips a test or suite except in `npm run test:long`: `longOnly(test)('title', …)`. */
export function longOnly<Define>(define: Define & { readonly skip: Define }): Define {
  return sized<Define>(define.skip, define)
}
