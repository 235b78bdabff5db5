/** The one handler of exceptions that no caller awaits, or that would otherwise become an errno. */

import { AssertionError } from '../base/assert.ts'
import type { Env } from './env.ts'

/**
 * Returns a rejection handler for `activity`, such as 'a heal'. It logs the exception. After a
 * violated assertion the graph's state cannot be trusted, so the handler then calls `env.halt`, or
 * without one rethrows, which ends the process.
 */
export function onBug(env: Pick<Env, 'log' | 'halt'>, activity: string): (bug: unknown) => void {
  return bug => {
    env.log.critical(`${activity} failed with an exception`, {
      error: bug instanceof Error ? (bug.stack ?? bug.message) : String(bug),
    })
    if (!(bug instanceof AssertionError)) return
    if (env.halt === undefined) throw bug
    env.halt(bug)
  }
}

/** For a `catch` that expects errors: passes only a violated assertion to `onBug`. */
export function haltOnAssertion(env: Pick<Env, 'log' | 'halt'>, error: unknown): void {
  if (error instanceof AssertionError) onBug(env, 'an operation')(error)
}
