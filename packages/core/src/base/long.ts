/**
 * Conversions between 64-bit integers and the two 32-bit words of wire, disk and kernel formats.
 */

/**
 * Joins two words; `low` is unsigned, and the result is rounded above 2^53. Small values skip the
 * multiplication: V8 would treat the product as a double and box that field in every object of the
 * class.
 */
export function longOf(high: number, low: number): number {
  return high === 0 ? low : high * 0x1_0000_0000 + low
}

/** The upper word of an integer. A DataView takes the integer itself for the lower one. */
export function highWord(value: number): number {
  return value >>> 0 === value ? 0 : Math.floor(value / 0x1_0000_0000)
}

/** Stores an integer, signed or not, in big-endian order. */
export function setLong(view: DataView, at: number, value: number): void {
  view.setUint32(at, value >>> 0 === value ? 0 : highWord(value))
  view.setUint32(at + 4, value)
}
