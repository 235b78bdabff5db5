/** The layout of `struct fuse_dirent`. */

/** The fields before the name. */
export const DIRENT_BYTES = 24

/** Records are aligned to 8 bytes. */
export function padded(length: number): number {
  return (length + 7) & ~7
}
