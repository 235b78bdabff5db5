/**
 * EtcdProcess: the etcd process of this server. It is detached and outlives glusterd, as bricks do.
 */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { delimiter, join, resolve } from 'node:path'
import type { Env } from '@ashlar/core'
import { endProcess } from '../../system/end-process.ts'
import { replaceFile } from '../../system/files.ts'
import { commandLineOf } from '../../system/launcher.ts'
import { type PoolPorts, poolPorts, type Settings } from '../../system/settings.ts'
import type { KeyPair } from '../transport/certificates.ts'
import { httpsUrl } from '../transport/https-json.ts'
import * as fs from 'node:fs'

export const ETCD_MISSING =
  "A pool of several servers needs the program 'etcd'. Install it on every server " +
  '(Debian and Ubuntu: apt install etcd-server; Fedora and RHEL: dnf install etcd), ' +
  'or start glusterd with --etcd-endpoints'

const DATA_DIRECTORY_FLAG = '--data-dir='

export interface EtcdLaunch {
  /** Holds the data and the certificates of one member. */
  readonly directory: string
  readonly epochId: string
  /** The name of this server in the member's URLs. */
  readonly host: string
  readonly authority: string
  readonly certificate: KeyPair
  /** For a member's first start: `NAME=URL` of all members, and whether it founds the cluster. */
  readonly initial?: { readonly cluster: readonly string[]; readonly founder: boolean } | undefined
}

/** Returns the path of the etcd program; undefined if it is not installed. */
export function findEtcd(program: string): string | undefined {
  const path = process.env['PATH'] ?? '/usr/local/bin:/usr/bin'
  const places = program.includes('/') ? [''] : path.split(delimiter)
  return places
    .map(directory => resolve(directory, program))
    .find(file => ((fs.statSync(file, { throwIfNoEntry: false })?.mode ?? 0) & 0o111) !== 0)
}

export class EtcdProcess {
  readonly logFile: string
  readonly #settings: Settings
  readonly #env: Env
  readonly #serverId: string
  readonly #pidFile: string
  #pid: number | undefined

  constructor(settings: Settings, env: Env, serverId: string) {
    this.#settings = settings
    this.#env = env
    this.#serverId = serverId
    this.#pidFile = join(settings.runDirectory, 'etcd.pid')
    this.logFile = join(settings.logDirectory, 'etcd.log')
  }

  /** Finds the etcd of an earlier glusterd, which may have died before it wrote the pid file. */
  adopt(): void {
    const pids = fs.readdirSync('/proc').map(Number).filter(Number.isInteger)
    this.#pid = pids.find(pid => this.#directoryOf(pid) !== undefined)
  }

  /** The directory of the member that is running; undefined if none is. */
  get directory(): string | undefined {
    return this.#pid === undefined ? undefined : this.#directoryOf(this.#pid)
  }

  /** Resolves when the process exists, not when it serves requests. */
  async start(launch: EtcdLaunch): Promise<void> {
    const { runDirectory, etcdProgram } = this.#settings
    const program = findEtcd(etcdProgram)
    if (program === undefined) throw new Error(ETCD_MISSING)
    fs.mkdirSync(join(launch.directory, 'data'), { recursive: true, mode: 0o700 })
    replaceFile(join(launch.directory, 'ca.pem'), launch.authority)
    replaceFile(join(launch.directory, 'cert.pem'), launch.certificate.cert)
    replaceFile(join(launch.directory, 'key.pem'), launch.certificate.key)
    // The link gives the process a name that tells it apart from an etcd of the distribution.
    const link = join(runDirectory, 'glusterd-etcd')
    fs.rmSync(link, { force: true })
    fs.symlinkSync(program, link)
    const log = fs.openSync(this.logFile, 'a', 0o600)
    try {
      const child = spawn(link, this.#flags(launch), {
        cwd: '/',
        detached: true,
        env: environmentOf(launch, poolPorts(this.#settings)),
        stdio: ['ignore', log, log],
      })
      child.unref()
      await once(child, 'spawn')
      this.#pid = child.pid
    } finally {
      fs.closeSync(log)
    }
    fs.writeFileSync(this.#pidFile, `${this.#pid}\n`)
    this.#env.log.info('etcd started', { pid: this.#pid })
  }

  /** Uses SIGKILL: the member's data is discarded afterwards, or is crash-safe anyway. */
  async stop(): Promise<void> {
    const { clock, log } = this.#env
    const pid = this.#pid
    if (pid !== undefined && this.directory !== undefined) {
      const ended = await endProcess(clock, {
        alive: () => this.directory !== undefined,
        signal: signal => process.kill(pid, signal),
        signals: ['SIGKILL'],
      })
      if (!ended) throw new Error(`etcd (pid ${pid}) does not exit`)
      log.info('etcd stopped', { pid })
    }
    fs.rmSync(this.#pidFile, { force: true })
  }

  #directoryOf(pid: number): string | undefined {
    const words = commandLineOf(pid)
    if (words?.includes(`--name=${this.#serverId}`) !== true) return undefined
    const flag = words.find(word => word.startsWith(DATA_DIRECTORY_FLAG))
    return flag?.slice(DATA_DIRECTORY_FLAG.length, -'/data'.length)
  }

  #flags({ directory, epochId }: EtcdLaunch): string[] {
    const ports = poolPorts(this.#settings)
    const listen = this.#settings.bindAddress ?? '0.0.0.0'
    const tls = (prefix: string): string[] => [
      `--${prefix}cert-file=${join(directory, 'cert.pem')}`,
      `--${prefix}key-file=${join(directory, 'key.pem')}`,
      `--${prefix}trusted-ca-file=${join(directory, 'ca.pem')}`,
      `--${prefix}client-cert-auth`,
    ]
    return [
      `--name=${this.#serverId}`,
      `${DATA_DIRECTORY_FLAG}${join(directory, 'data')}`,
      `--listen-client-urls=${httpsUrl(listen, ports.etcdClient)}`,
      `--listen-peer-urls=${httpsUrl(listen, ports.etcdPeer)}`,
      `--initial-cluster-token=${epochId}`,
      ...tls(''),
      ...tls('peer-'),
      // A peer's source address need not be the one its name resolves to. The authority suffices.
      '--experimental-peer-skip-client-san-verification',
      '--pre-vote',
      '--snapshot-count=1000',
      '--auto-compaction-mode=revision',
      '--auto-compaction-retention=1000',
      '--logger=zap',
      '--log-level=error',
    ]
  }
}

/** Nothing is inherited: etcd exits if an ETCD_ variable conflicts with a flag. */
function environmentOf({ initial, host }: EtcdLaunch, ports: PoolPorts): NodeJS.ProcessEnv {
  return {
    ETCD_ADVERTISE_CLIENT_URLS: httpsUrl(host, ports.etcdClient),
    ETCD_INITIAL_ADVERTISE_PEER_URLS: httpsUrl(host, ports.etcdPeer),
    ETCD_INITIAL_CLUSTER_STATE: initial?.founder === true ? 'new' : 'existing',
    ...(initial === undefined ? {} : { ETCD_INITIAL_CLUSTER: initial.cluster.join(',') }),
    // etcd 3.4 refuses to run on other architectures than amd64 and ppc64le without this.
    ...(process.arch === 'arm64' ? { ETCD_UNSUPPORTED_ARCH: 'arm64' } : {}),
  }
}
