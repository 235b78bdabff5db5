/** Samba as a gateway: plain shares over mounts. Facts: smb.conf(5), and the manual pages of the modules. */

import { execFile, spawnSync } from 'node:child_process'
import { existsSync, statSync } from 'node:fs'
import { promisify } from 'node:util'
import { type Gateway, hasLibrary, type MountedShare, runningPid } from './gateway.ts'
import type { Share } from './records.ts'
import { type Globals, globalsOf, sectionsOf, withIncludes } from './smb-conf.ts'

const SMBD = '/usr/sbin/smbd'
const INCLUDE_FILE = '/etc/samba/ashlar.conf'
/**
 * `fileid` gives a file the same identity in all shares of its volume, so that their share modes
 * conflict. It inspects only the share's own mount, because another one may hang.
 */
const MODULES = ['acl_xattr', 'fruit', 'streams_xattr', 'shadow_copy2', 'fileid']
/** Searches for another spelling of a name on the bricks. Without it, Samba lists the directory for each create. */
export const SEARCH_MODULE = 'glusterfs_fuse'
/** A share keeps these if [global] has them. Others could replace the way in which files are stored. */
const OPERATOR_MODULES = ['audit', 'extd_audit', 'full_audit', 'recycle', 'virusfilter']
/**
 * Finder's metadata stays where a share without `fruit` has it. The `._` files that hold resource
 * forks are not listed: each vanishes with its file, and a client that deletes a folder would then
 * fail.
 */
const FRUIT_DEFAULTS = {
  'fruit:metadata': 'stream',
  'fruit:veto_appledouble': 'yes',
  'fruit:convert_adouble': 'no',
}
/** Keeps the parameters that follow the include line out of the last share. */
const LAST_SECTION = '\n[ashlar end]\n  available = no\n  browseable = no\n'
const ENCRYPT_PARAMETERS = ['server smb encrypt', 'smb encrypt']
const CONTROL_MS_MAX = 20_000
const VERSION_MS_MAX = 5_000

export const SAMBA: Gateway = {
  title: 'Samba',
  mainFile: '/etc/samba/smb.conf',
  includeFile: INCLUDE_FILE,
  includeLine: `include = ${INCLUDE_FILE}`,
  mountFlags: ['--xlator-option=*-md-cache.cache-samba-metadata=on'],
  unit: () => (existsSync('/etc/debian_version') ? 'smbd' : 'smb'),
  missingPackages() {
    if (!existsSync(SMBD)) return ['samba']
    return MODULES.every(hasModule) ? [] : ['samba-vfs-modules']
  },
  defines: (main, name) => sectionsOf(withIncludes(main, INCLUDE_FILE)).has(name.toLowerCase()),
  conflict(main, { encrypt }) {
    if (encrypt !== true) return undefined
    const value = globalsOf(withIncludes(main, INCLUDE_FILE))(...ENCRYPT_PARAMETERS) ?? ''
    if (!/^(off|no|false|0|disabled)$/i.test(value)) return undefined
    return `The share requires encryption, but [global] of smb.conf has 'server smb encrypt = ${value}'. Remove that line, or set 'encrypt off' for the share`
  },
  render(shares, main) {
    const globals = globalsOf(withIncludes(main, INCLUDE_FILE))
    const version = installedVersion()
    const sections = shares.map(each => section(each, globals) + mkdirParameter(version))
    return globalSection(shares, version) + sections.join('') + LAST_SECTION
  },
  pid: () => runningPid('smbd', ['/run/samba/smbd.pid', '/run/smbd.pid']),
  async reload(_pid, before, after) {
    await control('reload-config')
    // Samba checks hosts, users and `read only` only when a client connects.
    const current = comparableSections(after)
    for (const [name, text] of comparableSections(before))
      if (name !== 'global' && current.get(name) !== text) await control('close-share', name)
  },
}

export function hasModule(name: string): boolean {
  return hasLibrary(`samba/vfs/${name}.so`)
}

/**
 * These parameters differ from those of earlier releases, and an upgrade must not disconnect the
 * clients.
 */
