/** The programs of earlier releases, built from this repository's history for upgrade tests. */

import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { succeed } from './processes.ts'

/** 0.5.0 */
export const LAST_RELEASE = '817c4e44'
const CHECKOUT = fileURLToPath(new URL('../../../..', import.meta.url))
const BUILD_MS_MAX = 600_000

export function releaseObstacle(commit: string): string | undefined {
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

/** Returns the `bin` directory. The build needs the npm registry, checks no types and omits the console. */
export async function buildReleasePrograms(commit: string): Promise<string> {
  // The directory is kept between runs.
  const home = join(tmpdir(), `ashlar-release-${commit}-programs`)
  const stamp = join(home, 'built')
  if (existsSync(stamp)) return join(home, 'bin')
  mkdirSync(home, { recursive: true })
  // Concurrent tests may need the same release.
  const script = `exec 9< "$2"; flock 9; [ ! -e "$3" ] || exit 0
    git -C "$1" archive ${commit} | tar -x -C "$2"; cd "$2"
    npm ci --no-fund --no-audit --ignore-scripts --prefer-offline
    node_modules/.bin/tsc -b --noCheck packages/cli packages/client; node scripts/bundle.mjs
    touch "$3"`
  await succeed('bash', ['-ec', script, 'bash', CHECKOUT, home, stamp], {
    env: registryEnv(),
    timeoutMs: BUILD_MS_MAX,
  })
  return join(home, 'bin')
}

/** Returns a checkout from which the system packages can be built. */
export async function buildReleaseForPackage(commit: string): Promise<string> {
  const home = dirname(await buildReleasePrograms(commit))
  await succeed(process.execPath, [join(home, 'scripts/console.mjs')], { timeoutMs: BUILD_MS_MAX })
  return home
}
