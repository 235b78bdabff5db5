/**
 * EtcdProcess: the etcd process of this server. It is detached and outlives glusterd, as bricks do.
 */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import type { Env } from '@ashlar/core'
import { LocalState } from '../../store/local-state.ts'
import { endProcess } from '../../system/end-process.ts'
import { replaceFile } from '../../system/files.ts'
import { commandLineOf, ETCD_PROCESS } from '../../system/launcher.ts'
import { type PoolPorts, poolPorts, type Settings } from '../../system/settings.ts'
import type { KeyPair } from '../transport/certificates.ts'
import { httpsUrl } from '../transport/https-json.ts'
import { ARCHITECTURE_OVERRIDE, findEtcd, minorOf } from './program.ts'
import * as fs from 'node:fs'

const DATA_DIRECTORY_FLAG = '--data-dir='
const OUTPUT_BYTES_MAX = 65_536

export interface EtcdLaunch {
  /** Holds the data and the certificates of one member. */
  readonly directory: string
  readonly epochId: string
  /** The name of this server in the member's client URL. */
  readonly host: string
  readonly peerUrls: readonly string[]
  readonly authority: string
  readonly certificate: KeyPair
  /** For a member's first start: `NAME=URL` of all members, and whether it founds the cluster. */
  readonly initial?: { readonly cluster: readonly string[]; readonly founder: boolean } | undefined
}

export class EtcdProcess {
  readonly logFile: string
  readonly #settings: Settings
  readonly #env: Env
  readonly #state: Pick<LocalState, 'serverId'>
  readonly #pidFile: string
  #pid: number | undefined
  /** The size of the log before the last start by this glusterd. */
  #logOffset: number | undefined

  constructor(settings: Settings, env: Env, state: Pick<LocalState, 'serverId'>) {
    this.#settings = settings
    this.#env = env
    this.#state = state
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

  /** The beginning of the log of the last process, if that has exited. */
  get exitOutput(): string {
    const exited = this.directory === undefined && fs.existsSync(this.logFile)
    if (!exited || this.#logOffset === undefined) return ''
    const buffer = Buffer.alloc(OUTPUT_BYTES_MAX)
    const log = fs.openSync(this.logFile, 'r')
    try {
      return buffer.toString('utf8', 0, fs.readSync(log, buffer, { position: this.#logOffset }))
    } finally {
      fs.closeSync(log)
    }
  }

  /** Resolves when the process exists, not when it serves requests. */
  async start(launch: EtcdLaunch): Promise<void> {
    const { runDirectory, etcdProgram } = this.#settings
    const program = await findEtcd(etcdProgram)
    if (program.obstacle !== undefined) throw new Error(program.obstacle)
    fs.mkdirSync(join(launch.directory, 'data'), { recursive: true, mode: 0o700 })
    replaceFile(join(launch.directory, 'ca.pem'), launch.authority)
    writeCertificate(launch.directory, launch.certificate)
    // The link gives the process a name that tells it apart from an etcd of the distribution.
    const link = join(runDirectory, ETCD_PROCESS)
    fs.rmSync(link, { force: true })
    fs.symlinkSync(program.path, link)
    const log = fs.openSync(this.logFile, 'a', 0o600)
    try {
      this.#logOffset = fs.fstatSync(log).size
      const child = spawn(link, this.#flags(launch, program.version), {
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
    if (words?.includes(`--name=${this.#state.serverId}`) !== true) return undefined
    const flag = words.find(word => word.startsWith(DATA_DIRECTORY_FLAG))
    return flag?.slice(DATA_DIRECTORY_FLAG.length, -'/data'.length)
  }

  #flags({ directory, epochId }: EtcdLaunch, version: string): string[] {
    // 3.7 has dropped the prefix.
    const experimental = minorOf(version) < 7 ? 'experimental-' : ''
    const ports = poolPorts(this.#settings)
    const listen = this.#settings.bindAddress ?? '0.0.0.0'
    const tls = (prefix: string): string[] => [
      `--${prefix}cert-file=${join(directory, 'cert.pem')}`,
      `--${prefix}key-file=${join(directory, 'key.pem')}`,
      `--${prefix}trusted-ca-file=${join(directory, 'ca.pem')}`,
      `--${prefix}client-cert-auth`,
    ]
    return [
      `--name=${this.#state.serverId}`,
      `${DATA_DIRECTORY_FLAG}${join(directory, 'data')}`,
      `--listen-client-urls=${httpsUrl(listen, ports.etcdClient)}`,
      `--listen-peer-urls=${httpsUrl(listen, ports.etcdPeer)}`,
      `--initial-cluster-token=${epochId}`,
      ...tls(''),
      ...tls('peer-'),
      // A peer's source address need not be the one its name resolves to. The authority suffices.
      `--${experimental}peer-skip-client-san-verification`,
      '--pre-vote',
      '--snapshot-count=1000',
      '--auto-compaction-mode=revision',
      '--auto-compaction-retention=1000',
      '--logger=zap',
      '--log-level=error',
    ]
  }
}

/** A running etcd reads the files again at each handshake. */
export function writeCertificate(directory: string, { cert, key }: KeyPair): void {
  replaceFile(join(directory, 'cert.pem'), cert)
  replaceFile(join(directory, 'key.pem'), key)
}

/** Nothing is inherited: etcd exits if an ETCD_ variable conflicts with a flag. */
function environmentOf(
  { initial, host, peerUrls }: EtcdLaunch,
  ports: PoolPorts,
): NodeJS.ProcessEnv {
  return {
    ETCD_ADVERTISE_CLIENT_URLS: httpsUrl(host, ports.etcdClient),
    ETCD_INITIAL_ADVERTISE_PEER_URLS: peerUrls.join(','),
    ETCD_INITIAL_CLUSTER_STATE: initial?.founder === true ? 'new' : 'existing',
    ...(initial === undefined ? {} : { ETCD_INITIAL_CLUSTER: initial.cluster.join(',') }),
    ...ARCHITECTURE_OVERRIDE,
  }
}
