/**
 * Ensures that one process serves a brick; two would grant conflicting locks. The process holds a
 * flock on the brick's directory, which is released when it exits.
 */

import { delay, type Env, Errno } from '@ashlar/core'
import * as sys from '@ashlar/sys'

/** How long to wait for the lock. A process that was just killed holds it for a moment. */
const LOCK_WAIT_MS = 5000
const POLL_MS = 50

/** Locks the brick and returns the unlock function. Rejects if another process holds the lock. */
export async function claimBrickDirectory(env: Env, path: string): Promise<() => void> {
  const flags = sys.O.RDONLY | sys.O.DIRECTORY | sys.O.CLOEXEC
  const fd = sys.openat(sys.AT_FDCWD, path, flags)
  // storage/posix reports a missing or unreadable directory.
  if (fd < 0) return () => {}
  const deadline = env.clock.monotonic() + LOCK_WAIT_MS
  while (sys.flock(fd, sys.LOCK_EX | sys.LOCK_NB) === -Errno.EAGAIN) {
    if (env.clock.monotonic() > deadline) {
      sys.close(fd)
      throw new Error(`${path} is served by another process`)
    }
    await delay(env.clock, POLL_MS)
  }
  return () => {
    sys.close(fd)
  }
}
