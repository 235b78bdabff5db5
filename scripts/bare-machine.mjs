// Usage: bare-machine.mjs COMMAND [ARGUMENT …]
// Runs a command as on a fresh Debian machine that has only Node. In a private mount namespace, an
// overlay of /usr hides every package that such a machine can lack. Needs root.
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, linkSync, mkdirSync, mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'

const SYSTEM_PATH = '/usr/sbin:/usr/bin:/sbin:/bin'
const FIELDS = ['Package', 'Essential', 'Priority', 'Section', 'Pre-Depends', 'Depends']

function installedPackages() {
  const format = `${[...FIELDS, 'db-fsys:Files'].map(field => `\${${field}}`).join('\t')}\f`
  const text = execFileSync('dpkg-query', ['--show', `--showformat=${format}`], {
    encoding: 'utf8',
    maxBuffer: 2 ** 30,
  })
  return text
    .split('\f')
    .slice(0, -1)
    .map(record => {
      const [name, essential, priority, section, preDepends, depends, files] = record.split('\t')
      return {
        name,
        isBase: essential === 'yes' || priority === 'required',
        isLibrary: section === 'libs',
        needs: `${preDepends},${depends}`.match(/(?<=^|[,|] ?)[\w.+-]+/g) ?? [],
        files: files.match(/\/.*/g) ?? [],
      }
    })
}

/** Debian's base packages with their dependencies, Node, and the libraries that Node may load. */
function visiblePackages(packages) {
  const byName = new Map(packages.map(each => [each.name, each]))
  const base = new Set(packages.filter(each => each.isBase))
  for (const { needs } of base)
    for (const name of needs) if (byName.has(name)) base.add(byName.get(name))
  return packages.filter(
    each => base.has(each) || each.isLibrary || each.files.includes(process.execPath),
  )
}

/** The topmost files and directories below /usr that no visible package owns. */
function hiddenPaths() {
  const packages = installedPackages()
  const filesOf = owners => new Set(owners.flatMap(each => each.files))
  const hidden = filesOf(packages).difference(filesOf(visiblePackages(packages)))
  const paths = hidden
    .values()
    .filter(path => !hidden.has(dirname(path)) && existsSync(path))
    // dpkg lists /bin/ip, although /bin is a link to /usr/bin.
    .map(path => join(realpathSync(dirname(path)), basename(path)))
    // /usr/local belongs to the administrator, who may have put Node there.
    .filter(path => /^\/usr\/(?!local\b)/.test(path))
  return new Set(paths)
}

const command = process.argv.slice(2)
if (command.length === 0) throw new Error('usage: bare-machine.mjs COMMAND [ARGUMENT …]')
// Ctrl-C ends the command, and this process then removes the layer.
process.on('SIGINT', () => {})
const layer = mkdtempSync(join(tmpdir(), 'ashlar-hidden-'))
try {
  // In a layer of overlayfs, the character device 0:0 hides the lower file of its name.
  const whiteout = join(layer, 'whiteout')
  execFileSync('mknod', [whiteout, 'c', '0', '0'])
  process.umask(0o022)
  mkdirSync(join(layer, 'usr'))
  for (const path of hiddenPaths()) {
    mkdirSync(join(layer, dirname(path)), { recursive: true })
    linkSync(whiteout, join(layer, path))
  }
  const script = 'mount -t overlay -o "lowerdir=$0/usr:/usr" overlay /usr && exec "$@"'
  const { status } = spawnSync('unshare', ['--mount', 'sh', '-c', script, layer, ...command], {
    stdio: 'inherit',
    // The caller's PATH can lead to further programs, such as those of pyenv.
    env: { ...process.env, PATH: `${dirname(process.execPath)}:${SYSTEM_PATH}` },
  })
  process.exitCode = status ?? 1
} finally {
  rmSync(layer, { recursive: true })
}
