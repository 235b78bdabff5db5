// Bundles a Node into the staged tree.
import { execFileSync, spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { NODE_MAJOR_MIN } from '../bin/node-version.mjs'

export const NODE_OPTIONS = { node: { type: 'string' }, 'node-license': { type: 'string' } }
export const NODE_USAGE = '[--node PATH] [--node-license FILE]'

/** The libraries that the packages depend on. */
const SYSTEM_LIBRARY = /^lib(c|m|dl|rt|pthread|gcc_s|stdc\+\+|atomic)\.so|ld-linux/

/** Copies Node and its own libraries into `prefix`. Returns the text of its licence. */
export function copyNode({ node: given = process.execPath, 'node-license': licenseFile }, prefix) {
  checkVersion(given)
  const node = fs.realpathSync(given)
  const copy = join(prefix, 'node')
  fs.cpSync(node, copy)
  for (const path of ownLibraries(node))
    fs.cpSync(fs.realpathSync(path), join(prefix, 'lib', basename(path)))
  // A distribution's Node links to libnode, ICU and others, which the target machine would lack.
  const own = ownLibraries(copy)
  const others = librariesOf(copy).filter(
    ({ name, path }) => !SYSTEM_LIBRARY.test(name) && !own.includes(path),
  )
  if (others.length > 0)
    throw new Error(
      `${given} needs ${others.map(({ name }) => name).join(', ')}. Name a Node from nodejs.org with --node.`,
    )
  return fs.readFileSync(licenseFile ?? licenseOf(node), 'utf8')
}

/** Those that the binary finds relative to itself, through `$ORIGIN`. */
export function ownLibraries(node) {
  const origin = `${dirname(fs.realpathSync(node))}/`
  return librariesOf(node)
    .map(({ path }) => path)
    .filter(path => path.startsWith(origin))
}

/** A code cache is valid only for the version of Node that wrote it. */
export function renewCodeCaches(prefix) {
  const node = join(prefix, 'node')
  const programs = join(prefix, 'packages/cli/programs')
  const files = fs.readdirSync(programs).map(name => join(programs, name))
  const suffix = `-${versionOf(node)}-${process.arch}.cache`
  if (files.some(file => file.endsWith(suffix))) return
  const code = `import { runBundle } from './bin/bundled.mjs'
    const { saveCache } = await runBundle(new URL(process.argv[1]))
    saveCache()`
  for (const file of files) {
    if (file.endsWith('.cache')) fs.rmSync(file)
    if (file.endsWith('.bundle'))
      execFileSync(node, ['--input-type=module', '--eval', code, pathToFileURL(file).href], {
        cwd: prefix,
      })
  }
}

function versionOf(node) {
  return spawnSync(node, ['--version'], { encoding: 'utf8' }).stdout?.trim() ?? ''
}

function checkVersion(node) {
  const major = Number(/^v(\d+)\./.exec(versionOf(node))?.[1] ?? 0)
  if (major < NODE_MAJOR_MIN) throw new Error(`${node} is not Node ${NODE_MAJOR_MIN} or later`)
}

function librariesOf(binary) {
  const listing = execFileSync('ldd', [fs.realpathSync(binary)], { encoding: 'utf8' })
  return [...listing.matchAll(/^\s*(\S+) => (.*?)(?: \(0x\w+\))?$/gm)].map(([, name, path]) => ({
    name,
    path,
  }))
}

function licenseOf(node) {
  const prefix = dirname(dirname(node))
  const candidates = ['LICENSE', 'share/doc/nodejs/LICENSE', 'share/doc/nodejs/copyright']
  const found = candidates.map(path => join(prefix, path)).find(path => fs.existsSync(path))
  if (found === undefined)
    throw new Error(
      `Node's LICENSE file was not found below ${prefix}. Name it with --node-license FILE.`,
    )
  return found
}
