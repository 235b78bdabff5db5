/**
 * The arguments of glusterfs and glusterfsd. They are GlusterFS's flags, so that scripts, mount(8)
 * and either glusterd can start Ashlar's programs. Source: glusterfsd/src/glusterfsd.c.
 */

import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import {
  GLUSTERD_PORT,
  type LogLevel,
  parseBoolean,
  parseLogLevel,
  SpecialPid,
  type TcpAddress,
  type UnixAddress,
  type TlsPaths,
} from '@ashlar/core'
import type { BridgeOptions } from '@ashlar/fuse'
import { plainHost } from '@ashlar/transport'
import {
  isKernelOption,
  type KernelOptions,
  kernelOptions,
  splitOptions,
} from './kernel-options.ts'

const RESTARTS_DEFAULT = 10

/** Invalid arguments. The message names the problem. */
export class UsageError extends Error {
  override name = 'UsageError'
}

export interface GlusterfsArguments {
  readonly mountpoint: string | undefined
  readonly servers: readonly (TcpAddress | UnixAddress)[]
  readonly volfileId: string | undefined
  /** Attempts per server to fetch the volfile. */
  readonly fetchAttempts: number | undefined
  readonly tls: TlsPaths
  readonly credentials: string | undefined
  readonly requireTls: boolean
  /** Whether connections to glusterd use TLS. Undefined: if the file `secure-access` exists. */
  readonly secureManagement: boolean | undefined
  readonly volfile: string | undefined
  readonly brickName: string | undefined
  readonly brickPort: number
  readonly pidFile: string | undefined
  readonly controlSocket: string | undefined
  readonly logFile: string | undefined
  readonly logLevel: LogLevel
  readonly noDaemon: boolean
  readonly debug: boolean
  readonly version: boolean
  readonly help: boolean
  readonly processName: string | undefined
  readonly readOnly: boolean
  readonly recover: boolean
  readonly restartsMax: number
  readonly kernel: KernelOptions
  /** The source that df and /proc/mounts show. */
  readonly displayName: string | undefined
  readonly oomScoreAdjustment: number | undefined
  /** Names of the given flags whose behaviour is missing. */
  readonly unsupported: readonly string[]
  readonly subdirectory: string | undefined
  readonly xlatorOptions: readonly string[]
  readonly bridge: BridgeOptions
}

const FLAG = { type: 'boolean' } as const
const TEXT = { type: 'string' } as const
const TEXTS = { type: 'string', multiple: true } as const

