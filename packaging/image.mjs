// `npm run image`: builds the OCI image of the CSI driver into the builder's local storage.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { NODE_OPTIONS, NODE_USAGE } from './node.mjs'
import { MANIFEST, stage } from './stage.mjs'

const USAGE = `Usage: npm run image -- [--tag NAME] [--base IMAGE] [--builder PROGRAM] ${NODE_USAGE}`
const BUILDERS = ['buildah', 'podman', 'docker']
const CONTAINERFILE = fileURLToPath(new URL('Containerfile', import.meta.url))

process.umask(0o022)
const root = mkdtempSync(join(tmpdir(), 'ashlar-image-'))
try {
  const { values } = parseArgs({
    options: {
      ...NODE_OPTIONS,
      tag: { type: 'string', default: `ashlar:${MANIFEST.version}` },
      base: { type: 'string' },
      builder: { type: 'string' },
    },
  })
  const candidates = values.builder === undefined ? BUILDERS : [values.builder]
  const builder = candidates.find(name => spawnSync(name, ['--version']).status === 0)
  if (builder === undefined) throw new Error(`The image needs ${candidates.join(' or ')}`)
  stage(root, values)
  const words = [
    'build',
    '--file',
    CONTAINERFILE,
    '--tag',
    values.tag,
    `--build-arg=VERSION=${MANIFEST.version}`,
  ]
  if (values.base !== undefined) words.push(`--build-arg=BASE=${String(values.base)}`)
  if (spawnSync(builder, [...words, root], { stdio: ['ignore', 2, 2] }).status !== 0)
    throw new Error(`${String(builder)} has failed`)
  process.stdout.write(`${String(values.tag)}\n`)
} catch (error) {
  process.stderr.write(`${error.message}\n${USAGE}\n`)
  process.exitCode = 1
} finally {
  rmSync(root, { recursive: true, force: true })
}
