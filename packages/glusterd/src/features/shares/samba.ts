/** Samba as a gateway: plain shares over mounts. Facts: smb.conf(5), vfs_shadow_copy2(8). */

import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { promisify } from 'node:util'
import { readIfPresent } from '../../system/files.ts'
import { type Gateway, hasLibrary, type MountedShare, runningPid } from './gateway.ts'

const INCLUDE_FILE = '/etc/samba/ashlar.conf'
const MODULES = ['acl_xattr', 'streams_xattr', 'shadow_copy2']
/** Searches for another spelling of a name on the bricks. Without it, Samba lists the directory for each create. */
const SEARCH_MODULE = 'glusterfs_fuse'
/** Keeps the parameters that follow the include line out of the last share. */
const LAST_SECTION = '\n[ashlar end]\n  available = no\n  browseable = no\n'
const CONTROL_MS_MAX = 20_000

export const SAMBA: Gateway = {
  title: 'Samba',
  mainFile: '/etc/samba/smb.conf',
  includeFile: INCLUDE_FILE,
  includeLine: `include = ${INCLUDE_FILE}`,
  mountFlags: ['--xlator-option=*-md-cache.cache-samba-metadata=on'],
  unit: () => (existsSync('/etc/debian_version') ? 'smbd' : 'smb'),
  missingPackages() {
    if (!existsSync('/usr/sbin/smbd')) return ['samba']
    return MODULES.every(name => hasLibrary(`samba/vfs/${name}.so`)) ? [] : ['samba-vfs-modules']
  },
  defines: (main, name) => sectionsOf(withIncludes(main)).has(name.toLowerCase()),
  render: shares => shares.map(section).join('') + LAST_SECTION,
  pid: () => runningPid('smbd', ['/run/samba/smbd.pid', '/run/smbd.pid']),
  async reload(_pid, before, after) {
    await control('reload-config')
    // Samba checks hosts, users and `read only` only when a client connects.
    const current = sectionsOf(after)
    for (const [name, text] of sectionsOf(before))
      if (current.get(name) !== text) await control('close-share', name)
  },
}

function control(...words: string[]): Promise<unknown> {
  return promisify(execFile)('smbcontrol', ['smbd', ...words], { timeout: CONTROL_MS_MAX })
}

/** Adds the operator's files that `main` includes. */
function withIncludes(main: string): string {
  const files = [...main.matchAll(/^\s*include\s*=\s*(\/.*\S)/gim)].flatMap(
    ([, file]) => file ?? [],
  )
  return [
    main,
    ...files.filter(file => file !== INCLUDE_FILE).map(file => readIfPresent(file)),
  ].join('\n')
}

/** The text of each section, by its name in lower case. */
function sectionsOf(text: string): Map<string, string> {
  const sections = text.split(/^\s*\[/m).slice(1)
  return new Map(
    sections.map(each => [each.slice(0, each.indexOf(']')).toLowerCase(), each.trim()]),
  )
}

/** Empty lists are written too: at a reload Samba keeps the value of a parameter that is left out. */
function section({ share, volume, path }: MountedShare): string {
  const snapshots = volume.options.get('features.snapshot-directory') ?? ''
  const modules = hasLibrary(`samba/vfs/${SEARCH_MODULE}.so`)
    ? [...MODULES, SEARCH_MODULE]
    : MODULES
  return `
[${share.name}]
  path = ${path}
  read only = ${share.readOnly ? 'yes' : 'no'}
  write list =
  guest ok = no
  valid users = ${share.users.map(user => `"${user}",`).join(' ')}
  hosts allow = ${share.hosts.join(' ')}
  hosts deny = ${share.hosts.length > 0 ? 'ALL' : ''}
  kernel share modes = no
  vfs objects = ${modules.join(' ')}
  shadow:mountpoint = ${path}
  shadow:snapdir = ${/^[\w.-]+$/.test(snapshots) ? snapshots : '.snaps'}
  shadow:snapprefix = .*
  shadow:delimiter = _GMT
  shadow:format = _GMT-%Y.%m.%d-%H.%M.%S
  shadow:sort = desc
`
}
