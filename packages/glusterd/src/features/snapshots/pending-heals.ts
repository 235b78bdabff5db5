/** Reads the heal indices of one set of a snapshot, in pages, with each object's state on each brick. */

import type { SnapshotSet, UnhealedObject, Witness } from '@ashlar/brick'
import { ManagementError } from '@ashlar/contract'
import { withTimeLimit } from '../../system/time-limit.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Found } from './lookup.ts'
import { SNAPSHOT_UNHEALED } from './procedures.ts'
import { about } from './servers.ts'

const HOLDER_MS_MAX = 120_000
/** The disk of a brick that is down may hang. */
const ABSENT_MS_MAX = 20_000
/** A server whose reply does not say whether more follow ends its list at this length. */
const UNPAGED_MAX = 10_000

export interface PendingObject {
  readonly gfid: string
  readonly path: string
  readonly witnesses: Witness[]
}

interface Page {
  readonly objects: readonly (UnhealedObject & Witness)[]
  /** The last gfid that the page covers; undefined at the end of the index. */
  readonly last: string | undefined
}

export class PendingHeals {
  readonly #context: CommandContext
  readonly #found: Found
  readonly #set: SnapshotSet
  readonly #holders: readonly string[]

  /** `holders`: the ids of the set's bricks that have the snapshot. */
  constructor(context: CommandContext, found: Found, set: SnapshotSet, holders: readonly string[]) {
    this.#context = context
    this.#found = found
    this.#set = set
    this.#holders = holders
  }

  /** In the order of the gfids. `atCut`: also reads the disks of the set's other bricks. */
  async *pages(atCut: boolean): AsyncGenerator<PendingObject[]> {
    const holders = this.#holders
    const others = atCut ? this.#set.bricks.filter(id => !holders.includes(id)) : []
    for (let after: string | undefined = ''; after !== undefined;) {
      const request: { after: string } = { after }
      const pages = await Promise.all([...holders, ...others].map(id => this.#read(id, request)))
      const last: string | undefined = pages.flatMap(page => page.last ?? []).sort()[0]
      const indexed = pages
        .flatMap(({ objects }) => objects)
        .filter(({ gfid }) => gfid > request.after && (last === undefined || gfid <= last))
      yield await this.#withWitnesses(indexed)
      after = last
    }
  }

  /** The holders' changelogs and versions of these objects. */
  async statesOf(gfids: string[]): Promise<(UnhealedObject & Witness)[]> {
    if (gfids.length === 0) return []
    const pages = await Promise.all(this.#holders.map(id => this.#read(id, { gfids })))
    return pages.flatMap(({ objects }) => objects)
  }

  async #withWitnesses(indexed: Page['objects']): Promise<PendingObject[]> {
    const objects = new Map<string, PendingObject>(
      indexed.map(({ gfid, path }) => [gfid, { gfid, path, witnesses: [] }]),
    )
    const isReplicated = this.#set.fragments === undefined
    // A replica that blames another has the file in its index. A stale fragment may be in none.
    const states = isReplicated ? indexed : await this.statesOf([...objects.keys()])
    for (const state of states) objects.get(state.gfid)?.witnesses.push(state)
    const blameless = isReplicated ? this.#holders.map(brick => ({ brick, xattrs: [] })) : []
    return [...objects.values()]
      .filter(({ witnesses }) => witnesses.length > 0)
      .map(object => ({ ...object, witnesses: [...object.witnesses, ...blameless] }))
  }

  /** Throws if a holder does not reply. Any other brick then has an empty page. */
  async #read(brick: string, wanted: { after: string } | { gfids: string[] }): Promise<Page> {
    const context = this.#context
    const { snapshot } = this.#found
    const peer = snapshot.layout.bricks.find(({ id }) => id === brick)?.peer as string
    const live = !this.#holders.includes(brick)
    const request = { ...about(context, snapshot), brick, live, ...wanted }
    const call = context.callAll([peer], SNAPSHOT_UNHEALED, () => request, HOLDER_MS_MAX)
    const [outcome] = await (live
      ? withTimeLimit(context.pool.env.clock, ABSENT_MS_MAX, call, [])
      : call)
    if (!live && outcome?.error !== undefined) throw unread(brick, outcome.error.message)
    const { objects = [], last } = outcome?.reply ?? {}
    if ('after' in wanted && last === undefined && objects.length >= UNPAGED_MAX)
      throw unread(brick, `its server lists only ${UNPAGED_MAX} of them until it is upgraded`)
    return { objects: objects.map(object => ({ ...object, brick })), last: last ?? undefined }
  }
}

function unread(brick: string, reason: string): ManagementError {
  const message = `The pending heals of ${brick} cannot be read: ${reason}`
  return new ManagementError('SNAPSHOT_FAILED', message)
}
