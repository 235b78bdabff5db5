import { expect } from 'vitest'

// The default comparison treats a Buffer as an object with one property per byte: seconds per megabyte.
expect.addEqualityTesters([
  (one, other) => (Buffer.isBuffer(one) && Buffer.isBuffer(other) ? one.equals(other) : undefined),
])
