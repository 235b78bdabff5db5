/**
 * The arguments that mount(8) gives its helper, translated to flags of glusterfs.
 * Option names: xlators/mount/fuse/utils/mount.glusterfs.in.
 */

import { statSync } from 'node:fs'
import { isIPv6 } from 'node:net'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { parseBoolean, parseLogLevel } from '@ashlar/core'
import { flagType, UsageError } from './arguments.ts'
import { isKernelOption, splitOptions } from './kernel-options.ts'

/** Flags that the source replaces, that serve no mount, or that would keep mount(8) waiting. */
const NO_MOUNT_OPTION =
  /^(volfile(-id|-server)?|brick-(name|port)|print-exports|no-daemon|debug|help|version)$/
const ALIASES: ReadonlyMap<string, string> = new Map([
  ['loglevel', 'log-level'],
  ['logfile', 'log-file'],
  ['server-port', 'volfile-server-port'],
  ['fetch-attempts', 'volfile-max-fetch-attempts'],
  ['backupvolfile-server', 'backup-volfile-servers'],
])
/** Options for mount(8), systemd and other tools that read fstab. */
const USERSPACE =
  /^(defaults|_netdev|(no)?(auto|users?|owner|group)|nofail|nobootwait|u?helper|comment.*|[xX]-.*)$/
/** GlusterFS's options that only tune or debug its own client. */
const IGNORED = /^(mem-accounting|log-server|log-port|volfile-check|transport)$/
/** GlusterFS's options whose behaviour is missing here: accepted with a warning. */
const UNSUPPORTED = /^(auto_unmount|halo-(enabled|max-latency|m(ax|in)-replicas))$/

const SERVER = '(?:/[^:,]+|[^/,]*)'
const SOURCE = new RegExp(
  `^(?!:[^:])(${SERVER}(?:,${SERVER})*):/*(snaps/[^/:]+/[^/:]+|[^/:]+)(/.*)?$`,
  's',
)

export interface MountRequest {
  /** As typed: the kernel lists the mount under it, and `mount -a` compares it with fstab. */
  readonly source: string
  readonly servers: readonly string[]
  /** Undefined if the source is a volfile. */
  readonly volume: string | undefined
  readonly mountpoint: string
  /** Flags of glusterfs, without the servers and the volume. */
  readonly flags: readonly string[]
  /** The options that the kernel applies; a remount can change only these. */
  readonly kernel: readonly string[]
  readonly warnings: readonly string[]
  readonly remount: boolean
  /** `-f`: check everything, mount nothing. */
  readonly fake: boolean
  readonly verbose: boolean
}

const HELPER_FLAGS = {
  options: { type: 'string', short: 'o', multiple: true },
  types: { type: 'string', short: 't' },
  namespace: { type: 'string', short: 'N' },
  fake: { type: 'boolean', short: 'f' },
  'no-mtab': { type: 'boolean', short: 'n' },
  sloppy: { type: 'boolean', short: 's' },
  verbose: { type: 'boolean', short: 'v' },
  'read-only': { type: 'boolean', short: 'r' },
  rw: { type: 'boolean', short: 'w' },
} as const

