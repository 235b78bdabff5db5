/**
 * DiskQueue: delays a request until its system calls will not block the event loop. It waits here, above
 * all translators, so that their synchronous sections stay atomic. A client's requests for one object keep their order.
 */

import { type Clock, type Dict, type Gfid, NULL_GFID } from '@ashlar/core'
import { isReplicateDomain } from '@ashlar/formats'
import { batchProgram, type CompoundStep, fopProgram } from '@ashlar/wire'
import type { DiskControl, Target } from '../storage/posix/disk/control.ts'
import { badEntry } from './brick.ts'
import { onlyReads } from './read-only-client.ts'
import type { Session } from './session.ts'

const P = fopProgram.procedures
/** The default ping timeout. */
const PATIENCE_MS = 42_000
const FROZEN = 'the file system stays frozen'

type Request = Pick<CompoundStep, 'row' | 'args'>
type Arguments = Partial<
  Record<'gfid' | 'pargfid' | 'oldgfid' | 'oldpargfid' | 'newpargfid', Gfid> &
    Record<'name' | 'oldname' | 'newname' | 'domain', string> & { offset: bigint; xdata: Dict }
>

export class DiskQueue {
  readonly #disk: DiskControl
  /** By client and object: the last request that waits. */
  readonly #last = new Map<string, Promise<unknown>>()
  readonly #clock: Clock
  readonly #patienceMs: () => number
  readonly #onOverdue: () => void
  /** The clients whose changes wait for a thaw. */
  readonly #frozen = new Set<Session>()
  /** The file system has been frozen for longer than clients wait for a silent brick. */
  overdue = false

  constructor(disk: DiskControl, clock: Clock, patienceMs: () => number, onOverdue: () => void) {
    this.#disk = disk
    this.#clock = clock
    this.#patienceMs = patienceMs
    this.#onOverdue = onOverdue
  }

  /** Undefined if the steps can run now. */
  enter(session: Session, steps: readonly Request[]): Promise<unknown> | undefined {
    const disk = this.#disk
    const thawed = steps.some(writes) ? disk.writable() : undefined
    if (thawed === undefined && !disk.slow && this.#last.size === 0) return undefined
    if (thawed !== undefined) this.#limitWait(session, thawed)
    const targets = steps
      .flatMap(targetsOf)
      .map(each => ({ ...each, gfid: session.inward(each.gfid) }))
    const keys = targets.map(({ gfid, name = '' }) => `${session.connection.id} ${gfid}${name}`)
    const waits = [
      thawed,
      ...keys.map(key => this.#last.get(key)),
      ...(disk.slow ? targets.map(target => disk.warm(target)) : []),
    ].filter(each => each !== undefined)
    if (waits.length === 0) return undefined
    const turn = Promise.all(waits).finally(() => {
      for (const key of keys) if (this.#last.get(key) === turn) this.#last.delete(key)
    })
    for (const key of keys) this.#last.set(key, turn)
    return turn
  }

  /** Resolves when the session's waiting requests have started. Undefined if it has none. */
  drained({ connection }: Session): Promise<unknown> | undefined {
    const turns = [...this.#last].filter(([key]) => key.startsWith(`${connection.id} `))
    return turns.length === 0 ? undefined : Promise.allSettled(turns.map(([, turn]) => turn))
  }

  /** The brick still replies to pings, so a client without failover would wait for its frame timeout. */
  #limitWait(session: Session, thawed: Promise<void>): void {
    if (this.overdue) return session.connection.close(FROZEN)
    const first = this.#frozen.size === 0
    this.#frozen.add(session)
    if (!first) return
    const timer = this.#clock.after(this.#patienceMs() || PATIENCE_MS, () => {
      this.overdue = true
      for (const { connection } of this.#frozen) connection.close(FROZEN)
      this.#onOverdue()
    })
    void thawed.then(() => {
      timer.cancel()
      this.overdue = false
      this.#frozen.clear()
    })
  }
}

/** The heal index records the locks of replicate. */
function writes({ row, args }: Request): boolean {
  if (row === batchProgram.procedures.READ) return false
  const { domain } = args as Arguments
  if (domain !== undefined) return isReplicateDomain(domain)
  return row === P.FSYNC || row === P.FSYNCDIR || !onlyReads(row, args as object)
}

function targetsOf({ row, args }: Request): Target[] {
  const { gfid, pargfid, name, oldgfid, oldpargfid, oldname, newpargfid, newname, offset, xdata } =
    args as Arguments
  const entry = (parent = NULL_GFID, entryName = ''): Target[] =>
    badEntry(parent, entryName) === undefined
      ? [{ gfid: parent, name: entryName, withHandle: row !== P.LOOKUP }]
      : []
  const inode = (id = NULL_GFID): Target[] => (id === NULL_GFID ? [] : [{ gfid: id }])
  const named = entry(pargfid, name)
  if (row === P.LOOKUP) return named.length > 0 ? named : inode(gfid)
  if (row === P.READDIR || row === P.READDIRP)
    return inode(gfid).map(each => ({ ...each, listsFrom: offset ?? 0n }))
  return [
    ...named,
    ...entry(oldpargfid, oldname),
    ...entry(newpargfid, newname),
    ...inode(gfid ?? oldgfid ?? xdata?.getGfid('gfid-req')),
  ]
}
