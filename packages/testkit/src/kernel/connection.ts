/**
 * Connection: the kernel's queues of FUSE requests, with the background slots and interrupts. Facts: Linux
 * fs/fuse/dev.c. A request that the bridge has read ends only with its reply, whatever signal its caller gets.
 */

import { assert, type Clock, delay, Errno } from '@ashlar/core'
import { IN_HEADER, INTERRUPT_IN, Opcode, OPERATIONS } from '@ashlar/fuse'
import { encode } from './messages.ts'
import { fail, type SystemCall } from './process.ts'

/** The body of a reply, or an errno. */
export type Outcome = Buffer | number

interface Request {
  readonly unique: number
  readonly message: Buffer
  /** Undefined if it gets no reply. */
  readonly end: ((outcome: Outcome) => void) | undefined
  isInterrupted: boolean
}

export class Connection {
  /** Called when there is a new request to read. */
  readonly readers = new Set<() => void>()
  /** `max_background`. */
  #slots = 1
  readonly #clock: Clock
  readonly #latency: () => number
  readonly #unread: Request[] = []
  readonly #unanswered = new Map<number, Request>()
  /** Starts each background request that is queued for a slot. */
  readonly #background: (() => void)[] = []
  readonly #slotWaiters: (() => void)[] = []
  #usedSlots = 0
  #unique = 0

  constructor(clock: Clock, latency: () => number) {
    this.#clock = clock
    this.#latency = latency
  }

  /** Resolves when a thread that has been woken runs. Others can overtake it meanwhile. */
  scheduled(clock = this.#clock): Promise<void> {
    return delay(clock, this.#latency())
  }

  /** Sends a request, and waits for its reply. Throws its errno. */
  async request(
    call: SystemCall,
    opcode: number,
    nodeid: number,
    ...parts: Buffer[]
  ): Promise<Buffer> {
    const { process } = call
    const replied = new Promise<Outcome>(end => {
      const request = this.#create(process.pid, opcode, nodeid, parts, end)
      this.#queue(request)
      call.onSignal = () => this.#interrupt(request, process.isKilled && opcode !== Opcode.FLUSH)
      if (call.isSignalled) call.onSignal()
    })
    const outcome = await call.wait('reply', replied)
    await this.scheduled()
    return typeof outcome === 'number' ? fail(outcome) : outcome
  }

  /** As in Linux, a queued request starts only when another one is sent or ends. */
  setSlots(slots: number): void {
    this.#slots = slots
    if (!this.#isFull) for (const wake of this.#slotWaiters.splice(0)) wake()
  }

  get #isFull(): boolean {
    return this.#usedSlots + this.#background.length >= this.#slots
  }

  /** Waits until a background request would start immediately. */
  async awaitSlot(call: SystemCall): Promise<void> {
    while (this.#isFull)
      await call.waitKillably('slot', new Promise<void>(wake => this.#slotWaiters.push(wake)))
  }

  /** Sends a request for which no caller waits. It needs a slot until its reply. */
  async background(
    pid: number,
    opcode: number,
    nodeid: number,
    ...parts: Buffer[]
  ): Promise<Outcome> {
    const outcome = await new Promise<Outcome>(end => {
      this.#background.push(() => this.#queue(this.#create(pid, opcode, nodeid, parts, end)))
      this.#startQueued()
    })
    this.#usedSlots -= 1
    this.#startQueued()
    this.setSlots(this.#slots)
    return outcome
  }

  #startQueued(): void {
    for (; this.#usedSlots < this.#slots && this.#background.length > 0; this.#usedSlots++)
      this.#background.shift()?.()
  }

  /** Sends a request that gets no reply. */
  post(opcode: number, nodeid: number, body: Buffer): void {
    assert(OPERATIONS[opcode]?.silent === true, 'a request without a reply')
    this.#queue(this.#create(0, opcode, nodeid, [body], undefined))
  }

  /** The next request for the bridge. */
  read(): Buffer | undefined {
    const request = this.#unread.shift()
    if (request?.end === undefined) return request?.message
    this.#unanswered.set(request.unique, request)
    if (request.isInterrupted) this.#sendInterrupt(request)
    return request.message
  }

  /** Returns false if no such request waits for a reply. */
  reply(unique: number, outcome: Outcome): boolean {
    this.#unanswered.get(unique)?.end?.(outcome)
    return this.#unanswered.delete(unique)
  }

  #interrupt(request: Request, mayWithdraw: boolean): void {
    if (mayWithdraw && this.#unread.includes(request)) {
      this.#unread.splice(this.#unread.indexOf(request), 1)
      request.end?.(Errno.EINTR)
    }
    if (!request.isInterrupted && this.#unanswered.has(request.unique)) this.#sendInterrupt(request)
    request.isInterrupted = true
  }

  #sendInterrupt({ unique }: Request): void {
    this.post(Opcode.INTERRUPT, 0, encode(INTERRUPT_IN, { unique }))
  }

  #create(
    pid: number,
    opcode: number,
    nodeid: number,
    parts: readonly Buffer[],
    end: Request['end'],
  ): Request {
    const unique = (this.#unique += 2)
    const len = parts.reduce((sum, { length }) => sum + length, IN_HEADER.size)
    const message = Buffer.concat([
      encode(IN_HEADER, { len, opcode, unique, nodeid, pid }),
      ...parts,
    ])
    return { unique, message, end, isInterrupted: false }
  }

  #queue(request: Request): void {
    this.#unread.push(request)
    for (const wake of this.readers) wake()
  }
}
