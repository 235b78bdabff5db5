/** Bundles a program of the simulator. It then starts in a fraction of the time, and can contain a mutant. */

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build, type BuildOptions } from 'esbuild'

export const PACKAGES = fileURLToPath(new URL('../../..', import.meta.url))

/**
 * Most objects of a seed die young. Each core runs a process of its own, so the collector gets no threads.
 */
export const NODE_FLAGS = ['--max-semi-space-size=64', '--single-threaded-gc']
/** A few seeds do not repay V8's best compiler. */
export const SHORT_RUN_FLAGS = [...NODE_FLAGS, '--no-turbofan']

/** Calls `use` with the path of the bundle, and then deletes it. `entry` is below `packages/`. */
export async function withBundle<T>(
  entry: string,
  { conditions = [], plugins = [] }: Pick<BuildOptions, 'conditions' | 'plugins'>,
  use: (program: string) => Promise<T>,
): Promise<T> {
  // Below node_modules, so that the bundle finds the native modules.
  const cache = join(PACKAGES, '../node_modules/.cache')
  mkdirSync(cache, { recursive: true })
  const directory = mkdtempSync(join(cache, 'simulator-'))
  const outfile = join(directory, 'program.mjs')
  try {
    await build({
      entryPoints: [join(PACKAGES, entry)],
      outfile,
      bundle: true,
      platform: 'node',
      format: 'esm',
      target: `node${process.versions.node}`,
      conditions: ['ashlar-simulation', ...conditions],
      external: ['koffi'],
      logLevel: 'error',
      // For the dependencies that are CommonJS.
      banner: {
        js: "const require = process.getBuiltinModule('module').createRequire(import.meta.url)",
      },
      plugins,
    })
    return await use(outfile)
  } finally {
    rmSync(directory, { recursive: true })
  }
}
