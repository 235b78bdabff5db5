/**
 * PoolStore: reads and changes the committed definition. On a single server the local copy is
 * authoritative. In a pool etcd orders the changes, and the local copy follows.
 */

import { ManagementError } from '@ashlar/contract'
import { delay, type Env, Mutex } from '@ashlar/core'
import { type Definition, peerName, withFormat } from '../model/definition/definition.ts'
import { type Epoch, isConflict } from '../model/definition/epoch.ts'
import { FORMAT_MIN } from '../model/definition/format.ts'
import { isFork, lineageId, withCommit } from '../model/definition/lineage.ts'
import type { LocalState } from '../store/local-state.ts'
import { volumeBytes } from '../store/records.ts'
import { StoreError } from '../system/files.ts'
import type { Settings } from '../system/settings.ts'
import { EtcdError, EtcdRefusal } from './etcd/client.ts'
import { connectEtcd, type EtcdConnection } from './etcd/connection.ts'
import { formatRefusal } from './format.ts'
import type { PeerLinks } from './peer-links.ts'

/** Covers an election, and one request to a member that is frozen. */
const QUORUM_WAIT_MS_MAX = 5_000
const RETRY_MS = 100
/** Attempts of one change while changes from other servers keep coming first. */
const ATTEMPTS_MAX = 50
/** etcd accepts 1.5 MiB in a request. A single server has the same limit, so that it can found a pool. */
const VOLUME_BYTES_MAX = 1024 * 1024
/** The counters in a record gain digits, also in a start or a stop. */
const RECORD_SLACK_BYTES = 2

/** Computes the next definition; undefined for no change. It may run several times. */
export type Plan = (definition: Definition) => Definition | undefined

export interface PoolStoreDeps {
  readonly env: Env
  readonly settings: Settings
  readonly state: LocalState
  readonly links: PeerLinks
  /** Default: `connectEtcd`. */
  readonly connect?: typeof connectEtcd
}

export class PoolStore {
  /** Called after each commit that this server has made. */
  onCommit: (before: Definition, after: Definition) => void = () => undefined
  readonly #deps: PoolStoreDeps
  /** The ledger's commit marker is per server, so this server commits one change at a time. */
  readonly #commits = new Mutex()
  /** The epoch in which etcd was found to hold a fork of the local copy. */
  #forkedEpoch: string | undefined
  #etcd: { readonly epochId: string; readonly connection: Promise<EtcdConnection> } | undefined

  constructor(deps: PoolStoreDeps) {
    this.#deps = deps
  }

