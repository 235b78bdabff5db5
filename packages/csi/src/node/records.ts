/**
 * Records: what a later plug-in, also of a later release, needs to serve the staged volumes. They are in
 * the node's /run, and end with the mounts at a reboot.
 */

import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { hashOf } from '../stores.ts'

export interface Staged {
  readonly id: string
  readonly mountpoint: string
  /** The flags of glusterfs that name the servers, and all the others. */
  readonly servers: readonly string[]
  readonly flags: readonly string[]
}

/** The record, the credentials, and the identity of the process that was started last. */
const KINDS = ['process', 'pem', 'json'] as const
type Kind = (typeof KINDS)[number]

export class Records {
  readonly #directory: string

  constructor(stateDirectory: string) {
    this.#directory = join(stateDirectory, 'volumes')
    mkdirSync(this.#directory, { recursive: true, mode: 0o700 })
  }

  all(): Staged[] {
    return readdirSync(this.#directory)
      .filter(name => name.endsWith('.json'))
      .map(name => JSON.parse(readFileSync(join(this.#directory, name), 'utf8')) as Staged)
  }

  get(id: string): Staged | undefined {
    const text = this.read(id, 'json')
    return text === undefined ? undefined : (JSON.parse(text) as Staged)
  }

  path(id: string, kind: Kind | 'bind'): string {
    return join(this.#directory, `${hashOf(id)}.${kind}`)
  }

  read(id: string, kind: Kind): string | undefined {
    const path = this.path(id, kind)
    return existsSync(path) ? readFileSync(path, 'utf8') : undefined
  }

  write(id: string, kind: Kind, text: string): void {
    const draft = join(this.#directory, 'draft')
    writeFileSync(draft, text, { mode: 0o600 })
    renameSync(draft, this.path(id, kind))
  }

  remove(id: string): void {
    for (const kind of KINDS) rmSync(this.path(id, kind), { force: true })
  }
}
