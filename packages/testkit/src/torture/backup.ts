/** Backup: a copy of a tree's facts that follows the lists of glusterfind, as docs/backups.md describes. */

import { readFileSync } from 'node:fs'
import { decodeName } from '@ashlar/core'
import { explain } from './broken-promise.ts'
import type { Facts } from './history.ts'
import type { Site } from './site.ts'

const LIST = '/run/changes'

function subtree(facts: Facts, top: string): [string, string][] {
  return Object.entries(facts).filter(([path]) => path === top || path.startsWith(`${top}/`))
}

function applyLine(copy: Facts, source: Facts, line: string): void {
  const [verb, path = '', target = ''] = line
    .split(' ')
    .map(word => word.replace(/%(20|0A|25)/g, decodeURIComponent))
  if (verb === 'NEW' || verb === 'MODIFY') {
    if (source[path] !== undefined) copy[path] = source[path]
    return
  }
  const removed = subtree(copy, path)
  for (const [each] of removed) delete copy[each]
  if (verb !== 'RENAME') return
  for (const [each, value] of removed) copy[target + each.slice(path.length)] = value
  if (removed.length === 0) Object.assign(copy, Object.fromEntries(subtree(source, target)))
}

export class Backup {
  readonly #site: Site
  #copy: Facts | undefined

  constructor(site: Site) {
    this.#site = site
  }

  async create(): Promise<void> {
    await this.#glusterfind('create')
  }

  /** Makes the next backup a full one. */
  discard(): void {
    this.#copy = undefined
  }

  /** Takes the listed entries from `source`, and returns the updated copy. */
  async update(source: Facts): Promise<Facts> {
    if (this.#copy !== undefined) {
      await this.#glusterfind('pre', LIST).catch(error => {
        // The journals have a gap.
        if (!explain(error).includes('--full')) throw error
        this.discard()
      })
    }
    if (this.#copy === undefined) await this.#glusterfind('pre', `${LIST} --full`)
    this.#copy ??= {}
    const lines = decodeName(readFileSync(this.#site.first.machine.path(LIST))).split('\n')
    for (const line of lines.filter(Boolean)) applyLine(this.#copy, source, line)
    await this.#glusterfind('post')
    return this.#copy
  }

  #glusterfind(verb: string, words = ''): Promise<string> {
    return this.#site.first.sh(`glusterfind ${verb} nightly ${this.#site.volume} ${words}`)
  }
}
