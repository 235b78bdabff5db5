// Builds the file tree that the system packages and the image contain.
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'
import { GROUP_PROFILES } from '../packages/glusterd/dist/model/options/groups.js'
import { bashCompletion } from './completion.mjs'
import { manPages } from './man-pages.mjs'
import { copyNode, renewCodeCaches } from './node.mjs'

const CHECKOUT = fileURLToPath(new URL('..', import.meta.url))
export const MANIFEST = JSON.parse(fs.readFileSync(join(CHECKOUT, 'package.json'), 'utf8'))
/** Holds the npm package, its dependencies and Node. */
export const PREFIX = '/usr/lib/ashlar'
export const LOGROTATE_RULE = '/etc/logrotate.d/ashlar'

export function packagingFile(name) {
  return fs.readFileSync(new URL(name, import.meta.url), 'utf8')
}

/** `nodeOptions`: the values of NODE_OPTIONS. */
export function stage(root, nodeOptions = {}) {
  const create = (path, action) => {
    fs.mkdirSync(dirname(join(root, path)), { recursive: true })
    action(join(root, path))
  }
  const write = (path, content) => create(path, file => fs.writeFileSync(file, content))
  const copy = (source, path) => create(path, file => fs.cpSync(source, file, { recursive: true }))
  const link = (target, path) => create(path, file => fs.symlinkSync(target, file))

  const license = copyNode(nodeOptions, join(root, PREFIX))
  write('/usr/share/doc/ashlar/LICENSE.node', license)
  copy(join(CHECKOUT, 'LICENSE'), '/usr/share/doc/ashlar/copyright')
  link(`../../../lib/ashlar/docs`, '/usr/share/doc/ashlar/manual')
  for (const name of ['README.md', 'CHANGELOG.md'])
    link(`../../../lib/ashlar/${name}`, `/usr/share/doc/ashlar/${name}`)
  // The README links its pages below this name.
  link('manual', '/usr/share/doc/ashlar/docs')
  for (const path of ['package.json', 'README.md', ...MANIFEST.files, ...runtimeDependencies()])
    copy(join(CHECKOUT, path), join(PREFIX, path))
  renewCodeCaches(join(root, PREFIX))

  for (const [name, path] of Object.entries(MANIFEST.bin)) {
    const script = fs.readFileSync(join(CHECKOUT, path), 'utf8')
    write(join(PREFIX, path), script.replace(/^(#!.* |exec )node\b/m, `$1${PREFIX}/node`))
    // mount(8) and umount(8) search /sbin for helpers.
    const isHelper = /^u?mount\./.test(name)
    const directory = isHelper ? '/sbin' : name === 'ashlar' ? '/usr/bin' : '/usr/sbin'
    link(join(PREFIX, path), join(directory, name))
  }

  for (const unit of ['glusterd.service', 'glusterfsd.service'])
    write(`/usr/lib/systemd/system/${unit}`, packagingFile(unit))
  write('/usr/lib/systemd/system-preset/80-ashlar.preset', packagingFile('ashlar.preset'))
  const dropIns = { 'nfs-ganesha': 'nfs-ganesha.conf', smbd: 'samba.conf', smb: 'samba.conf' }
  for (const [unit, file] of Object.entries(dropIns))
    write(`/usr/lib/systemd/system/${unit}.service.d/ashlar.conf`, packagingFile(file))
  write(LOGROTATE_RULE, packagingFile('logrotate'))
  write('/usr/share/bash-completion/completions/gluster', bashCompletion())
  link('gluster', '/usr/share/bash-completion/completions/ashlar')
  for (const [name, settings] of Object.entries(GROUP_PROFILES))
    write(`${PREFIX}/groups/${name}`, settings.map(pair => `${pair.join('=')}\n`).join(''))
  // The suffix avoids a conflict with the pages in the packages that libgfapi needs.
  for (const [name, page] of manPages(CHECKOUT, MANIFEST))
    write(`/usr/share/man/man8/${name}.8ashlar.gz`, gzipSync(page))
  // The checkout's modes depend on its owner's umask.
  execFileSync('chmod', ['-R', 'u=rwX,go=rX', root])
}

/** The directories of the npm package's dependencies and of theirs, relative to the checkout. */
function runtimeDependencies() {
  const directories = new Set([CHECKOUT])
  for (const directory of directories) {
    const manifest = JSON.parse(fs.readFileSync(join(directory, 'package.json'), 'utf8'))
    const { dependencies, optionalDependencies = {} } = manifest
    for (const name of Object.keys({ ...dependencies, ...optionalDependencies })) {
      const found = findInstalled(directory, name)
      if (found !== undefined) directories.add(found)
      else if (!(name in optionalDependencies)) throw new Error(`${name} is missing: run npm ci`)
    }
  }
  return [...directories].slice(1).map(directory => relative(CHECKOUT, directory))
}

function findInstalled(directory, name) {
  const candidate = join(directory, 'node_modules', name)
  if (fs.existsSync(candidate)) return candidate
  return relative(CHECKOUT, directory) === '' ? undefined : findInstalled(dirname(directory), name)
}
