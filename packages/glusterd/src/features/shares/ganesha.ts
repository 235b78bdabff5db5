/** NFS-Ganesha as a gateway: its VFS module over mounts. Facts: Ganesha 4.3's src/FSAL/localfs.c. */

import { existsSync, statSync } from 'node:fs'
import { readdir, readlink } from 'node:fs/promises'
import { sendSignal } from '../../system/launcher.ts'
import { type Gateway, hasLibrary, type MountedShare, runningPid } from './gateway.ts'

const INCLUDE_FILE = '/etc/ganesha/ashlar.conf'
const PROGRAM = 'ganesha.nfsd'
const PID_FILES = ['/run/ganesha/ganesha.pid', '/run/ganesha.pid']
/** Of `Grace_Period`, in ganesha-core-config(8). */
const GRACE_SECONDS_DEFAULT = 90
const GLOBAL_BLOCKS = [
  { names: /\bNFS_CORE_PARAM\b/i, text: 'NFS_CORE_PARAM { Mount_Path_Pseudo = true; }' },
  // The bricks notify the mount of changes, but nothing notifies Ganesha's cache of listings.
  { names: /\b(MDCACHE|CACHEINODE)\b/i, text: 'MDCACHE { Dir_Chunk = 0; }' },
  // A client maps owner names to the anonymous user unless it has the server's idmap domain and users.
  { names: /\bNFSV4\s*\{/i, text: 'NFSV4 { Only_Numeric_Owners = true; }' },
]

export const GANESHA: Gateway = {
  title: 'NFS-Ganesha',
  mainFile: '/etc/ganesha/ganesha.conf',
  includeFile: INCLUDE_FILE,
  includeLine: `%include "${INCLUDE_FILE}"`,
  // Ganesha's write verifier outlives the mount, so clients would not resend the writes that a crash loses.
  mountFlags: ['--export', '--xlator-option=*-write-behind.pass-through=on'],
  unit: () => 'nfs-ganesha',
  missingPackages: () => [
    ...(existsSync('/usr/bin/ganesha.nfsd') ? [] : ['nfs-ganesha']),
    ...(hasLibrary('ganesha/libfsalvfs.so') ? [] : ['nfs-ganesha-vfs']),
  ],
  defines: (main, name) =>
    [...main.matchAll(/^[^#\n]*\bPseudo\s*=\s*"?\/([\w.-]+)"?\s*;/gim)].some(
      match => match[1] === name,
    ),
  render: (shares, main) => globalBlocks(main) + shares.map(exportBlock).join(''),
  pid: () => runningPid(PROGRAM, PID_FILES),
  notices: graceNotices,
  reload: async pid => void sendSignal(pid, 'SIGHUP'),
  /** Ganesha keeps the root of an exported file system open. Descriptors may close during the search. */
  async holds(pid, path) {
    const directory = `/proc/${pid}/fd`
    for (const fd of await readdir(directory).catch(() => []))
      if ((await readlink(`${directory}/${fd}`).catch(() => '')) === path) return true
    return false
  },
}

/** The operator's configuration, without its comments and our include line. */
function ownText(main: string): string {
  return main.replace(GANESHA.includeLine, '').replaceAll(/#.*/g, '')
}

/** Ganesha allows each of them once, and they affect all exports, so the operator's settings win. */
function globalBlocks(main: string): string {
  const own = ownText(main)
  if (/%(include|dir|url)|\bEXPORT\s*\{/i.test(own)) return ''
  return GLOBAL_BLOCKS.flatMap(({ names, text }) => (names.test(own) ? [] : `${text}\n`)).join('')
}

/** Ganesha offers its state only over D-Bus, so this is an estimate from the time of its start. */
function graceNotices(main: string, nowMs: number): string[] {
  const own = ownText(main)
  const pidFile = PID_FILES.find(file => runningPid(PROGRAM, [file]) !== undefined)
  const start = pidFile && statSync(pidFile, { throwIfNoEntry: false })?.mtimeMs
  if (!start || /\bGraceless\s*=\s*"?(true|yes|on)/i.test(own)) return []
  const seconds = Number(/\bGrace_Period\s*=\s*(\d+)/i.exec(own)?.[1] ?? GRACE_SECONDS_DEFAULT)
  const left = Math.ceil(seconds - (nowMs - start) / 1000)
  if (left <= 0) return []
  return [
    `NFS-Ganesha has just started. Its grace period can delay opens and locks for about ${left} s more.`,
  ]
}

/**
 * A handle includes the mount's device number, whose minor differs from mount to mount. `Major64`
 * leaves the minor out. All FUSE mounts have the major 0, so only one export can use it.
 */
function exportBlock({ share, path }: MountedShare): string {
  const clients = share.hosts.flatMap(host => {
    // Ganesha's parser rejects a prefix length of 0, or of three digits.
    if (!host.endsWith('/0')) return host.replace(/\/128$/, '')
    return host.includes(':') ? ['::/1', '8000::/1'] : ['0.0.0.0/1', '128.0.0.0/1']
  })
  return `
EXPORT {
  Export_Id = ${share.exportId};
  Filesystem_Id = ${share.exportId}.1;
  Path = "${path}";
  Pseudo = "/${share.name}";
  Access_Type = None;
  Squash = ${share.rootSquash ? 'Root_Squash' : 'No_Root_Squash'};
  SecType = sys;
  PrivilegedPort = ${share.privilegedPorts === true};
  Attr_Expiration_Time = 0;
  CLIENT { Clients = ${clients.join(', ')}; Access_Type = ${share.readOnly ? 'RO' : 'RW'}; }
  FSAL { Name = VFS;${share.lastingHandles ? ' fsid_type = Major64;' : ''} }
}
`
}