/** All flags, including those of GlusterFS that are accepted only for compatibility. */
const OPTIONS = {
  'volfile-server': { ...TEXTS, short: 's' },
  'volfile-server-port': TEXT,
  'volfile-server-transport': TEXT,
  'volfile-max-fetch-attempts': TEXT,
  'volfile-id': TEXT,
  credentials: TEXT,
  'require-tls': TEXT,
  'secure-mgmt': TEXT,
  'ssl-own-cert': TEXT,
  'ssl-private-key': TEXT,
  'ssl-ca-list': TEXT,
  volfile: { ...TEXT, short: 'f' },
  'log-file': { ...TEXT, short: 'l' },
  'log-level': { ...TEXT, short: 'L' },
  logger: TEXT,
  'log-format': TEXT,
  'log-buf-size': TEXT,
  'log-flush-timeout': TEXT,
  'pid-file': { ...TEXT, short: 'p' },
  'socket-file': { ...TEXT, short: 'S' },
  'no-daemon': { ...FLAG, short: 'N' },
  debug: FLAG,
  version: { ...FLAG, short: 'V' },
  help: { ...FLAG, short: '?' },
  'brick-name': TEXT,
  'brick-port': TEXT,
  'process-name': TEXT,
  'client-pid': TEXT,
  'xlator-option': TEXTS,
  'volume-name': TEXT,
  'read-only': FLAG,
  recover: FLAG,
  'recover-limit': TEXT,
  'recover-resend': TEXT,
  acl: FLAG,
  'no-acl': FLAG,
  selinux: FLAG,
  export: FLAG,
  capability: FLAG,
  worm: FLAG,
  'mac-compat': TEXT,
  'attribute-timeout': TEXT,
  'entry-timeout': TEXT,
  'negative-timeout': TEXT,
  'direct-io-mode': TEXT,
  'fopen-keep-cache': TEXT,
  'auto-invalidation': TEXT,
  'kernel-writeback-cache': TEXT,
  'attr-times-granularity': TEXT,
  'use-readdirp': TEXT,
  'gid-timeout': TEXT,
  'resolve-gids': FLAG,
  'background-qlen': TEXT,
  'congestion-threshold': TEXT,
  'lru-limit': TEXT,
  'invalidate-limit': TEXT,
  'inode-table-size': TEXT,
  'reader-thread-count': TEXT,
  'event-history': TEXT,
  'fuse-mountopts': TEXT,
  'fuse-flush-handle-interrupt': TEXT,
  'fuse-setlk-handle-interrupt': TEXT,
  'fuse-dev-eperm-ratelimit-ns': TEXT,
  'enable-ino32': TEXT,
  'subdir-mount': TEXT,
  'volume-id': TEXT,
  'aux-gfid-mount': FLAG,
  'thin-client': FLAG,
  'no-root-squash': TEXT,
  'oom-score-adj': TEXT,
  'uid-map-root': TEXT,
  'dump-fuse': TEXT,
  'use-event-history': TEXT,
  'localtime-logging': FLAG,
  'global-timer-wheel': FLAG,
  'print-exports': TEXT,
  'io-engine': TEXT,
  'global-threading': FLAG,
  'volfile-check': FLAG,
  'fs-display-name': TEXT,
} as const

type Values = {
  [K in keyof typeof OPTIONS]?: (typeof OPTIONS)[K] extends { multiple: true }
    ? string[]
    : (typeof OPTIONS)[K]['type'] extends 'boolean'
      ? boolean
      : string
}

/** Undefined if glusterfs has no such flag. */
export function flagType(name: string): 'string' | 'boolean' | undefined {
  return Object.hasOwn(OPTIONS, name) ? OPTIONS[name as keyof typeof OPTIONS].type : undefined
}

