// Loads a program of packages/cli: its bundle, or in a checkout the compiled modules if they are newer.
import { existsSync, readdirSync, statSync } from 'node:fs'
import { runBundle } from './bundled.mjs'
import './node-version.mjs'

const PACKAGES = new URL('../packages/', import.meta.url)

/** True after `tsc -b` alone. */
function isOutdated(bundle) {
  const { mtimeMs } = statSync(bundle)
  return readdirSync(PACKAGES).some(name => {
    const built = statSync(new URL(`${name}/dist/.tsbuildinfo`, PACKAGES), {
      throwIfNoEntry: false,
    })
    return built !== undefined && built.mtimeMs > mtimeMs
  })
}

export async function load(name) {
  const bundle = new URL(`cli/programs/${name.replace('/', '-')}.bundle`, PACKAGES)
  if (existsSync(bundle) && !isOutdated(bundle)) return (await runBundle(bundle)).exports
  const compiled = new URL(`cli/dist/${name}.js`, PACKAGES)
  if (existsSync(compiled)) return import(compiled.href)
  process.stderr.write('Ashlar is not built. Run: npm ci && npm run build\n')
  process.exit(1)
}