function comparableSections(text: string): Map<string, string> {
  const changed = /^ *(level2 oplocks|fruit:veto_appledouble|vfs mkdir use tmp name) =.*\n/gm
  return sectionsOf(text.replaceAll(changed, ''))
}

/**
 * Earlier versions complain of the parameters that 4.22 has added. An unknown version counts as a
 * later one.
 */
function isFrom422(version: string): boolean {
  return Number(/^Version 4\.(\d+)/m.exec(version)?.[1] ?? Infinity) >= 22
}

/** From 4.22 on, Samba grants leases on directories whatever a share's `oplocks` says. */
export function globalSection(shares: readonly MountedShare[], version: string): string {
  if (!isFrom422(version) || shares.every(({ share }) => share.leases === true)) return ''
  return '\n[global]\n  smb3 directory leases = no\n'
}

/**
 * From 4.22 on, Samba creates a folder under a temporary name and renames it. WORM refuses that
 * rename, and so does a distributed volume while a brick is down.
 */
export function mkdirParameter(version: string): string {
  return isFrom422(version) ? '  vfs mkdir use tmp name = no\n' : ''
}

let installed = { ctimeMs: 0, version: '' }

/** Runs smbd only when it has been replaced. */
function installedVersion(): string {
  const ctimeMs = statSync(SMBD, { throwIfNoEntry: false })?.ctimeMs ?? 0
  if (ctimeMs !== installed.ctimeMs) {
    const { stdout, status } = spawnSync(SMBD, ['--version'], { timeout: VERSION_MS_MAX })
    installed = { ctimeMs, version: status === 0 ? String(stdout) : '' }
  }
  return installed.version
}

function control(...words: string[]): Promise<unknown> {
  return promisify(execFile)('smbcontrol', ['smbd', ...words], { timeout: CONTROL_MS_MAX })
}

/** In the order of their stack. */
function modulesOf({ fruit, nameSearch }: Share, globals: Globals): string[] {
  const inheritable = fruit === true ? [...OPERATOR_MODULES, 'catia'] : OPERATOR_MODULES
  const listed = globals('vfs objects', 'vfs object')?.split(/[\s,]+/) ?? []
  return [
    ...listed.filter(name => inheritable.includes(name)),
    ...MODULES.filter(name => name !== 'fruit' || fruit === true),
    ...(nameSearch === true && hasModule(SEARCH_MODULE) ? [SEARCH_MODULE] : []),
  ]
}

/** Empty lists are written too: at a reload Samba keeps the value of a parameter that is left out. */
function section({ share, volume, path }: MountedShare, globals: Globals): string {
  const snapshots = volume.options.get('features.snapshot-directory') ?? ''
  const encrypt = share.encrypt === true ? 'required' : globals(...ENCRYPT_PARAMETERS)
  const fruit = Object.entries(share.fruit === true ? FRUIT_DEFAULTS : {}).map(
    ([name, value]) => `  ${name} = ${globals(name) ?? value}\n`,
  )
  return `
[${share.name}]
  path = ${path}
  read only = ${share.readOnly ? 'yes' : 'no'}
  write list =
  guest ok = no
  valid users = ${share.users.map(user => `"${user}",`).join(' ')}
  hosts allow = ${share.hosts.join(' ')}
  hosts deny = ${share.hosts.length > 0 ? 'ALL' : ''}
  smb encrypt = ${encrypt ?? 'default'}
  oplocks = ${share.leases === true ? 'yes' : 'no'}
  level2 oplocks = ${share.leases === true ? (globals('level2 oplocks') ?? 'yes') : 'no'}
  kernel share modes = no
  vfs objects = ${modulesOf(share, globals).join(' ')}
  fileid:algorithm = fsname
  fileid:mntdir allow = ${path}
  shadow:mountpoint = ${path}
  shadow:snapdir = ${/^[\w.-]+$/.test(snapshots) ? snapshots : '.snaps'}
  shadow:snapprefix = .*
  shadow:delimiter = _GMT
  shadow:format = _GMT-%Y.%m.%d-%H.%M.%S
  shadow:sort = desc
${fruit.join('')}`
}
