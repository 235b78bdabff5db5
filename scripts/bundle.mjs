// Puts each program behind bin/ together from the hundreds of modules that it is made of, which Node takes most of a
// second to find and load one by one.
import { readdirSync, rmSync, statSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

const PROGRAMS = ['gluster', 'glusterd', 'glfsheal', 'glusterfs/main', 'glusterfs/mount-helper']
const COMPILED = fileURLToPath(new URL('../packages/cli/dist/', import.meta.url))
// As deep as `dist`: what lies beside it is found from both.
const TOGETHER = fileURLToPath(new URL('../packages/cli/programs/', import.meta.url))

const mtimeOf = path => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0
const PACKAGES = new URL('../packages/', import.meta.url)
const inputs = [
  new URL(import.meta.url),
  new URL('../package-lock.json', import.meta.url),
  ...readdirSync(PACKAGES).map(name => new URL(`${name}/dist/.tsbuildinfo`, PACKAGES)),
]
const outputs = PROGRAMS.map(program => `${TOGETHER}${program}.js`)
// Rewriting current bundles would break programs that are just loading them, such as those of parallel tests.
if (Math.min(...outputs.map(mtimeOf)) > Math.max(...inputs.map(mtimeOf))) process.exit(0)

rmSync(TOGETHER, { recursive: true, force: true })
await build({
  entryPoints: PROGRAMS.map(program => `${COMPILED}${program}.js`),
  outbase: COMPILED,
  outdir: TOGETHER,
  bundle: true,
  splitting: true,
  format: 'esm',
  platform: 'node',
  target: 'node20',
  // They load files of their own.
  external: ['koffi', 'pino'],
  // `require` is for modules of others that are not ESM yet. The global `Buffer` is a getter, called at each use.
  banner: {
    js: `import { createRequire as requireFrom } from 'node:module'
const require = requireFrom(import.meta.url)
const { Buffer } = globalThis`,
  },
  logLevel: 'warning',
})
