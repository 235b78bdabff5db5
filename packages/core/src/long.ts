/** Integers of 64 bits, as wire, disk and kernel have them in two words. */

/**
 * The number of two words, `low` unsigned; above 2^53 rounded. A small one is not multiplied: V8 would take it for a
 * fraction, and keep the field that it comes to in memory of its own, in all objects of that class.
 */
export function longOf(high: number, low: number): number {
  return high === 0 ? low : high * 0x1_0000_0000 + low
}

/** The upper word of an integer. A DataView takes the integer itself for the lower one. */
export function highWord(value: number): number {
  return value >>> 0 === value ? 0 : Math.floor(value / 0x1_0000_0000)
}
