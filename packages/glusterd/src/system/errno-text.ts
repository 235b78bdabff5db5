/**
 * The strerror(3) texts that GlusterFS uses in its messages.
 */

import { getSystemErrorMap } from 'node:util'

const TEXTS: Readonly<Record<string, string>> = {
  ENOENT: 'No such file or directory',
  EEXIST: 'File exists',
  ENOTDIR: 'Not a directory',
  EISDIR: 'Is a directory',
  EACCES: 'Permission denied',
  EPERM: 'Operation not permitted',
  EROFS: 'Read-only file system',
  ENOSPC: 'No space left on device',
  ENOTSUP: 'Operation not supported',
  EOPNOTSUPP: 'Operation not supported',
  ENODATA: 'No data available',
  ENAMETOOLONG: 'File name too long',
  ELOOP: 'Too many levels of symbolic links',
  EINVAL: 'Invalid argument',
  EIO: 'Input/output error',
}

/** `error` is a negative errno or a Node error. */
export function errnoText(error: unknown): string {
  const number =
    typeof error === 'number' ? error : ((error as NodeJS.ErrnoException | undefined)?.errno ?? 0)
  const [name, message] = getSystemErrorMap().get(number) ?? ['', `error ${number}`]
  return TEXTS[name] ?? message
}
