/**
 * Assertions of internal invariants, always enabled.
 *
 * A failed assertion is a bug and terminates the process. External faults (a malformed packet, a
 * full disk) are reported as values or errors, never by an assertion.
 */

export class AssertionError extends Error {
  override name = 'AssertionError'
}

/** Throws if `condition` is false. Use it only for conditions that a bug alone can violate. */
export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new AssertionError(message)
}

/** Marks the branch of a `switch` that the types say is never taken. */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable: ${String(value)}`)
}
