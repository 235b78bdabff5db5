/** MailServer: Debian's aiosmtpd with TLS and a login, on loopback or in a server of a TestPool. */

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { TestCertificates } from '../certificates.ts'
import { skipReason } from './requirements.ts'
import type { TestServer } from './test-pool.ts'
import { until } from './until.ts'

/** Another Python on the PATH would not find Debian's modules. */
const PYTHON = '/usr/bin/python3'
const MODULE = '/usr/lib/python3/dist-packages/aiosmtpd'
const SCRIPT = fileURLToPath(new URL('../../fixtures/smtp-server.py', import.meta.url))
const START_MS_MAX = 30_000

export interface Mail {
  /** The recipients of the envelope. */
  readonly to: readonly string[]
  /** Decoded, by their names in lower case. */
  readonly headers: Readonly<Record<string, string>>
  readonly text: string
}

export function mailSkipReason(): string | undefined {
  return skipReason('mail', existsSync(MODULE) ? undefined : 'not installed: python3-aiosmtpd')
}

/** It rejects the recipients `unknown@…`. */
export class MailServer implements AsyncDisposable {
  readonly user = 'ashlar'
  readonly password = 'correct horse battery'
  readonly host: string
  readonly mails: Mail[] = []
  /** It stays the same after the first start. */
  port = 0
  readonly #security: string
  readonly #server: TestServer | undefined
  readonly #certificates = new TestCertificates(mkdtempSync(join(tmpdir(), 'ashlar-mail-')))
  #child: ChildProcessWithoutNullStreams | undefined

  constructor(security: 'starttls' | 'tls' | 'none' = 'starttls', server?: TestServer) {
    this.#security = security
    this.#server = server
    this.host = server?.name ?? '127.0.0.1'
    const extension = `subjectAltName=${server === undefined ? 'IP' : 'DNS'}:${this.host}`
    this.#certificates.issue('authority')
    this.#certificates.issue('mail', { issuer: 'authority', extension })
  }

  get authorityFile(): string {
    return this.#certificates.pem('authority')
  }

  get subjects(): string[] {
    return this.mails.map(({ headers }) => headers['subject'] ?? '')
  }

  async start(): Promise<this> {
    const place = [this.#server?.address ?? this.host, String(this.port), this.#security]
    const identity = [this.#certificates.pem('mail'), this.#certificates.key('mail')]
    const words = [SCRIPT, ...place, ...identity, this.user, this.password]
    const child = this.#server?.machine.spawn(PYTHON, words) ?? spawn(PYTHON, words)
    this.#child = child
    let [port, errors] = [0, '']
    child.stderr.on('data', (chunk: Buffer) => (errors += String(chunk)))
    createInterface(child.stdout).on('line', line => {
      if (port === 0) port = Number(line)
      else this.mails.push(JSON.parse(line) as Mail)
    })
    this.port = await until('the mail server listens', START_MS_MAX, () => {
      if (child.exitCode !== null) throw new Error(errors)
      return port > 0 && port
    })
    return this
  }

  async stop(): Promise<void> {
    const child = this.#child
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return
    child.stdin.end()
    await once(child, 'exit')
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop()
    rmSync(this.#certificates.directory, { recursive: true, force: true })
  }
}