/** Throws UsageError. `--option value` and `--option=value` are the same. */
export function parseGlusterfsArguments(
  words: readonly string[],
  directory = '.',
): GlusterfsArguments {
  // A daemon changes its working directory to `/`.
  const absolute = (path: string | undefined): string | undefined =>
    path === undefined || path === '-' ? path : resolve(directory, path)
  let parsed: { values: Values; positionals: string[] }
  try {
    parsed = parseArgs({
      args: normalise(words),
      options: OPTIONS,
      allowPositionals: true,
      strict: true,
    })
  } catch (error) {
    throw new UsageError((error as Error).message)
  }
  const { values, positionals } = parsed
  if (positionals.length > 1)
    throw new UsageError(`one mount point at most: ${positionals.join(' ')}`)
  const port = portOf('volfile-server-port', values['volfile-server-port']) ?? GLUSTERD_PORT
  const level = values['log-level'] === undefined ? 'info' : parseLogLevel(values['log-level'])
  if (level === undefined)
    throw new UsageError(
      `log-level '${values['log-level']}' is none of TRACE, DEBUG, INFO, WARNING, ERROR, CRITICAL, NONE`,
    )
  return {
    mountpoint: absolute(positionals[0]),
    servers: (values['volfile-server'] ?? []).map(server => serverAddress(server, port)),
    volfileId: values['volfile-id']?.replace(/^\//, ''),
    fetchAttempts: attemptsOf(values['volfile-max-fetch-attempts']),
    credentials: absolute(values.credentials),
    requireTls: optional(values, 'require-tls') === true,
    secureManagement: optional(values, 'secure-mgmt'),
    tls: {
      certificateFile: absolute(values['ssl-own-cert']),
      keyFile: absolute(values['ssl-private-key']),
      authoritiesFile: absolute(values['ssl-ca-list']),
    },
    volfile: absolute(values.volfile),
    brickName: values['brick-name'],
    brickPort: portOf('brick-port', values['brick-port']) ?? 0,
    pidFile: absolute(values['pid-file']),
    controlSocket: absolute(values['socket-file']),
    logFile: absolute(values['log-file']),
    logLevel: values.debug === true ? 'debug' : level,
    noDaemon: values['no-daemon'] === true || values.debug === true,
    debug: values.debug === true,
    version: values.version === true,
    help: values.help === true,
    processName: values['process-name'],
    readOnly: values['read-only'] === true,
    recover: values.recover === true,
    restartsMax: restartsOf(values['recover-limit']),
    kernel: mountOptions(values['fuse-mountopts'] ?? ''),
    displayName: values['fs-display-name'],
    oomScoreAdjustment: oomScoreOf(values['oom-score-adj']),
    unsupported: UNSUPPORTED.filter(name => values[name] !== undefined),
    subdirectory: values['subdir-mount'],
    xlatorOptions: (values['xlator-option'] ?? []).map(xlatorOption),
    bridge: bridgeOptions(values),
  }
}

/** GlusterFS's place for logs: the mount point or brick path with dashes. */
export function logFileOf(args: GlusterfsArguments): string {
  if (args.logFile !== undefined) return args.logFile
  const directory = resolve(process.env['ASHLAR_LOGDIR'] ?? '/var/log/glusterfs')
  const dashed = (path: string): string => path.replace(/^\/+/, '').replaceAll('/', '-')
  if (isHealDaemon(args)) return `${directory}/glustershd.log`
  if (args.brickName !== undefined) return `${directory}/bricks/${dashed(args.brickName)}.log`
  return `${directory}/${dashed(args.mountpoint ?? '')}.log`
}

/** Name by which glusterd starts its self-heal daemon. */
export const HEAL_DAEMON = 'glustershd'

export function isHealDaemon(args: GlusterfsArguments): boolean {
  return args.processName === HEAL_DAEMON
}

/** 0, GlusterFS's default, sets no bound. */
function attemptsOf(text: string | undefined): number | undefined {
  const attempts = numberOf('volfile-max-fetch-attempts', text)
  if (attempts !== undefined && !Number.isInteger(attempts))
    throw new UsageError(`volfile-max-fetch-attempts '${text}' is not a whole number`)
  return attempts === 0 ? undefined : attempts
}

function xlatorOption(text: string): string {
  if (!/^[^.=]+\.[^=]+=/.test(text))
    throw new UsageError(`xlator-option '${text}' is not of the form TRANSLATOR.OPTION=VALUE`)
  return text
}

function mountOptions(text: string): KernelOptions {
  const options = splitOptions(text)
  const unknown = options.find(option => !isKernelOption(option))
  if (unknown !== undefined)
    throw new UsageError(`fuse-mountopts '${unknown}' is none of the generic options of mount(8)`)
  return kernelOptions(options)
}

/** Flags whose value is optional in GlusterFS: alone they mean "on". */
const OPTIONAL_VALUE =
  /^--(enable-ino32|fopen-keep-cache|mac-compat|auto-invalidation|direct-io-mode|event-history|kernel-writeback-cache|no-root-squash|require-tls|secure-mgmt|use-readdirp)$/

/** GlusterFS's parser takes `--acl=on` for a switch, and `--enable-ino32` without a value. */
function normalise(words: readonly string[]): string[] {
  return words.flatMap((word, at) => {
    if (OPTIONAL_VALUE.test(word)) {
      const next = words[at + 1] ?? ''
      return next === 'auto' || parseBoolean(next) !== undefined ? [word] : [`${word}=on`]
    }
    const [, name = '', value] = /^--([a-z-]+)=(.*)$/s.exec(word) ?? []
    if (flagType(name) !== 'boolean') return [word]
    const state = switchOf(name, value)
    if (state === 'on') return [`--${name}`]
    return name === 'acl' && state === 'off' ? ['--no-acl'] : []
  })
}

/** Flags that promise a behaviour which is missing here. They are accepted with a warning. */
const UNSUPPORTED = [
  'worm',
  'thin-client',
  'dump-fuse',
  'volume-name',
  'resolve-gids',
  'localtime-logging',
] as const

function restartsOf(text: string | undefined): number {
  if (text === undefined) return RESTARTS_DEFAULT
  if (/^[1-9]\d{0,2}$/.test(text)) return Number(text)
  throw new UsageError(`recover-limit '${text}' is not an integer from 1 to 999`)
}

function oomScoreOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  if (/^-?\d+$/.test(text) && Math.abs(Number(text)) <= 1000) return Number(text)
  throw new UsageError(`oom-score-adj '${text}' is not an integer from -1000 to 1000`)
}

