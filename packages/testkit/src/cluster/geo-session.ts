/** GeoSessionFixture: a session of geo-replication between volumes of two Clusters, or of one. */

import { readdirSync } from 'node:fs'
import { request } from 'node:http'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import type { Cluster } from './cluster.ts'
import type { DistantLink } from './distant-link.ts'
import { pidIn } from './processes.ts'
import { until } from './until.ts'

export interface GeoEnd {
  readonly cluster: Cluster
  readonly volume: string
}

/** The part of a session's view that tests read. */
export interface GeoView {
  readonly status: string
  readonly fault: { readonly cause: string } | null
  readonly checkpoint: { readonly completed: string | null } | null
}

export class GeoSessionFixture {
  readonly primary: GeoEnd
  readonly secondary: GeoEnd
  readonly #url: string

  constructor(primary: GeoEnd, secondary: GeoEnd) {
    this.primary = primary
    this.secondary = secondary
    this.#url = `127.0.0.1::${secondary.volume}`
  }

  /** The secondary's API must be enabled. */
  async pair(link?: DistantLink): Promise<void> {
    const { cluster, volume } = this.secondary
    const printed = await cluster.command('volume', 'geo-replication', volume, 'invite')
    const invitation = printed.trim().split('\n').at(-1) ?? ''
    await this.run('accept', link?.reroute(invitation) ?? invitation)
  }

  /** Rejects when the command fails. */
  run(...words: readonly string[]): Promise<string> {
    return this.primary.cluster.command(
      'volume',
      'geo-replication',
      this.primary.volume,
      this.#url,
      ...words,
    )
  }

  async view(): Promise<GeoView> {
    const path = `/v1/geo-replication?volume=${this.primary.volume}`
    return (await this.#call<{ sessions: GeoView[] }>('GET', path)).sessions[0] as GeoView
  }

  /** Sets a checkpoint, and resolves when it is complete. */
  async sync(limitMs: number): Promise<void> {
    const path = `/v1/volumes/${this.primary.volume}/geo-replication/sessions/${this.#url}`
    await this.#call('PATCH', path, { key: 'checkpoint', value: 'now' })
    await until('the checkpoint', limitMs, async () => {
      const view = await this.view()
      if (typeof view.checkpoint?.completed === 'string') return true
      throw new Error(JSON.stringify(view))
    })
  }

  /** The states of the failback jobs in the primary's pool, by volume. */
  async failbacks(): Promise<Record<string, string>> {
    const jobs = await this.#call<Record<'kind' | 'volume' | 'state', string>[]>('GET', '/v1/jobs')
    return Object.fromEntries(
      jobs.filter(({ kind }) => kind === 'failback').map(({ volume, state }) => [volume, state]),
    )
  }

  pid(process: 'worker' | 'receiver'): number | undefined {
    const { path } = (process === 'worker' ? this.primary : this.secondary).cluster
    const directory = join(path, 'run', process === 'worker' ? 'geo-replication' : 'geo-receiver')
    return readdirSync(directory).map(name => pidIn(join(directory, name)))[0]
  }

  /** Much cheaper than a command. */
  #call<T>(method: string, path: string, body?: object): Promise<T> {
    const socketPath = this.primary.cluster.env['ASHLAR_API_SOCKET']
    const headers = body && { 'content-type': 'application/json' }
    return new Promise((resolve, reject) => {
      request({ socketPath, method, path, headers, agent: false }, incoming => {
        json(incoming).then(reply => {
          if (incoming.statusCode === 200) resolve(reply as T)
          else reject(new Error(JSON.stringify(reply)))
        }, reject)
      })
        .on('error', reject)
        .end(JSON.stringify(body))
    })
  }
}
