/** The names and results of `mkdtemp`, `mkdtempDisposable` and `mkstemp`. */

import type { Env } from '@ashlar/core'
import { hasCode } from './errors.ts'
import type { FileHandle } from './file-handle.ts'
import { type PathLike, pathText } from './path-walk.ts'

const NAME_LETTERS = 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789'
const SUFFIX_LENGTH = 6
const TRIES_MAX = 100

export interface TemporaryDirectory<Path = string> extends AsyncDisposable {
  readonly path: Path
  /** Removes the directory and its contents. */
  remove(): Promise<void>
}

export interface TemporaryFile<Path = string> {
  readonly path: Path
  readonly handle: FileHandle
}

/** Calls `create` with random names until one is free. */
export async function withFreeName<T>(
  { random }: Env,
  prefix: PathLike,
  create: (path: string) => Promise<T>,
): Promise<T> {
  for (let tries = 1; ; tries++) {
    let path = pathText(prefix)
    for (let i = 0; i < SUFFIX_LENGTH; i++)
      path += NAME_LETTERS[random.integer(NAME_LETTERS.length)]
    try {
      return await create(path)
    } catch (error) {
      if (!hasCode(error, 'EEXIST') || tries === TRIES_MAX) throw error
    }
  }
}
