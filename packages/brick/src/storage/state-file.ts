/** StateFile: a JSON file in `.glusterfs`, with a version and a schema. */

import type { Log } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type * as z from 'zod/mini'
import { writeAtomically, writeDurably } from './posix/custody.ts'

/** The files of release 0.2.0 have this format, without the field `version`. */
const VERSION = 1

export class StateFileError extends Error {
  override name = 'StateFileError'
}

export class StateFile<T extends object> {
  /** From the brick's root. */
  readonly name: string
  readonly #schema: z.ZodMiniType<T>

  constructor(name: string, schema: z.ZodMiniType<T>) {
    this.name = name
    this.#schema = schema
  }

  path(root: string): string {
    return `${root}/${this.name}`
  }

  /** Undefined if there is no file. Throws StateFileError, or the error of the disk. */
  read(root: string): T | undefined {
    try {
      return this.parse(sys.readFileSync(this.path(root), 'utf8'))
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code === 'ENOENT' || code === 'ENOTDIR') return undefined
      throw error
    }
  }

  /** For state that its owner can rebuild: logs an error instead of throwing it. */
  readIfUsable(root: string, log: Log): T | undefined {
    try {
      return this.read(root)
    } catch (error) {
      const reason = (error as Error).message
      log.error('ignoring a state file', { path: this.path(root), reason })
      return undefined
    }
  }

  /** Unless `durably`, a power failure can undo the write or leave the file empty. Throws. */
  write(root: string, state: T, durably: boolean): void {
    const write = durably ? writeDurably : writeAtomically
    write(this.path(root), this.print(state))
  }

  /** Throws StateFileError. */
  parse(text: string): T {
    let stored: { readonly version?: unknown } | null
    try {
      stored = JSON.parse(text) as typeof stored
    } catch {
      throw new StateFileError(
        `${this.name} is damaged: it is ${text === '' ? 'empty' : 'not JSON'}`,
      )
    }
    if ((stored?.version ?? VERSION) !== VERSION) {
      const version = JSON.stringify(stored?.version)
      throw new StateFileError(`${this.name} has version ${version}; this release reads ${VERSION}`)
    }
    const { data, error } = this.#schema.safeParse(stored)
    if (data !== undefined) return data
    const field = error?.issues[0]?.path.join('.') || 'the content'
    throw new StateFileError(`${this.name} is damaged: ${field} is invalid`)
  }

  print(state: T): string {
    return `${JSON.stringify({ version: VERSION, ...state })}\n`
  }
}
