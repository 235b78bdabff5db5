// Installs the locked dependencies if any is missing, so that `npm start` and `npm test` work in a fresh clone.
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import '../bin/node-version.mjs'

const ROOT = fileURLToPath(new URL('..', import.meta.url))

const { packages } = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8'))
// Optional packages include the binaries of other platforms, which npm never installs here.
const complete = Object.entries(packages).every(
  ([path, entry]) => entry.optional || entry.devOptional || existsSync(join(ROOT, path)),
)

if (!complete) {
  process.stderr.write('Installing dependencies (npm ci) …\n')
  // `npm run --silent` exports its log level, which would hide the cause of a failure.
  const flags = ['--include=dev', '--no-audit', '--no-fund', '--loglevel=error']
  // `npm install --global GIT-URL` exports these settings to the build in its temporary clone.
  const local = ['--global=false', '--install-links=false', `--prefix=${ROOT}`]
  const { status, error } = spawnSync('npm', ['ci', ...flags, ...local], {
    cwd: ROOT,
    stdio: ['ignore', 2, 2],
  })
  if (error !== undefined) process.stderr.write(`Cannot run npm: ${error.message}\n`)
  process.exit(status ?? 1)
}