function serverAddress(server: string, port: number): TcpAddress | UnixAddress {
  return server.startsWith('/') ? { path: server } : { host: plainHost(server), port }
}

function portOf(key: string, text: string | undefined): number | undefined {
  const port = numberOf(key, text)
  if (port === undefined || (Number.isInteger(port) && port <= 65_535)) return port
  throw new UsageError(`${key} '${text}' is not a port`)
}

function pidOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  if (/^-?\d{1,9}$/.test(text)) return Number(text)
  throw new UsageError(`client-pid '${text}' is not an integer`)
}

function numberOf(key: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  const value = Number(text)
  if (text.trim() === '' || !(value >= 0 && value <= Number.MAX_SAFE_INTEGER))
    throw new UsageError(`${key} '${text}' is not a number`)
  return value
}

function switchOf(key: string, text: string | undefined): 'on' | 'off' | 'auto' | undefined {
  if (text === undefined) return undefined
  if (text === 'auto') return 'auto'
  const isOn = parseBoolean(text)
  if (isOn !== undefined) return isOn ? 'on' : 'off'
  throw new UsageError(`${key} '${text}' is none of on, off, auto`)
}

function bridgeOptions(values: Values): BridgeOptions {
  const unsquashed =
    optional(values, 'no-root-squash') === true ? SpecialPid.NO_ROOT_SQUASH : undefined
  const all = {
    attributeTimeout: numberOf('attribute-timeout', values['attribute-timeout']),
    entryTimeout: numberOf('entry-timeout', values['entry-timeout']),
    negativeTimeout: numberOf('negative-timeout', values['negative-timeout']),
    directIoMode: switchOf('direct-io-mode', values['direct-io-mode']),
    fopenKeepCache: switchOf('fopen-keep-cache', values['fopen-keep-cache']),
    autoInvalidation: optional(values, 'auto-invalidation'),
    kernelWritebackCache: optional(values, 'kernel-writeback-cache'),
    useReaddirp: optional(values, 'use-readdirp'),
    resend: values.recover && switchOf('recover-resend', values['recover-resend']) !== 'off',
    acl: values['no-acl'] === true ? false : undefined,
    auxGfidMount: values['aux-gfid-mount'],
    selinux: values.selinux,
    export: values.export,
    gidTimeout: numberOf('gid-timeout', values['gid-timeout']),
    backgroundQueueLength: numberOf('background-qlen', values['background-qlen']),
    congestionThreshold: numberOf('congestion-threshold', values['congestion-threshold']),
    lruLimit: numberOf('lru-limit', values['lru-limit']),
    clientPid: pidOf(values['client-pid']) ?? unsquashed,
    uidMapRoot: numberOf('uid-map-root', values['uid-map-root']),
    enableIno32: optional(values, 'enable-ino32'),
  }
  return Object.fromEntries(
    Object.entries(all).filter(([, value]) => value !== undefined),
  ) as BridgeOptions
}

/** Undefined without the flag, and for `auto`: the default applies. */
function optional(values: Values, key: keyof Values): boolean | undefined {
  const text = values[key]
  return typeof text === 'string' && text !== 'auto' ? switchOf(key, text) === 'on' : undefined
}
