/** Checks for programs and privileges that some tests need. CI requires all of them. */

import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'

/**
 * Reports why the tests of `subject` cannot run and returns `obstacle`, for `describe.skipIf`. Throws instead
 * when `ASHLAR_INTEROP=required`, so that CI never skips them.
 */
export function skipReason(subject: string, obstacle: string | undefined): string | undefined {
  if (obstacle === undefined) return undefined
  if (process.env['ASHLAR_INTEROP'] === 'required')
    throw new Error(`tests of ${subject} are required, but ${obstacle}`)
  process.stderr.write(`skipping tests of ${subject}: ${obstacle}\n`)
  return obstacle
}

/** Names the programs that are not on the PATH; undefined if all are. */
export function programObstacle(...programs: readonly string[]): string | undefined {
  const directories = (process.env['PATH'] ?? '').split(delimiter)
  const missing = programs.filter(name => !directories.some(each => existsSync(join(each, name))))
  return missing.length === 0 ? undefined : `not installed: ${missing.join(', ')}`
}

/** `skipReason` for tests that run programs: `test.skipIf(lacksPrograms('python3'))`. */
export function lacksPrograms(...programs: readonly string[]): boolean {
  return skipReason('other programs', programObstacle(...programs)) !== undefined
}

/** `skipReason` for tests that start etcd: `describe.skipIf(etcdSkipReason() !== undefined)`. */
export function etcdSkipReason(): string | undefined {
  return skipReason('etcd', programObstacle('etcd'))
}

/** `skipReason` for tests that need root and nothing else. */
export function rootSkipReason(subject: string): string | undefined {
  return skipReason(subject, process.geteuid?.() === 0 ? undefined : 'they need root')
}
