/**
 * EventService: assembles the journal, its sources (commits, the observer and completions), and its
 * consumers: one replicator for each peer, one sender for each webhook, and the open streams.
 */

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { ManagementError, type PoolEvent } from '@ashlar/contract'
import { Pool } from '../../pool/pool.ts'
import { handle, type Handler } from '../../pool/transport/procedure.ts'
import { CommandContext } from '../shared/command-context.ts'
import { commitEvents } from './commit-events.ts'
import { Completions } from './completions.ts'
import { Journal } from './journal.ts'
import { Observer } from './observer.ts'
import { PULL_EVENTS, PUSH_EVENTS, TEST_WEBHOOK, WEBHOOK_DELIVERIES } from './procedures.ts'
import { BATCH_EVENTS_MAX, Replicator } from './replicator.ts'
import { findWebhook } from './webhooks/commands.ts'
import { Sender } from './webhooks/sender.ts'
import { WEBHOOKS } from './webhooks/webhook.ts'

const STREAMS_MAX = 100

export class EventService {
  readonly journal: Journal
  readonly #pool: Pool
  readonly #directory: string
  readonly #observer: Observer
  readonly #completions: Completions
  /** By peer UUID. */
  readonly #replicators = new Map<string, Replicator>()
  /** By webhook id. */
  readonly #senders = new Map<string, Sender>()
  readonly #streams = new Set<AbortController>()
  readonly #follow = (): void => {
    this.#followPeers()
    this.#followWebhooks()
  }

  constructor(context: CommandContext) {
    const { env, settings, state, store } = context.pool
    this.#pool = context.pool
    this.#directory = join(settings.workDirectory, 'events')
    const recorder = {
      get serverId(): string {
        return state.serverId
      },
      get name(): string {
        return context.pool.publicNameOf(state.serverId)
      },
    }
    this.journal = new Journal(env, recorder, join(this.#directory, 'journal.jsonl'))
    this.#observer = new Observer(context, this.journal)
    this.#completions = new Completions(context, this.journal)
    store.onCommit = (before, after) => this.journal.record(commitEvents(before, after))
    this.journal.on('added', () => {
      for (const each of [...this.#replicators.values(), ...this.#senders.values()]) each.wake()
    })
  }

  get handlers(): Handler[] {
    return [
      handle(PUSH_EVENTS, ({ after, evicted, events }, { uuid = '' }) => {
        if (after <= this.journal.headOf(uuid)) {
          this.journal.add(evicted === undefined ? events : [{ evicted }, ...events])
        }
        return { head: this.journal.headOf(uuid) }
      }),
      handle(PULL_EVENTS, ({ cursor }) => this.journal.read({ cursor, limit: BATCH_EVENTS_MAX })),
      handle(WEBHOOK_DELIVERIES, () =>
        Object.fromEntries([...this.#senders].map(([id, sender]) => [id, sender.status])),
      ),
      handle(TEST_WEBHOOK, async ({ id }) => {
        findWebhook(this.#pool.revocations.enforced, id)
        const sender = this.#senders.get(id)
        return { failure: sender ? await sender.test(this.#testEvent()) : 'glusterd is starting' }
      }),
    ]
  }

  /** Call this once running bricks are adopted. */
  start(): void {
    this.#pool.state.on('change', this.#follow)
    this.#follow()
    this.#observer.start()
    this.#completions.start()
  }

  /** Ends the streams, which would keep the HTTP server from closing. */
  async stop(): Promise<void> {
    this.#pool.state.off('change', this.#follow)
    for (const stream of this.#streams) stream.abort()
    const tasks = [
      this.#observer,
      this.#completions,
      ...this.#replicators.values(),
      ...this.#senders.values(),
    ]
    await Promise.all(tasks.map(task => task.stop()))
  }

  /** Reserves a stream until the returned controller aborts. Throws LIMIT_EXCEEDED. */
  openStream(): AbortController {
    if (this.#streams.size >= STREAMS_MAX) {
      throw new ManagementError(
        'LIMIT_EXCEEDED',
        `This server has ${STREAMS_MAX} event streams open already.`,
      )
    }
    const stream = new AbortController()
    this.#streams.add(stream)
    stream.signal.addEventListener('abort', () => this.#streams.delete(stream))
    return stream
  }

  #followPeers(): void {
    const peers = new Set(this.#pool.state.peers().map(peer => peer.uuid))
    for (const [uuid, replicator] of this.#replicators) {
      if (peers.delete(uuid)) continue
      this.#replicators.delete(uuid)
      void replicator.stop()
    }
    for (const uuid of peers) {
      this.#replicators.set(uuid, new Replicator(this.#pool, this.journal, uuid))
    }
  }

  #followWebhooks(): void {
    const { env, revocations } = this.#pool
    const fileOf = (id: string): string => join(this.#directory, `webhook-${id}.position`)
    const webhooks = new Map(WEBHOOKS.read(revocations.enforced).map(each => [each.id, each]))
    for (const [id, sender] of this.#senders) {
      if (webhooks.delete(id)) continue
      this.#senders.delete(id)
      sender
        .stop()
        .then(() => rmSync(fileOf(id), { force: true }))
        .catch((error: Error) => env.log.warning('cannot remove a file', { reason: error.message }))
    }
    for (const [id, webhook] of webhooks) {
      this.#senders.set(id, new Sender(env, this.journal, webhook, fileOf(id)))
    }
  }

  #testEvent(): PoolEvent {
    const { env, state } = this.#pool
    const ts = env.clock.wall().sec
    return {
      id: `test-${env.random.bytes(8).toString('hex')}`,
      event: 'WEBHOOK_TEST',
      nodeid: state.serverId,
      server: this.#pool.publicNameOf(state.serverId),
      ts,
      time: new Date(ts * 1000).toISOString(),
      severity: 'info',
      summary: 'A test of this webhook.',
      message: {},
    }
  }
}
