/** Paths and names as system calls take them. */

import { assert, encodeName } from '@ashlar/core'

/**
 * Converts a path or name for koffi: the string itself if it is valid Unicode, otherwise its bytes
 * and a NUL (see names.ts in core). An embedded NUL is a bug, because the kernel would stop there
 * and act on another file.
 */
export function text(name: string): string | Buffer {
  assert(!name.includes('\0'), 'a name for a system call has no NUL')
  return name.isWellFormed() ? name : Buffer.concat([encodeName(name), NUL])
}
const NUL = Buffer.alloc(1)
