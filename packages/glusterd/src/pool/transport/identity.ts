/**
 * ServerIdentity: the TLS key by which the other servers of the pool recognize this one. It is
 * created on first use and discarded when the server leaves a pool, so the key of a detached server
 * never becomes valid again.
 */

import { createPrivateKey } from 'node:crypto'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Clock } from '@ashlar/core'
import { commitFile, readIfPresent, StoreError } from '../../system/files.ts'
import { createIdentity, fingerprintOf, type KeyPair } from './certificates.ts'

export interface Credentials extends KeyPair {
  readonly fingerprint: string
}

export class ServerIdentity {
  readonly #file: string
  readonly #server: { readonly serverId: string }
  readonly #clock: Clock
  #credentials: Promise<Credentials> | undefined

  constructor(poolDirectory: string, server: { readonly serverId: string }, clock: Clock) {
    this.#file = join(poolDirectory, 'identity.pem')
    this.#server = server
    this.#clock = clock
  }

  /** Returns the same object until `discard`. Rejects with StoreError. */
  credentials(): Promise<Credentials> {
    this.#credentials ??= this.#load().catch((error: unknown) => {
      this.#credentials = undefined
      throw error
    })
    return this.#credentials
  }

  discard(): void {
    rmSync(this.#file, { force: true })
    this.#credentials = undefined
  }

  /** The file holds the certificate followed by the key; TLS finds each in the whole text. */
  async #load(): Promise<Credentials> {
    let pem = readIfPresent(this.#file)
    if (pem === undefined) {
      const { cert, key } = await createIdentity(this.#clock, this.#server.serverId)
      pem = `${cert.trim()}\n${key.trim()}\n`
      commitFile(this.#file, pem)
    }
    try {
      createPrivateKey(pem)
      return { cert: pem, key: pem, fingerprint: fingerprintOf(pem) }
    } catch (error) {
      throw new StoreError(`${this.#file} is not a certificate and key`, { cause: error })
    }
  }
}
