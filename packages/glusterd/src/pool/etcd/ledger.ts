/**
 * Ledger: one epoch's definition in etcd. Every change compares and raises the generation in a
 * single transaction, which orders all changes of the pool without a lock.
 *
 *   /ashlar/EPOCH-ID/def/generation   the generation; written last when seeding
 *   /ashlar/EPOCH-ID/def/KEY          the records of the definition
 *   /ashlar/EPOCH-ID/commit/UUID      id of the last commit of that server
 */

import * as z from 'zod'
import type { Definition } from '../../model/definition/definition.ts'
import type { Lineage } from '../../model/definition/lineage.ts'
import { deserialize, lineageIn, serialize } from '../../store/records.ts'
import { type EtcdClient, EtcdError } from './client.ts'

const GENERATION = 'def/generation'
/** etcd accepts 128 operations and 1.5 MiB in a request. */
const SEED_OPERATIONS_MAX = 100
const SEED_BYTES_MAX = 512 * 1024

const text = z.string().transform(value => Buffer.from(value, 'base64').toString())
const rangeReply = z.object({ kvs: z.array(z.object({ key: text, value: text })).default([]) })
const txnReply = z.object({
  succeeded: z.boolean().default(false),
  responses: z.array(z.object({ response_range: rangeReply.optional() })).default([]),
})

export class Ledger {
  readonly #client: EtcdClient
  readonly #prefix: string

  constructor(client: EtcdClient, epochId: string) {
    this.#client = client
    this.#prefix = `/ashlar/${epochId}/`
  }

  /**
   * Returns the committed definition, which is older than `known` if etcd was restored from a backup;
   * `known` itself if that has the same generation. Rejects with EtcdError.
   */
  async read(known: Definition): Promise<Definition> {
    const committed = await this.#value(GENERATION)
    if (committed === undefined) throw new EtcdError("etcd has lost the pool's data")
    if (Number(committed) === known.generation) return known
    const all = await this.#client.call('kv/range', this.#range('def/'), rangeReply)
    const start = `${this.#prefix}def/`.length
    const { generation, ...records } = Object.fromEntries(
      all.kvs.map(({ key, value }) => [key.slice(start), value]),
    )
    return deserialize({ generation: Number(generation), records }, known)
  }

  async lineage(): Promise<Lineage | undefined> {
    const settings = await this.#value('def/settings')
    return settings === undefined ? undefined : lineageIn(settings)
  }

  /**
   * Commits `next` if `base` is still current; returns false if another change came first. After an
   * EtcdError the call can be repeated with the same `commit.id`, and reports the true outcome.
   */
  async commit(
    base: Definition,
    next: Definition,
    commit: { readonly id: string; readonly serverId: string },
  ): Promise<boolean> {
    const [before, after] = [serialize(base).records, serialize(next).records]
    const marker = `commit/${commit.serverId}`
    const unchanged = { key: this.#key(GENERATION), value: base64(String(base.generation)) }
    const request = {
      compare: [{ ...unchanged, target: 'VALUE', result: 'EQUAL' }],
      success: [
        ...Object.entries(after)
          .filter(([key, value]) => before[key] !== value)
          .map(([key, value]) => this.#put(`def/${key}`, value)),
        ...Object.keys(before)
          .filter(key => after[key] === undefined)
          .map(key => ({ request_delete_range: { key: this.#key(`def/${key}`) } })),
        this.#put(GENERATION, String(next.generation)),
        this.#put(marker, commit.id),
      ],
      failure: [{ request_range: { key: this.#key(marker) } }],
    }
    const { succeeded, responses } = await this.#client.call('kv/txn', request, txnReply)
    return succeeded || responses[0]?.response_range?.kvs[0]?.value === commit.id
  }

  /** Writes the first definition of the epoch. Can be repeated until it succeeds. */
  async seed(definition: Definition): Promise<void> {
    const { generation, records } = serialize(definition)
    let batch: unknown[] = []
    let bytes = 0
    const send = async (): Promise<void> => {
      await this.#client.call('kv/txn', { success: batch }, txnReply)
      batch = []
      bytes = 0
    }
    for (const [key, value] of Object.entries(records)) {
      if (batch.length >= SEED_OPERATIONS_MAX || bytes + value.length > SEED_BYTES_MAX) await send()
      batch.push(this.#put(`def/${key}`, value))
      bytes += value.length
    }
    batch.push(this.#put(GENERATION, String(generation)))
    await send()
  }

  /** Deletes all keys of the epoch. They hold the passwords of the volumes. */
  async erase(): Promise<void> {
    await this.#client.call('kv/deleterange', this.#range(''), z.unknown())
  }

  async #value(key: string): Promise<string | undefined> {
    return (await this.#client.call('kv/range', { key: this.#key(key) }, rangeReply)).kvs[0]?.value
  }

  #put(key: string, value: string): unknown {
    return { request_put: { key: this.#key(key), value: base64(value) } }
  }

  #key(key: string): string {
    return base64(`${this.#prefix}${key}`)
  }

  /** All keys below a directory: '0' is the character after '/'. */
  #range(directory: string): { key: string; range_end: string } {
    const start = `${this.#prefix}${directory}`
    return { key: base64(start), range_end: base64(`${start.slice(0, -1)}0`) }
  }
}

function base64(value: string): string {
  return Buffer.from(value).toString('base64')
}
