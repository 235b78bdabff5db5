/** Deletes a tree of any depth, with any names and modes, without blocking the thread. */

import { encodeName, Errno } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { fdPath, isDirectory, isMissing, must, statOf } from './disk.ts'

const OPEN = sys.O.RDONLY | sys.O.DIRECTORY | sys.O.NOFOLLOW | sys.O.CLOEXEC
/** Listings are read synchronously, so one buffer serves all. */
const reader = new sys.DirectoryReader()

/** Runs before an entry of the open directory is deleted, and may delete it itself. */
type BeforeRemoval = (directoryFd: number, name: string) => Promise<void>

/**
 * Does nothing if `path` does not exist. Stops early, without an error, on `signal`. If an entry
 * fails, it deletes the others and then throws the first error.
 */
export async function removeTree(
  path: string,
  signal?: AbortSignal,
  before?: BeforeRemoval,
): Promise<void> {
  const stat = statOf(sys.AT_FDCWD, path)
  if (stat === undefined || signal?.aborted === true) return
  if (!isDirectory(stat.mode)) return sys.unlink(encodeName(path)).catch(unlessMissing)
  if ((await sys.deleteSubvolume(path)) === 0) return
  if ((stat.mode & 0o700) !== 0o700) sys.fchmodat(sys.AT_FDCWD, path, 0o700)
  const fd = sys.openat(sys.AT_FDCWD, path, OPEN)
  if (isMissing(fd)) return
  must(fd, `open ${path}`)
  let failure: Error | undefined
  try {
    for (let page; (page = reader.read(fd)) !== -Errno.ENOENT;) {
      const names = must(page, `list ${path}`).map(({ name }) => name)
      if (names.length === 0) break
      for (const name of names.filter(each => each !== '.' && each !== '..')) {
        try {
          await before?.(fd, name)
          await removeTree(`${fdPath(fd)}/${name}`, signal, before)
        } catch (error) {
          failure ??= error as Error
        }
      }
      if (signal?.aborted) return
    }
  } finally {
    sys.close(fd)
  }
  if (failure !== undefined) throw failure
  await sys.rmdir(encodeName(path)).catch(unlessMissing)
}

function unlessMissing(error: NodeJS.ErrnoException): void {
  if (error.code !== 'ENOENT') throw error
}
