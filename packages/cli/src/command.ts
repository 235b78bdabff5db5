/**
 * Command: the handler of a grammar row, and its input.
 */

import type { ApiClient } from './api-client.ts'
import type { GlobalOptions } from './global-options.ts'
import { confirm, type Terminal } from './terminal.ts'

export interface CommandInput {
  /** The arguments after the command's keywords. */
  readonly words: readonly string[]
  readonly options: GlobalOptions
  readonly terminal: Terminal
  readonly api: ApiClient
}

/** Resolves with the exit status. Throws UsageError for invalid arguments. */
export type Command = (input: CommandInput) => Promise<number>

/** Invalid arguments. The command's usage is printed, after `message` if there is one. */
export class UsageError extends Error {
  override name = 'UsageError'
}

/** Asks for confirmation, except in script mode. */
export function sure(input: CommandInput, question: string): boolean {
  return input.options.script || confirm(input.terminal, question)
}
