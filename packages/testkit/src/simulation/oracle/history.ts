/** History: the calls of all clients with their replies, and the disturbances under which they ran. */

import { errnoName, type Flock, type FopName } from '@ashlar/core'
import type { SystemCall } from '../../kernel/process.ts'
import type { View } from './registers.ts'

/** The errno of a call whose reply has not arrived. */
export const UNANSWERED = -1
/** Every file system has stored a change after 35 s, and a brick stores its times within 5 s. */
export const DURABLE_AFTER_MS = 40_000
/** A call's steps that follow its reply have ended by then. */
const LAST_STEP_MS = 1000
/** The locks of shard and distribute add this to a wait if their holder has vanished. */
const DEAD_HOLDER_WAIT_MS = 10_000
const NEVER = Number.POSITIVE_INFINITY
/** Separates events of the same simulated time. */
const TICK_MS = 1e-7

/** The guarantees of docs/consistency.md, as findings name them. */
// biome-ignore format: a list of names
export type Guarantee =
  | 'data' | 'size' | 'attributes' | 'links' | 'entries' | 'errno' | 'open-file' | 'availability'
  | 'lost-file' | 'one-holder' | 'free-lock' | 'hang' | 'needless-wait' | 'convergence' | 'heal-info' | 'no-bug'

export interface Finding {
  readonly guarantee: Guarantee
  readonly text: string
  /** When it became apparent. */
  readonly at: number
  /** The gfids and names whose history explains it. */
  readonly subjects: readonly string[]
  /** The call whose reply is wrong, and why. */
  readonly call?: Call
  readonly reason?: string
  /** The open fault that explains it; see known-faults.ts. */
  readonly known?: string | undefined
}

/** Something that a reply implies about the volume. */
export interface Claim {
  readonly guarantee: Guarantee
  /** It must not come from a cache. */
  readonly fresh?: boolean
  /** It describes the state before the call's own changes. */
  readonly before?: boolean
  /** It says that something is missing, which an unreachable subvolume can explain. */
  readonly absence?: 'listing' | 'lookup'
  /** Returns why it cannot be true, or undefined. */
  refute(view: View): string | undefined
}

export interface Call {
  readonly client: string
  /** A graph of the library, or a mount. Each has its own caches. */
  readonly observer: string
  readonly fop: FopName
  text: string
  readonly started: number
  ended: number
  errno: number
  /** The gfid of the object that it acts on, if the client knows it. */
  gfid: string | undefined
  /** The open file that it uses. */
  readonly open: Open | undefined
  /** The earliest time that its reply may reflect, before any allowance for caches. */
  since: number
  /** write-behind may have acknowledged it before the bricks have. */
  buffered: boolean
  /** The new value of each register. */
  readonly writes: Map<string, string>
  /** The registers that it may have left unchanged, although it has succeeded. */
  readonly doubtful: Set<string>
  readonly claims: Claim[]
  /** Ends a disturbance that the call has begun. */
  finish?: () => void
  /** The process on a mount, as a lock owner. Undefined for the library. */
  owner?: string
  /** A sync of the data alone. */
  datasync?: boolean
  /** A query for a lock that conflicts with `flock`. */
  query?: { readonly flock: Flock; isFree: boolean }
  lock?: { readonly flock: Flock; readonly waits: boolean }
}

/** A system call on a mount. */
export interface ProgramCall {
  readonly client: string
  readonly text: string
  readonly call: SystemCall
  readonly steps: Call[]
}

export interface Open {
  readonly at: number
  readonly flags: number
  /** The names that a listing has returned so far. */
  readonly listed: Set<string>
}

/** What a disturbance leaves of the guarantees that its kind suspends. */
export interface Extent {
  /** Those of a failing disk, with which calls may fail too. */
  readonly errnos?: readonly number[]
  /** True for a file that it does not concern. */
  readonly spares?: (id: string) => boolean
  /** True if its faults have only ended the processes of bricks. */
  readonly hasOnlyStops?: () => boolean
  /** Of an outage of this length, how long a client may have been cut off from running bricks. */
  readonly cutOffMs?: (ms: number) => number
  /** No lock may go to another owner. */
  readonly keepsLocks?: boolean
}

/** A time of faults or commands. */
export interface Disturbance extends Extent {
  /**
   * - `fault`: the volume must go on working.
   * - `outage`: calls may fail or wait.
   * - `old-graph`: as an outage, and the client cannot find the entries of new subvolumes either.
   * - `dead-holder`: a client has vanished, and may hold a lock that only its connection's end releases.
   * - `paused-holder`: a client is paused, and may hold such a lock until it resumes.
   * - `migration`: a listing may omit or repeat a file.
   * - `switch`: a client switches to a new graph, and its calls wait for all its open files.
   * - `handover`: the same for a mount's new process.
   * - `limit`: a call may fail with EDQUOT.
   */
  readonly kind:
    | 'fault'
    | 'outage'
    | 'old-graph'
    | 'dead-holder'
    | 'paused-holder'
    | 'migration'
    | 'switch'
    | 'handover'
    | 'limit'
  /** Undefined if it affects all clients. */
  readonly client: string | undefined
  readonly from: number
  to: number
}

