/** The programs of earlier releases, built from this repository's history for upgrade tests. */

import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { succeed } from './processes.ts'

/** It wrote format 2. */
const FORMAT_2 = 'e88d98c0'
/** 0.4.0 */
export const LAST_RELEASE = '1cf21abd'
const CHECKOUT = fileURLToPath(new URL('../../../..', import.meta.url))
const BUILD_MS_MAX = 600_000

/** Kept between runs. */
const homeOf = (commit: string): string => join(tmpdir(), `ashlar-release-${commit}`)

export const RELEASE_BIN = join(homeOf(FORMAT_2), 'bin')

export function releaseObstacle(commit = FORMAT_2): string | undefined {
  const { status } = spawnSync('git', ['-C', CHECKOUT, 'cat-file', '-e', `${commit}^{commit}`])
  return status === 0 ? undefined : `the checkout lacks commit ${commit}`
}

/** The environment of a program that connects to the npm registry. Tests run other programs without the extra certificates. */
export function registryEnv(): NodeJS.ProcessEnv {
  const certificates = process.env['ASHLAR_REGISTRY_CA_CERTS']
  return {
    ...process.env,
    ...(certificates !== undefined && { NODE_EXTRA_CA_CERTS: certificates }),
  }
}

/** Returns the built checkout. Needs the npm registry. */
export function buildRelease(commit = FORMAT_2): Promise<string> {
  return build(commit, homeOf(commit), 'npm ci --no-fund --no-audit')
}

/** Returns the `bin` directory. It is faster than `buildRelease`: it checks no types and builds no console. */
export async function buildReleasePrograms(commit: string): Promise<string> {
  const steps = `npm ci --no-fund --no-audit --ignore-scripts --prefer-offline
    node_modules/.bin/tsc -b --noCheck packages/cli packages/client; node scripts/bundle.mjs`
  return join(await build(commit, `${homeOf(commit)}-programs`, steps), 'bin')
}

/** Returns a checkout from which the system packages can be built. */
export async function buildReleaseForPackage(commit: string): Promise<string> {
  const home = dirname(await buildReleasePrograms(commit))
  await succeed(process.execPath, [join(home, 'scripts/console.mjs')], { timeoutMs: BUILD_MS_MAX })
  return home
}

async function build(commit: string, home: string, steps: string): Promise<string> {
  const stamp = join(home, 'built')
  if (existsSync(stamp)) return home
  mkdirSync(home, { recursive: true })
  // Concurrent tests may need the same release.
  const script = `exec 9< "$2"; flock 9; [ ! -e "$3" ] || exit 0
    git -C "$1" archive ${commit} | tar -x -C "$2"; cd "$2"; ${steps}; touch "$3"`
  await succeed('bash', ['-ec', script, 'bash', CHECKOUT, home, stamp], {
    env: registryEnv(),
    timeoutMs: BUILD_MS_MAX,
  })
  return home
}
