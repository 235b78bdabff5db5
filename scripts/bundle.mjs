// Bundles the programs and the library into packages/cli/programs, which is what the npm package ships.
// Unbundled, Node needs most of a second to load a program's hundreds of modules.
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { join, relative } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build } from 'esbuild'
import { BUILD_ID_LENGTH } from '../bin/bundled.mjs'
import { collectDeclarations } from './declarations.mjs'
import { licenseNotices } from './licenses.mjs'

const ROOT = fileURLToPath(new URL('..', import.meta.url))
const PACKAGES = join(ROOT, 'packages')
// Flat, and as deep as packages/cli/dist, so that paths relative to a module work in both.
const OUTPUT = join(PACKAGES, 'cli/programs')
const NOTICES = join(OUTPUT, 'THIRD-PARTY-LICENSES.txt')

const PROGRAMS = [
  'ashlar/main',
  'csi/main',
  'gluster',
  'glusterd',
  'glfsheal',
  'glusterfind/main',
  'gf-attach/main',
  'glusterfs/main',
  'glusterfs/mount-helper',
  'glusterfs/umount-helper',
]
const MODULES = {
  library: join(PACKAGES, 'client/dist/index.js'),
  'warm-worker': join(PACKAGES, 'sys/dist/warm-worker.js'),
}

/** Saves a code cache for each program that lacks one for this version of Node. */
function addCodeCaches() {
  const names = readdirSync(OUTPUT)
  // A cache that is saved after the modules have run also has the functions that they called.
  const code = `import { runBundle } from './bin/bundled.mjs'
    const { saveCache } = await runBundle(new URL(process.argv[1]))
    saveCache()`
  for (const bundle of names.filter(name => name.endsWith('.bundle'))) {
    if (names.some(name => name.startsWith(bundle) && name.includes(`-${process.version}-`)))
      continue
    const args = ['--input-type=module', '--eval', code, pathToFileURL(join(OUTPUT, bundle)).href]
    execFileSync(process.execPath, args, { cwd: ROOT, stdio: 'inherit' })
  }
}

const mtimeOf = path => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0
const inputs = [
  ...['bundle', 'declarations', 'licenses'].map(name => join(ROOT, `scripts/${name}.mjs`)),
  join(ROOT, 'package-lock.json'),
  ...readdirSync(PACKAGES).map(name => join(PACKAGES, name, 'dist/.tsbuildinfo')),
]
// The notices are written last. Rewriting current bundles would break programs that are just loading them,
// such as those of parallel tests.
if (mtimeOf(NOTICES) > Math.max(...inputs.map(mtimeOf))) {
  addCodeCaches()
  process.exit(0)
}

rmSync(OUTPUT, { recursive: true, force: true })
const common = {
  absWorkingDir: ROOT,
  outdir: OUTPUT,
  bundle: true,
  metafile: true,
  format: 'esm',
  platform: 'node',
  target: 'node26',
  logLevel: 'warning',
}
// The global `Buffer` is a getter, called at each use.
const LOCAL_BUFFER = 'const { Buffer } = globalThis;'

const modules = await build({
  ...common,
  entryPoints: MODULES,
  // koffi loads files of its own, so it is a dependency of the npm package.
  external: ['koffi'],
  banner: { js: LOCAL_BUFFER },
})

/**
 * Replaces the output's import and export statements, so that it can be the body of a function.
 * esbuild's CommonJS format would do that too, but it does not allow top-level await.
 */
const asFunctionBody = {
  name: 'function-body',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^[^.]/ }, ({ path, kind }) => {
      if (kind === 'entry-point') return { path: relative(ROOT, path), namespace: 'exported' }
      const external = isBuiltin(path) || path === 'koffi'
      return external && kind !== 'require-call' ? { path, namespace: 'required' } : undefined
    })
    onLoad({ filter: /./, namespace: 'required' }, ({ path }) => ({
      contents: `module.exports = require('${path}')`,
    }))
    onLoad({ filter: /./, namespace: 'exported' }, ({ path }) => ({
      contents: `import * as program from './${path}'; bundle.exports = program`,
      resolveDir: ROOT,
    }))
  },
}

// Each program is one function expression, which bin/bundled.mjs calls.
const programs = await build({
  ...common,
  entryPoints: Object.fromEntries(
    PROGRAMS.map(name => [name.replace('/', '-'), join(PACKAGES, `cli/dist/${name}.js`)]),
  ),
  plugins: [asFunctionBody],
  outExtension: { '.js': '.bundle' },
  external: ['koffi'],
  define: { 'import.meta.url': 'bundle.url' },
  banner: { js: `(async function (bundle, require) {'use strict'; ${LOCAL_BUFFER}` },
  footer: { js: '})' },
  write: false,
})

// By this id glusterd tells which processes run other code than is installed.
const hash = createHash('sha256')
for (const { contents } of programs.outputFiles) hash.update(contents)
const id = hash.digest('hex').slice(0, BUILD_ID_LENGTH)
writeFileSync(join(OUTPUT, 'BUILD'), id)

/** esbuild leaves other characters in comments and regular expressions. One of them doubles the source's size in memory. */
const toAscii = text =>
  text.replace(/[\x80-\uffff]/g, each => `\\u${each.charCodeAt(0).toString(16).padStart(4, '0')}`)

for (const { path, text } of programs.outputFiles) writeFileSync(path, `${toAscii(text)}// ${id}`)
addCodeCaches()
collectDeclarations(PACKAGES, 'client', join(OUTPUT, 'types'))
const bundled = [modules, programs].flatMap(({ metafile }) => Object.keys(metafile.inputs))
writeFileSync(NOTICES, licenseNotices(ROOT, bundled))