/** Parses `SOURCE DIRECTORY [-sfnvrw] [-t TYPE] [-o OPTIONS]`. Throws UsageError. */
export function parseMountWords(words: readonly string[]): MountRequest {
  const { values, positionals } = parseHelperFlags(words)
  const [source, mountpoint] = positionals
  if (source === undefined || mountpoint === undefined || positionals.length > 2)
    throw new UsageError('name a volume and a mount point')
  if (values.namespace !== undefined)
    throw new UsageError('-N is not supported: run mount inside the namespace, with nsenter')
  const options = (values.options ?? []).flatMap(splitOptions)
  if (values['read-only'] === true) options.push('ro')
  const { servers, volume, flags } = parseSource(source)
  const kernel: string[] = []
  const warnings: string[] = []
  for (const option of options) {
    const [, word = '', value] = /^([^=]*)(?:=(.*))?$/s.exec(option) ?? []
    const key = ALIASES.get(word) ?? word
    const type = NO_MOUNT_OPTION.test(key) ? undefined : flagType(key)
    if (isKernelOption(option)) kernel.push(option)
    else if (key === 'fuse-mountopts') kernel.push(...fuseOptions(value ?? ''))
    else if (key === 'backup-volfile-servers') servers.push(...backupServers(value ?? '', warnings))
    else if (option === 'noacl') flags.push('--no-acl')
    else if (key === 'root-squash') flags.push(`--no-root-squash=${opposite(value ?? 'on')}`)
    else if (key === 'log-level' && parseLogLevel(value ?? '') === undefined)
      warnings.push(`the log level '${value ?? ''}' is not known: INFO is used`)
    else if (option === 'transport=rdma') warnings.push('RDMA is not supported: TCP is used')
    else if (UNSUPPORTED.test(key)) warnings.push(`the option '${key}' has no effect in Ashlar`)
    else if (key === 'remount' || USERSPACE.test(key) || IGNORED.test(key)) continue
    else if (type === 'string') flags.push(`--${key}=${value ?? 'on'}`)
    else if (type === 'boolean') flags.push(value === undefined ? `--${key}` : `--${key}=${value}`)
    else if (values.sloppy === true) warnings.push(`the unknown option '${option}' is ignored`)
    else throw new UsageError(`the mount option '${option}' is not known`)
  }
  if (kernel.length > 0) flags.push(`--fuse-mountopts=${kernel.join(',')}`)
  return {
    source,
    servers: servers.filter(name => name !== ''),
    volume,
    mountpoint: resolve(mountpoint),
    flags,
    kernel,
    warnings,
    remount: options.includes('remount'),
    fake: values.fake === true,
    verbose: values.verbose === true,
  }
}

function parseHelperFlags(words: readonly string[]) {
  try {
    return parseArgs({ args: [...words], options: HELPER_FLAGS, allowPositionals: true })
  } catch (error) {
    throw new UsageError((error as Error).message)
  }
}

/**
 * `SERVER[,SERVER…]:[/][snaps/SNAPSHOT/]VOLUME[/SUBDIRECTORY]`, or the path of a volfile. A server
 * is a host, or the absolute path of glusterd's Unix socket.
 */
function parseSource(source: string): {
  servers: string[]
  volume: string | undefined
  flags: string[]
} {
  const isVolfile = source.startsWith('/') && isFile(source)
  const [, servers, volume, path = ''] = isVolfile ? [] : (SOURCE.exec(source) ?? [])
  if (servers === undefined) {
    if (isFile(source)) return { servers: [], volume, flags: [`--volfile=${resolve(source)}`] }
    throw new UsageError(`'${source}' is not of the form SERVER:/VOLUME, nor a volfile`)
  }
  const subdirectory = path.replace(/\/+$/, '')
  const flags = subdirectory === '' ? [] : [`--subdir-mount=${subdirectory}`]
  return { servers: servers.split(','), volume, flags }
}

function isFile(path: string): boolean {
  try {
    return statSync(path).isFile()
  } catch {
    return false
  }
}

/** Colons separate the servers, so an IPv6 address needs brackets unless it stands alone. */
function backupServers(value: string, warnings: string[]): string[] {
  // mount(8) passes the quotation marks of fstab on.
  const list = value.replace(/^"(.*)"$/s, '$1')
  if (isIPv6(list)) return [list]
  const servers = list.match(/\[[^\]]*\]|[^:]+/g) ?? []
  // A number is a port, or a piece of an IPv6 address. The resolver would read it as an IPv4
  // address.
  const numbers = servers.filter(name => /^\d+$/.test(name))
  if (numbers.length > 0) {
    warnings.push(
      `'${numbers.join(':')}' in backup-volfile-servers is no server, and is ignored. ` +
        'Write IPv6 addresses in brackets, and a port as server-port',
    )
  }
  return servers.filter(name => !numbers.includes(name))
}

/** Colons separate the options, except in an SELinux context. */
function fuseOptions(value: string): string[] {
  return value.includes('context=') ? [value] : value.split(':')
}

function opposite(rootSquash: string): 'on' | 'off' {
  const isOn = parseBoolean(rootSquash)
  if (isOn === undefined) throw new UsageError(`root-squash '${rootSquash}' is neither on nor off`)
  return isOn ? 'off' : 'on'
}
