/**
 * EtcdSupervisor: runs this server's etcd member for as long as the cluster lists it. The member's
 * directory is `pool/etcd-EPOCH-ID`; directories of other epochs are obsolete and are deleted.
 */

import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { assert, type Env, Mutex } from '@ashlar/core'
import type { Peer } from '../../model/definition/definition.ts'
import type { Epoch } from '../../model/definition/epoch.ts'
import type { LocalState } from '../../store/local-state.ts'
import { RestartLimiter, type RestartLimits } from '../../system/restart-limiter.ts'
import { commitFile, readIfPresent } from '../../system/files.ts'
import { poolPorts, type Settings } from '../../system/settings.ts'
import { Hosts } from '../hosts.ts'
import { issueCertificate, type KeyPair } from '../transport/certificates.ts'
import { httpsUrl } from '../transport/https-json.ts'
import type { EtcdCluster, Member } from './cluster.ts'
import { type EtcdLaunch, EtcdProcess, writeCertificate } from './process.ts'
import { findEtcd } from './program.ts'

const RESTARTS: RestartLimits = { healthyMs: 60_000, pauseMsMin: 1_000, pauseMsMax: 30_000 }
/** After this many failures in a row its data counts as damaged, and it rejoins without it. */
const FAILURES_MAX = 5

export interface EtcdSupervisorDeps {
  readonly env: Env
  readonly settings: Settings
  readonly state: LocalState
  readonly hosts: Hosts
}

export class EtcdSupervisor {
  /** Of the installed program, while the pool runs its own etcd. */
  version: string | undefined
  readonly #deps: EtcdSupervisorDeps
  readonly #process: EtcdProcess
  readonly #mutex = new Mutex()
  readonly #backoff: RestartLimiter
  /** The names in the running member's certificate, if this glusterd has issued it. */
  #certified: string | undefined

  constructor(deps: EtcdSupervisorDeps) {
    this.#deps = deps
    this.#backoff = new RestartLimiter(deps.env.clock, RESTARTS)
    this.#process = new EtcdProcess(deps.settings, deps.env, deps.state)
    if (this.#directories().length > 0) this.#process.adopt()
  }

  /**
   * Starts the first member of a new epoch and runs `seed`, which must make that epoch current.
   * `seed` receives a check that throws once etcd has exited. After a failure or a crash the new
   * directory is obsolete, and the member of the previous epoch starts again.
   */
  found(epoch: Epoch, self: Peer, seed: (checkAlive: () => void) => Promise<void>): Promise<void> {
    return this.#mutex.run(async () => {
      await this.#process.stop()
      const urls = await this.peerUrlsOf(self)
      const cluster = urls.map(url => `${self.uuid}=${url}`)
      await this.#start(epoch, self, urls, { cluster, founder: true })
      await seed(() => {
        if (this.#process.directory !== undefined) return
        throw new Error(`etcd has exited; see ${this.#process.logFile}`)
      })
    })
  }

  /**
   * etcd 3.5.1 to 3.5.19 do not save the promotion of a learner where 3.6 reads it, and 3.6 then
   * refuses to start (https://github.com/etcd-io/etcd/issues/19557).
   */
  get hasLostPromotions(): boolean {
    const current = this.#current()
    if (current === undefined || !hasData(current.directory)) return false
    return this.#process.exitOutput.includes('too many learner member')
  }