  /** Returns the latest committed definition. Rejects with ManagementError if none can be made. */
  async refresh(): Promise<Definition> {
    this.#refuseUnordered()
    const { state } = this.#deps
    if (state.epoch === undefined) return state.definition
    const { epoch } = state
    await this.#withQuorum('', async () => {
      await this.poll()
      // `poll` takes an equal generation for an equal definition.
      const committed = await (await this.connection(epoch)).ledger.lineage()
      if (state.epoch?.id === epoch.id && isFork(committed, state.definition.lineage))
        this.#forkedEpoch = epoch.id
    })
    this.#refuseUnordered()
    return state.definition
  }

  /** One attempt to bring the local copy up to date. Rejects with EtcdError. */
  async poll(): Promise<void> {
    const { state, env } = this.#deps
    const { epoch, definition } = state
    if (epoch === undefined) return
    const { ledger } = await this.connection(epoch)
    const latest = await ledger.read(definition)
    if (state.epoch?.id !== epoch.id) return
    if (!state.accept(latest)) this.#forkedEpoch = epoch.id
    else if (latest.generation < definition.generation) {
      // etcd was restored from a backup. The local copy holds only commits, so it can be written back.
      const restored = await ledger
        .commit(latest, definition, { id: commitId(env), serverId: 'restored' })
        .catch((error: Error) => {
          throw new EtcdError(
            `etcd has lost changes, which cannot be written back: ${error.message}`,
          )
        })
      if (!restored) throw new EtcdError('etcd has lost changes')
      env.log.warning('wrote back changes that etcd had lost', {
        from: latest.generation,
        to: definition.generation,
      })
    }
  }

  /** Why this server's copy and another one cannot both be right, with the remedy. */
  get divergence(): string | undefined {
    const { state, links } = this.#deps
    const keep = 'on the server whose volume definitions are to be kept'
    const rival = links
      .all()
      .find(({ position }) => position && isConflict(position, state.position))
    if (rival !== undefined) {
      return `This server and ${peerName(rival.peer)} were recovered separately. Run 'gluster pool recover' once more, ${keep}`
    }
    const forked = links.all().find(link => link.forked)
    if (forked === undefined && this.#forkedEpoch !== (state.epoch?.id ?? '')) return undefined
    return (
      `This server and ${forked === undefined ? 'etcd' : peerName(forked.peer)} have different definitions: ` +
      `a server that was restored from a backup has taken a change. Compare 'gluster volume info', and run 'gluster pool recover' ${keep}`
    )
  }

  /** The cause and the remedy if etcd is at its quota; else undefined. Rejects with EtcdError. */
  async lackOfSpace(): Promise<string | undefined> {
    const { epoch } = this.#deps.state
    if (epoch === undefined || !(await (await this.connection(epoch)).client.isFull()))
      return undefined
    return noSpace(epoch)
  }

  /** Commits what `plan` makes of the latest definition, and returns the result. */
  update(plan: Plan): Promise<Definition> {
    const { state, env } = this.#deps
    return this.#commits.run(async () => {
      for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
        await this.refresh()
        const { epoch, definition: base } = state
        const planned = plan(base)
        if (planned === undefined) return base
        if (planned.format > base.format) await this.#requireFormat(planned.format)
        refuseOversized(base, planned)
        const generation = base.generation + 1
        const lineage = epoch && withCommit(base.lineage, generation, lineageId(env.random))
        // Every supported server reads FORMAT_MIN, so a server that is down need not confirm it.
        const next = { ...withFormat(planned, FORMAT_MIN), generation, lineage }
        if (epoch === undefined) this.#commitLocally(next)
        else if (!(await this.#commitToEtcd(epoch, base, next))) {
          await delay(env.clock, env.random.integer(RETRY_MS))
          continue
        }
        this.onCommit(base, next)
        return next
      }
      throw new ManagementError(
        'BUSY',
        'Another transaction could be in progress. Please try again after some time.',
      )
    })
  }

  connection(epoch: Epoch): Promise<EtcdConnection> {
    const { env, settings, state, connect = connectEtcd } = this.#deps
    if (this.#etcd?.epochId === epoch.id) return this.#etcd.connection
    this.close()
    const connection = connect(epoch, {
      clock: env.clock,
      settings,
      serverId: state.serverId,
      servers: () => [...state.definition.peers.values()],
    })
    this.#etcd = { epochId: epoch.id, connection }
    // A certificate file that is missing now may be there at the next attempt.
    connection.catch(() => this.close())
    return connection
  }

  close(): void {
    this.#etcd?.connection.then(
      ({ client }) => client.close(),
      () => undefined,
    )
    this.#etcd = undefined
  }

  /** A server that cannot read the definition would stop following the pool. */
  async #requireFormat(format: number): Promise<void> {
    const { links } = this.#deps
    await links.check()
    const obstacle = links.all().find(link => link.format < format)
    if (obstacle === undefined) return
    throw formatRefusal(peerName(obstacle.peer), obstacle.connected)
  }

  #commitLocally(definition: Definition): void {
    try {
      this.#deps.state.commit({ definition, epoch: undefined })
    } catch (error) {
      if (!(error instanceof StoreError)) throw error
      throw new ManagementError('STATE_NOT_SAVED', `Nothing was changed: ${error.message}`)
    }
  }

  async #commitToEtcd(epoch: Epoch, base: Definition, next: Definition): Promise<boolean> {
    const { state, env } = this.#deps
    const { ledger } = await this.connection(epoch)
    const commit = { id: commitId(env), serverId: state.serverId }
    const caveat = ' Quorum was lost during the commit, so the change may still take effect.'
    if (!(await this.#withQuorum(caveat, () => ledger.commit(base, next, commit)))) return false
    if (state.epoch?.id !== epoch.id) return false
    state.accept(next)
    return true
  }

  async #withQuorum<T>(caveat: string, request: () => Promise<T>): Promise<T> {
    const { clock, log } = this.#deps.env
    const deadline = clock.monotonic() + QUORUM_WAIT_MS_MAX
    for (;;) {
      try {
        return await request()
      } catch (error) {
        const { epoch } = this.#deps.state
        if (error instanceof EtcdRefusal && epoch !== undefined) {
          throw error.limit === 'space'
            ? new ManagementError('STATE_NOT_SAVED', `${noSpace(epoch)}.`)
            : new ManagementError(
                'LIMIT_EXCEEDED',
                `The change is too large for etcd (${error.message}).`,
              )
        }
        if (!(error instanceof EtcdError)) throw error
        if (clock.monotonic() >= deadline) {
          log.warning('etcd has no quorum', { reason: error.message })
          throw new ManagementError('QUORUM_LOST', `${this.#noQuorum(error)}${caveat}`)
        }
      }
      await delay(clock, RETRY_MS)
    }
  }

  #noQuorum(error: EtcdError): string {
    const { links, state } = this.#deps
    const down = links.all().filter(link => !link.responsive)
    const cause =
      down.length > 0 && state.epoch?.etcd.kind === 'managed'
        ? `Unreachable: ${down.map(link => peerName(link.peer)).join(', ')}. Bring them back`
        : `etcd does not serve requests (${error.message}). Repair it`
    return (
      `Quorum not met. Volume operation not allowed. ${cause}, or, if that is impossible, ` +
      "run 'gluster pool recover' on one surviving server."
    )
  }

  /** Changes that no single etcd orders would make the servers' copies diverge. */
  #refuseUnordered(): void {
    if (this.#deps.state.frozen) {
      throw new ManagementError(
        'QUORUM_LOST',
        'This GlusterFS pool is being taken over. No change is possible until every server runs ' +
          "Ashlar's glusterd; see 'gluster pool status'. If a server is lost for good, run " +
          "'gluster pool recover'.",
      )
    }
    const { divergence } = this
    if (divergence !== undefined) throw new ManagementError('QUORUM_LOST', `${divergence}.`)
  }
}

function commitId({ random }: Env): string {
  return random.bytes(16).toString('hex')
}

function noSpace({ etcd }: Epoch): string {
  const remedy =
    etcd.kind === 'managed'
      ? "Run 'gluster pool recover', which starts a new one"
      : "Run etcdctl's 'compact', 'defrag' and 'alarm disarm', and enable its auto-compaction"
  return `etcd is out of space, so nothing can be changed. ${remedy}`
}

/** A record that an earlier release has stored above the limit can still shrink. */
function refuseOversized(base: Definition, next: Definition): void {
  const pending = [...next.operations.values()].map(operation => operation.pending)
  for (const volume of [...next.volumes.values(), ...pending]) {
    const bytes = volumeBytes(volume)
    if (bytes <= VOLUME_BYTES_MAX) continue
    const old = [...base.volumes.values()].find(({ id }) => id === volume.id)
    if (old !== undefined && bytes <= volumeBytes(old) + RECORD_SLACK_BYTES) continue
    throw new ManagementError(
      'LIMIT_EXCEEDED',
      `The definition of volume ${volume.name} would have ${bytes} bytes; the limit is ${VOLUME_BYTES_MAX}. Reset or shorten its options.`,
    )
  }
}
