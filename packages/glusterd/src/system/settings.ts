/**
 * glusterd's paths and addresses. All are configurable, so that several glusterds can run on one
 * machine. The defaults are GlusterFS's.
 */

import { existsSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { GLUSTERD_PORT } from '@ashlar/core'

export interface Settings {
  /** Definitions of volumes and peers: /var/lib/glusterd. */
  readonly workDirectory: string
  /** Pid files and sockets: /var/run/gluster. */
  readonly runDirectory: string
  /** /var/log/glusterfs. */
  readonly logDirectory: string
  /** TCP port of the handshake and portmap programs. */
  readonly port: number
  /** The address of all listeners, bricks and etcd included; all addresses when undefined. */
  readonly bindAddress: string | undefined
  /** The `transport.address-family` of new volumes. GlusterFS's clients resolve names by it. */
  readonly addressFamily: 'inet' | 'inet6'
  /** Unix socket of the HTTP API. */
  readonly apiSocket: string
  /** The address of the API's TLS listener, if it is not `bindAddress`. */
  readonly apiAddress: string | undefined
  /** Ports given to bricks. */
  readonly basePort: number
  readonly maxPort: number
  /** Executable that serves a brick. */
  readonly brickProgram: string
  /** Executable of the self-heal daemon. */
  readonly clientProgram: string
  /** The glfsheal executable. */
  readonly healProgram: string
  /** Names by which this server is known besides those the system knows. */
  readonly hostnames: readonly string[]
  /** A path on the file system that counts as the root partition. */
  readonly rootPath: string
  /** If this file exists, a probe succeeds only between servers that have the same token in it. */
  readonly joinTokenFile: string
  /** The `auth.allow` of new volumes. Undefined: only the pool's servers. `*`: GlusterFS's rules. */
  readonly newVolumeAllow: string | undefined
  /** A path, or a name to search for in PATH. */
  readonly etcdProgram: string
  /** URLs of an external etcd; empty if the pool runs its own. */
  readonly etcdEndpoints: readonly string[]
  /** TLS files for the external etcd. */
  readonly etcdCaFile: string | undefined
  readonly etcdCertFile: string | undefined
  readonly etcdKeyFile: string | undefined
}

/** They follow the management port, which is the same on all servers of a pool. */
export interface PoolPorts {
  readonly api: number
  readonly etcdClient: number
  readonly etcdPeer: number
}

export function poolPorts({ port }: Settings): PoolPorts {
  return { api: port + 1, etcdClient: port + 2, etcdPeer: port + 3 }
}

/** The host at which this server's own daemons reach glusterd. */
export function ownHost({ bindAddress, addressFamily }: Settings): string {
  // Without an IPv4 address, `localhost` resolves only if /etc/hosts lists it for ::1.
  return bindAddress ?? (addressFamily === 'inet6' ? '::1' : 'localhost')
}

/** Where libgfapi requests volfiles on a server. Only the machine's own glusterd listens there. */
export function volfileSocket({ runDirectory, port }: Settings): string | undefined {
  const standard = /^(\/var)?\/run\/gluster$/.test(runDirectory) && port === GLUSTERD_PORT
  return standard ? '/var/run/glusterd.socket' : undefined
}

/** What the command line gives; absent members come from the environment, else are the defaults. */
export type SettingsInput = { readonly [K in keyof Settings]?: Settings[K] | undefined }

export const BASE_PORT = 49_152
export const MAX_PORT = 60_999

export const DEFAULT_WORK_DIRECTORY = '/var/lib/glusterd'
export const DEFAULT_RUN_DIRECTORY = '/var/run/gluster'
export const DEFAULT_LOG_DIRECTORY = '/var/log/glusterfs'
export const API_SOCKET_NAME = 'glusterd-api.sock'

type Environment = Readonly<Record<string, string | undefined>>

/**
 * `flags` win over the environment, which wins over `file` (glusterd.vol) and the defaults.
 * `brickProgram` is the default one; the other executables are in its directory. Throws for values
 * that do not fit together.
 */
export function resolveSettings(
  flags: SettingsInput,
  environment: Environment,
  brickProgram: string,
  file: SettingsInput = {},
): Settings {
  const layers = [flags, fromEnvironment(environment), file]
  const given = <K extends keyof Settings>(key: K): Settings[K] | undefined =>
    layers.find(layer => layer[key] !== undefined)?.[key] as Settings[K] | undefined
  const workDirectory = resolve(given('workDirectory') ?? DEFAULT_WORK_DIRECTORY)
  const runDirectory = resolve(given('runDirectory') ?? DEFAULT_RUN_DIRECTORY)
  const bindAddress = given('bindAddress')
  const settings: Settings = {
    workDirectory,
    runDirectory,
    logDirectory: resolve(given('logDirectory') ?? DEFAULT_LOG_DIRECTORY),
    port: given('port') ?? GLUSTERD_PORT,
    bindAddress: bindAddress === '0.0.0.0' || bindAddress === '::' ? undefined : bindAddress,
    addressFamily: given('addressFamily') ?? 'inet',
    apiSocket: path(given('apiSocket')) ?? join(runDirectory, API_SOCKET_NAME),
    apiAddress: given('apiAddress'),
    basePort: given('basePort') ?? BASE_PORT,
    maxPort: given('maxPort') ?? MAX_PORT,
    brickProgram: program(given('brickProgram')) ?? brickProgram,
    clientProgram: program(given('clientProgram')) ?? join(dirname(brickProgram), 'glusterfs'),
    healProgram: program(given('healProgram')) ?? join(dirname(brickProgram), 'glfsheal'),
    hostnames: given('hostnames') ?? [],
    rootPath: given('rootPath') ?? '/',
    joinTokenFile: path(given('joinTokenFile')) ?? join(workDirectory, 'join-token'),
    newVolumeAllow: given('newVolumeAllow')?.trim(),
    etcdProgram: program(given('etcdProgram')) ?? 'etcd',
    etcdEndpoints: (given('etcdEndpoints') ?? []).map(etcdEndpoint),
    etcdCaFile: path(given('etcdCaFile')),
    etcdCertFile: path(given('etcdCertFile')),
    etcdKeyFile: path(given('etcdKeyFile')),
  }
  if (settings.basePort > settings.maxPort) {
    throw new Error(`base-port ${settings.basePort} is above max-port ${settings.maxPort}`)
  }
  // A mistyped path must not silently leave the server open to any probe.
  if (given('joinTokenFile') !== undefined && !existsSync(settings.joinTokenFile)) {
    throw new Error(`the join token file ${settings.joinTokenFile} does not exist`)
  }
  return settings
}

/** Throws, naming `setting`, for a text that is not a TCP port. */
export function parsePort(setting: string, text: string): number {
  if (/^\d+$/.test(text) && Number(text) < 65_536) return Number(text)
  throw new Error(`${setting}: '${text}' is not a port`)
}

/** glusterd changes to the root directory, so relative paths are resolved first. */
function path(given: string | undefined): string | undefined {
  return given === undefined ? undefined : resolve(given)
}

/** A name without a slash is searched for in PATH. */
function program(given: string | undefined): string | undefined {
  return given?.includes('/') === true ? resolve(given) : given
}

function fromEnvironment(environment: Environment): SettingsInput {
  const port = (name: string): number | undefined => {
    const text = environment[name] ?? ''
    return text === '' ? undefined : parsePort(name, text)
  }
  return {
    workDirectory: environment['ASHLAR_WORKDIR'],
    runDirectory: environment['ASHLAR_RUNDIR'],
    logDirectory: environment['ASHLAR_LOGDIR'],
    port: port('ASHLAR_PORT'),
    bindAddress: environment['ASHLAR_BIND_ADDRESS'],
    apiSocket: environment['ASHLAR_API_SOCKET'],
    apiAddress: environment['ASHLAR_API_ADDRESS'],
    basePort: port('ASHLAR_BASE_PORT'),
    maxPort: port('ASHLAR_MAX_PORT'),
    brickProgram: environment['ASHLAR_BRICK_PROGRAM'],
    clientProgram: environment['ASHLAR_CLIENT_PROGRAM'],
    healProgram: environment['ASHLAR_HEAL_PROGRAM'],
    hostnames: environment['ASHLAR_HOSTNAMES']?.split(','),
    newVolumeAllow: environment['ASHLAR_NEW_VOLUME_ALLOW'] || undefined,
  }
}

function etcdEndpoint(text: string): string {
  if (/^https?:\/\//.test(text) && URL.canParse(text)) return new URL(text).origin
  throw new Error(`etcd-endpoints: '${text}' is not an http:// or https:// URL`)
}
