/**
 * RemoteJournal: one consumer's view of one brick's journal, through a client graph that has the
 * volume's password. A brick that is down fails every call with ENOTCONN.
 */

import {
  type Dict,
  Errno,
  type Failure,
  failure,
  type Graph,
  type Inode,
  inodeLoc,
  ROOT_CTX,
  type Subvolume,
  type VolfileNode,
} from '@ashlar/core'
import {
  decodeRecords,
  JOURNAL_RECORDS,
  journalCall,
  type JournalCommands,
  type JournalCursor,
  type JournalRecord,
  TIMES_LOST_KEY,
  UNKNOWN_LOSS,
} from '@ashlar/formats'

type Place = Pick<JournalCursor, 'journal' | 'position'>
/** ESTALE: the consumer has no cursor, or the cursor is past the position. */
type Result<T> = (T & { readonly ok: true }) | Failure

export class RemoteJournal {
  /** The brick's protocol/client. */
  readonly client: Pick<Subvolume, 'ipc' | 'lookup' | 'getxattr'>
  /** The name of that translator, which is the brick's id. */
  readonly name: string
  /** `HOST:/PATH`. */
  readonly brick: string
  readonly #consumer: string
  readonly #root: Inode

  /** `consumer` has the form `KIND:ID`. */
  constructor(graph: Graph, { name, options }: VolfileNode, consumer: string) {
    this.client = graph.xlator(name) as RemoteJournal['client']
    this.name = name
    this.brick = `${options.get('remote-host')}:${options.get('remote-subvolume')}`
    this.#consumer = consumer
    this.#root = graph.inodes.root
  }

  /** After ESTALE the consumer has missed changes: it must subscribe, and then read everything. */
  cursor(): Promise<Result<JournalCursor>> {
    return this.#call('cursor', {}, cursor => cursor)
  }

  subscribe(): Promise<Result<JournalCursor>> {
    return this.#call('subscribe', {}, cursor => cursor)
  }

  incarnation(): Promise<Result<{ id: string }>> {
    return this.#call('incarnation', {}, id => ({ id }))
  }

  /** See `TIMES_LOST_KEY`. Undefined if the brick is down. GlusterFS and Ashlar 0.4.0 do not know it. */
  async timesLostAt(): Promise<number | undefined> {
    const args = { loc: inodeLoc(this.#root), name: TIMES_LOST_KEY }
    const reply = await this.client.getxattr(ROOT_CTX, args)
    if (!reply.ok) return reply.errno === Errno.ENOTCONN ? undefined : UNKNOWN_LOSS
    const second = Number(reply.dict.getString(TIMES_LOST_KEY))
    return Number.isSafeInteger(second) ? second : UNKNOWN_LOSS
  }

  unsubscribe(): Promise<Result<object>> {
    return this.#call('unsubscribe', {}, () => ({}))
  }

  /** Returns up to about 256 KiB of the records before `limit`. */
  read(
    { journal, position }: Place,
    limit: number,
  ): Promise<Result<{ records: JournalRecord[]; next: number }>> {
    return this.#call('read', { journal, position, limit }, ({ next }, xdata) => ({
      records: decodeRecords(xdata?.getBytes(JOURNAL_RECORDS) ?? Buffer.alloc(0)).records,
      next,
    }))
  }

  advance({ journal, position }: Place, note: string): Promise<Result<object>> {
    return this.#call('advance', { journal, position, note }, () => ({}))
  }

  async #call<N extends keyof JournalCommands, T>(
    name: N,
    args: Omit<JournalCommands[N][0], 'consumer'>,
    convert: (value: NonNullable<JournalCommands[N][1]>, xdata: Dict | undefined) => T,
  ): Promise<Result<T>> {
    const request = { name, consumer: this.#consumer, ...args }
    const reply = await journalCall.send(this.client, ROOT_CTX, request)
    if (!reply.ok) return reply
    const value = reply.result as JournalCommands[N][1]
    return value === null ? failure(Errno.ESTALE) : { ok: true, ...convert(value, reply.xdata) }
  }
}

/** The journals of all bricks of the graph, in the order of the volfile. */
export function remoteJournals(graph: Graph, consumer: string): RemoteJournal[] {
  return graph.volfile.nodes
    .filter(({ type }) => type === 'protocol/client')
    .map(node => new RemoteJournal(graph, node, consumer))
}

/** `timesLostAt` of each brick that is up. */
export async function lostTimesOf(graph: Graph): Promise<number[]> {
  const seconds = await Promise.all(remoteJournals(graph, '').map(each => each.timesLostAt()))
  return seconds.filter(second => second !== undefined)
}
