// `npm run package`: builds the .deb and the .rpm from one staged file tree.
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { buildDeb, buildRpm } from './formats.mjs'
import { NODE_OPTIONS, NODE_USAGE } from './node.mjs'
import { stage } from './stage.mjs'

const USAGE = `Usage: npm run package -- [--output DIRECTORY] [--release N] ${NODE_USAGE} [deb] [rpm]`
const FORMATS = new Map([
  ['deb', { tool: 'dpkg-deb', from: 'dpkg', build: buildDeb }],
  ['rpm', { tool: 'rpmbuild', from: 'rpm (Debian) or rpm-build (Fedora)', build: buildRpm }],
])

function parseOptions() {
  const { values, positionals } = parseArgs({
    options: {
      ...NODE_OPTIONS,
      output: { type: 'string', default: 'dist' },
      release: { type: 'string', default: '1' },
    },
    allowPositionals: true,
  })
  if (!/^\d+$/.test(values.release)) throw new Error(`--release takes a number\n${USAGE}`)
  const formats = (positionals.length > 0 ? positionals : [...FORMATS.keys()]).map(name => {
    const format = FORMATS.get(name)
    if (format === undefined) throw new Error(`Unknown format '${name}'\n${USAGE}`)
    if (spawnSync(format.tool, ['--version']).status !== 0)
      throw new Error(
        `The .${name} needs ${format.tool}, from the package ${format.from}\n${USAGE}`,
      )
    return format
  })
  return { ...values, formats, output: resolve(values.output) }
}

process.umask(0o022)
const scratch = mkdtempSync(join(tmpdir(), 'ashlar-package-'))
try {
  const { formats, output, release, ...nodeOptions } = parseOptions()
  const root = join(scratch, 'root')
  stage(root, nodeOptions)
  mkdirSync(output, { recursive: true })
  for (const { build } of formats)
    process.stdout.write(`${build({ root, scratch, output, release })}\n`)
} catch (error) {
  process.stderr.write(`${error.message}\n`)
  process.exitCode = 1
} finally {
  rmSync(scratch, { recursive: true, force: true })
}