export class History {
  readonly calls: Call[] = []
  readonly programCalls: ProgramCall[] = []
  readonly lines: { readonly at: number; readonly text: string }[] = []
  readonly disturbances: Disturbance[] = []
  /** When the volume may have lost all changes that were not durable. */
  readonly powerFailures: number[] = []
  /** When a snapshot was restored, and the period in which it was cut. */
  readonly restores: { readonly at: number; readonly cutFrom: number; readonly cutTo: number }[] =
    []
  /** When each dead client was killed. */
  readonly deaths = new Map<string, number>()
  /** The gfids of the files that are only appended to. */
  readonly logs = new Set<string>()
  /** The clients' `network.ping-timeout`. */
  pingMs = 5000
  /** Their `absent-brick-timeout`. */
  absenceMs = 600_000
  /** The files keep their blocks in one shared directory. */
  isSharded = false
  readonly #clock: () => number
  #last = 0

  constructor(clock: () => number) {
    this.#clock = clock
  }

  /** No call waits longer while the volume has quorum: the ping timeout, twice, and a margin. */
  get waitMsMax(): number {
    return 2 * this.pingMs + 5000
  }

  /** The longest wait of a client in a period without an outage. */
  waitLimit(client: string, from: number, to: number): number {
    const holders = this.during(client, from, to, 'dead-holder', 'paused-holder')
    return this.waitMsMax + (holders.length > 0 ? DEAD_HOLDER_WAIT_MS : 0)
  }

  /** Later at each use. */
  now(): number {
    this.#last = Math.max(this.#clock(), this.#last + TICK_MS)
    return this.#last
  }

  note(text: string): void {
    this.lines.push({ at: this.now(), text })
  }

  begin(call: Pick<Call, 'client' | 'observer' | 'fop' | 'open'>): Call {
    const started = this.now()
    const added: Call = {
      ...{ text: '', started, since: started, ended: NEVER, errno: UNANSWERED, gfid: undefined },
      ...{ buffered: false, writes: new Map(), doubtful: new Set<string>(), claims: [] },
      ...call,
    }
    this.calls.push(added)
    return added
  }

  end(call: Call, errno: number): void {
    call.errno = errno
    call.ended = this.now()
    this.lines.push({ at: call.ended, text: callText(call) })
  }

  /** Returns the function that ends it, `afterMs` later. */
  disturb(kind: Disturbance['kind'], client?: string, extent?: Extent): (afterMs?: number) => void {
    const disturbance = { kind, client, from: this.now(), to: NEVER, ...extent }
    this.disturbances.push(disturbance)
    return (afterMs = 0) => (disturbance.to = this.now() + afterMs)
  }

  losePower(at: number): void {
    if (!this.powerFailures.includes(at)) this.powerFailures.push(at)
    this.powerFailures.sort((one, other) => one - other)
  }

  /** True if only some of the call's steps may have been done, or may have survived. */
  mayBeInterrupted({ client, started, ended, errno }: Call): boolean {
    return (
      errno === UNANSWERED ||
      this.during(client, started, ended + LAST_STEP_MS, 'outage', 'old-graph').length > 0 ||
      this.powerFailures.some(at => at > started && at < ended + DURABLE_AFTER_MS) ||
      this.restores.some(({ cutFrom, cutTo }) => started < cutTo && ended + LAST_STEP_MS > cutFrom)
    )
  }

  isDisturbed({ started, ended }: Pick<Call, 'started' | 'ended'>): boolean {
    return this.disturbances.some(({ from, to }) => from <= ended && to >= started)
  }

  /** The disturbances of these kinds that a client has met in a period. */
  during(client: string, from: number, to: number, ...kinds: Disturbance['kind'][]): Disturbance[] {
    return this.disturbances.filter(
      each =>
        kinds.includes(each.kind) &&
        (each.client ?? client) === client &&
        each.from <= to &&
        each.to >= from,
    )
  }
}

export function callText({ client, fop, text, started, ended, errno }: Call): string {
  const outcome = errno === 0 ? 'ok' : errno === UNANSWERED ? 'no reply' : errnoName(errno)
  const period = `${started.toFixed(1)} to ${ended === NEVER ? 'the end' : ended.toFixed(1)}`
  return `${client} ${fop} ${text}: ${outcome} (${period})`
}

export function findingOf(call: Call, guarantee: Guarantee, reason: string): Finding {
  const text = `${callText(call)}: ${reason}`
  const subjects = [...new Set(text.match(/\b[0-9a-f]{8}\b(\/[\w.]+)?/g))]
  return { guarantee, text, at: call.ended, subjects, call, reason }
}
