// Builds the web console into packages/console/dist, unless its inputs are unchanged.
import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const ROOT = fileURLToPath(new URL('..', import.meta.url))
const CONSOLE = join(ROOT, 'packages/console')
// Written last, so an interrupted build is repeated.
const STAMP = join(CONSOLE, 'dist/.inputs')

const sources = [CONSOLE, join(ROOT, 'packages/contract')]
  .flatMap(home => readdirSync(join(home, 'src'), { recursive: true, withFileTypes: true }))
  .filter(entry => entry.isFile() && !entry.name.endsWith('.test.ts'))
  .map(entry => join(entry.parentPath, entry.name))
  .toSorted()
const inputs = [
  join(ROOT, 'package-lock.json'),
  ...['index.html', 'tsconfig.json', 'vite.config.mjs'].map(name => join(CONSOLE, name)),
  ...sources,
]
// Contents, not times: `npm install` and git rewrite files that have not changed.
const hash = createHash('sha256')
for (const file of inputs) hash.update(readFileSync(file))
const digest = hash.digest('hex')

if (!existsSync(STAMP) || readFileSync(STAMP, 'utf8') !== digest) {
  // An inherited `test` or `development` would bundle React's development build.
  process.env.NODE_ENV = 'production'
  const { build } = await import('vite')
  await build({ root: CONSOLE, configLoader: 'native', logLevel: 'warn' })
  writeFileSync(STAMP, digest)
}
