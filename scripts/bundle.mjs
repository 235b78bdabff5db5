// Bundles the programs and the library into packages/cli/programs, which is what the npm package ships.
// Unbundled, Node needs most of a second to load a program's hundreds of modules.
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { collectDeclarations } from './declarations.mjs'
import { licenseNotices } from './licenses.mjs'

const ROOT = fileURLToPath(new URL('..', import.meta.url))
const PACKAGES = join(ROOT, 'packages')
// Flat, and as deep as packages/cli/dist, so that paths relative to a module work in both.
const OUTPUT = join(PACKAGES, 'cli/programs')
const NOTICES = join(OUTPUT, 'THIRD-PARTY-LICENSES.txt')

const PROGRAMS = [
  'ashlar/main',
  'gluster',
  'glusterd',
  'glfsheal',
  'glusterfind/main',
  'gf-attach/main',
  'glusterfs/main',
  'glusterfs/mount-helper',
]
const ENTRY_POINTS = {
  ...Object.fromEntries(
    PROGRAMS.map(name => [name.replace('/', '-'), join(PACKAGES, `cli/dist/${name}.js`)]),
  ),
  library: join(PACKAGES, 'client/dist/index.js'),
  'warm-worker': join(PACKAGES, 'sys/dist/warm-worker.js'),
}

const mtimeOf = path => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0
const inputs = [
  ...['bundle', 'declarations', 'licenses'].map(name => join(ROOT, `scripts/${name}.mjs`)),
  join(ROOT, 'package-lock.json'),
  ...readdirSync(PACKAGES).map(name => join(PACKAGES, name, 'dist/.tsbuildinfo')),
]
// The notices are written last. Rewriting current bundles would break programs that are just loading them,
// such as those of parallel tests.
if (mtimeOf(NOTICES) > Math.max(...inputs.map(mtimeOf))) process.exit(0)

rmSync(OUTPUT, { recursive: true, force: true })
const { metafile } = await build({
  absWorkingDir: ROOT,
  entryPoints: ENTRY_POINTS,
  outdir: OUTPUT,
  bundle: true,
  splitting: true,
  metafile: true,
  format: 'esm',
  platform: 'node',
  target: 'node20',
  // They load files of their own, so they are the npm package's dependencies.
  external: ['koffi', 'pino'],
  // `require` is for CommonJS dependencies. The global `Buffer` is a getter, called at each use.
  banner: {
    js: `import { createRequire as requireFrom } from 'node:module'
const require = requireFrom(import.meta.url)
const { Buffer } = globalThis`,
  },
  logLevel: 'warning',
})
// By this id glusterd tells which processes run other code than is installed.
const hash = createHash('sha256')
for (const name of readdirSync(OUTPUT).toSorted()) hash.update(readFileSync(join(OUTPUT, name)))
writeFileSync(join(OUTPUT, 'BUILD'), hash.digest('hex').slice(0, 16))
collectDeclarations(PACKAGES, 'client', join(OUTPUT, 'types'))
writeFileSync(NOTICES, licenseNotices(ROOT, Object.keys(metafile.inputs)))
