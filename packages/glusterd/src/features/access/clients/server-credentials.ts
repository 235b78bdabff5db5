/** ServerCredentials: keeps this server's file of credentials valid, and of the pool's authority. */

import { X509Certificate } from 'node:crypto'
import { existsSync, rmSync } from 'node:fs'
import { Mutex } from '@ashlar/core'
import { checkCredentials } from '@ashlar/transport'
import type { Pool } from '../../../pool/pool.ts'
import { DAY_MS, issueCredentials } from '../../../pool/transport/certificates.ts'
import { commitFile, readIfPresent } from '../../../system/files.ts'

const LIFETIME_DAYS = 730
/** Bricks outlive their glusterd, so a certificate is renewed long before it expires. */
const RENEWAL_DAYS = 365
/** RFC 5280's limit of a common name. */
const NAME_LENGTH_MAX = 64

export class ServerCredentials {
  /** Why the file could not be issued at the latest attempt. */
  failure: string | undefined
  readonly #pool: Pick<Pool, 'env' | 'state' | 'publicNameOf'>
  readonly #mutex = new Mutex()
  /** The latest content of the file that was found usable. */
  #checked: { readonly text: string; readonly endMs: number } | undefined

  constructor(pool: Pick<Pool, 'env' | 'state' | 'publicNameOf'>) {
    this.#pool = pool
  }

  /** Never rejects. A server that has left the pool deletes the file. */
  renew(): Promise<void> {
    return this.#mutex.run(async () => {
      try {
        await this.#renew()
        this.failure = undefined
      } catch (error) {
        const reason = (error as Error).message
        if (reason !== this.failure) this.#pool.env.log.error('no server certificate', { reason })
        this.failure = reason
      }
    })
  }

  async #renew(): Promise<void> {
    const { env, state } = this.#pool
    const { authority, previous } = state.clientAccess
    const file = state.credentialsFile
    if (authority === undefined) return existsSync(file) ? rmSync(file) : undefined
    // A client that trusts only the previous authority follows the first issuer that it finds.
    const authorities = [previous?.bridge, authority.cert, previous?.cert].join('')
    if (this.#endMs(authorities) - env.clock.wall().sec * 1000 > RENEWAL_DAYS * DAY_MS) return
    const name = this.#pool.publicNameOf(state.serverId).slice(0, NAME_LENGTH_MAX)
    const holder = { name, isClient: false, days: LIFETIME_DAYS }
    commitFile(file, await issueCredentials(env.clock, authority, holder, authorities))
    env.log.info('issued the certificate of this server', { file })
  }

  /** When the file's certificate expires; 0 if it is missing, damaged or has other authorities. */
  #endMs(authorities: string): number {
    const file = this.#pool.state.credentialsFile
    const text = readIfPresent(file)
    if (text?.trim().endsWith(authorities.trim()) !== true) return 0
    if (text === this.#checked?.text) return this.#checked.endMs
    try {
      checkCredentials(file)
    } catch {
      return 0
    }
    this.#checked = { text, endMs: Date.parse(new X509Certificate(text).validTo) }
    return this.#checked.endMs
  }
}
