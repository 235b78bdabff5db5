/** The programs of the previous release, built from this repository's history for upgrade tests. */

import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { succeed } from './processes.ts'

/** It wrote format 2. */
const COMMIT = 'e88d98c0'
const CHECKOUT = fileURLToPath(new URL('../../../..', import.meta.url))
/** Kept between runs. */
const HOME = join(tmpdir(), `ashlar-release-${COMMIT}`)
const BUILD_MS_MAX = 600_000

export const RELEASE_BIN = join(HOME, 'bin')

export function releaseObstacle(): string | undefined {
  const { status } = spawnSync('git', ['-C', CHECKOUT, 'cat-file', '-e', `${COMMIT}^{commit}`])
  return status === 0 ? undefined : `the checkout lacks commit ${COMMIT}`
}

/** Needs the npm registry. */
export async function buildRelease(): Promise<void> {
  const stamp = join(HOME, 'built')
  if (existsSync(stamp)) return
  mkdirSync(HOME, { recursive: true })
  const script = `git -C "$1" archive ${COMMIT} | tar -x -C "$2"; cd "$2"; npm ci --no-fund --no-audit; touch "$3"`
  await succeed('bash', ['-ec', script, 'bash', CHECKOUT, HOME, stamp], { timeoutMs: BUILD_MS_MAX })
}
