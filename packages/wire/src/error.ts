/** The one error of this package. */

/**
 * Malformed input: truncated, too long, or an unknown variant. Every decoder throws it for bad
 * input, and encoders for values that cannot be represented.
 */
export class WireError extends Error {
  override name = 'WireError'
}