  /** Needs no quorum: deletes obsolete members, and restarts the current one if it has data. */
  keepRunning(): Promise<void> {
    return this.#mutex.run(async () => {
      const current = this.#current()
      for (const directory of this.#directories()) {
        if (directory !== current?.directory) await this.#discard(directory)
      }
      if (current === undefined) return
      const { epoch, self, directory } = current
      this.version = (await findEtcd(this.#deps.settings.etcdProgram)).version
      if (!hasData(directory)) return
      if (this.#mayStart()) await this.#start(epoch, self, await this.peerUrlsOf(self), undefined)
      else if (this.#certified !== self.hostnames.join())
        writeCertificate(directory, await this.#certify(epoch, self))
    })
  }

  /** Joins or leaves the cluster, as its current member list says. */
  follow(epochId: string, members: readonly Member[], cluster: EtcdCluster): Promise<void> {
    return this.#mutex.run(async () => {
      const current = this.#current()
      if (current?.epoch.id !== epochId) return
      const { epoch, self, directory } = current
      const own = members.find(member => member.server === self.uuid)
      const idFile = join(directory, 'member-id')
      const storedId = /\d+/.exec(readIfPresent(idFile) ?? '')?.[0]
      if (own === undefined || (storedId !== undefined && storedId !== own.id)) {
        await this.#discard(directory)
      }
      if (own === undefined) return
      const running = this.#process.directory !== undefined
      const started = own.clientUrl !== undefined
      if (
        !running &&
        (this.#backoff.failures >= FAILURES_MAX || (started && !hasData(directory)))
      ) {
        // A voter that has forgotten its votes must not come back under the same id.
        this.#deps.env.log.warning('the data of the etcd member is lost; it joins again')
        await cluster.remove(own)
        return this.#discard(directory)
      }
      if (readIfPresent(idFile) !== own.id) {
        mkdirSync(directory, { recursive: true, mode: 0o700 })
        commitFile(idFile, own.id)
      }
      if (hasData(directory) || !this.#mayStart()) return
      const names = members.flatMap(({ server, id, peerUrls }) =>
        peerUrls.map(url => `${server ?? id}=${url}`),
      )
      await this.#start(epoch, self, own.peerUrls, { cluster: names, founder: false })
    })
  }

  /** etcd tries a member's URLs in turn, but admits no new member while one of them does not resolve. */
  async peerUrlsOf(peer: Peer): Promise<string[]> {
    const { hosts, settings } = this.#deps
    const names = await hosts.resolvingNames(peer)
    return names.map(name => httpsUrl(name, poolPorts(settings).etcdPeer)).sort()
  }

  async #certify({ etcd }: Epoch, { uuid, hostnames }: Peer): Promise<KeyPair> {
    assert(etcd.kind === 'managed', 'only a managed etcd has members')
    const pair = await issueCertificate(this.#deps.env.clock, etcd.authority, {
      serverId: uuid,
      hostnames,
    })
    this.#certified = hostnames.join()
    return pair
  }

  #current(): { epoch: Epoch; self: Peer; directory: string } | undefined {
    const { epoch, definition, serverId } = this.#deps.state
    const self = definition.peers.get(serverId)
    if (epoch?.etcd.kind !== 'managed' || self === undefined) return undefined
    return { epoch, self, directory: this.#directoryOf(epoch) }
  }

  #mayStart(): boolean {
    return this.#process.directory === undefined && this.#backoff.due
  }

  async #start(
    epoch: Epoch,
    self: Peer,
    peerUrls: readonly string[],
    initial: EtcdLaunch['initial'],
  ): Promise<void> {
    if (epoch.etcd.kind !== 'managed') return
    const { authority } = epoch.etcd
    this.#backoff.recordStart()
    await this.#process.start({
      directory: this.#directoryOf(epoch),
      epochId: epoch.id,
      host: (await this.#deps.hosts.resolvingNames(self))[0] as string,
      peerUrls,
      authority: authority.cert,
      certificate: await this.#certify(epoch, self),
      initial,
    })
  }

  async #discard(directory: string): Promise<void> {
    if (!existsSync(directory)) return
    if (this.#process.directory === directory) await this.#process.stop()
    rmSync(directory, { recursive: true, force: true })
    this.#backoff.reset()
  }

  #directoryOf(epoch: Epoch): string {
    return join(this.#deps.state.copyFile.directory, `etcd-${epoch.id}`)
  }

  #directories(): string[] {
    const { directory } = this.#deps.state.copyFile
    return readdirSync(directory)
      .filter(name => name.startsWith('etcd-'))
      .map(name => join(directory, name))
  }
}

function hasData(directory: string): boolean {
  return existsSync(join(directory, 'data/member/wal'))
}
