/** Liveness: the client's side of the liveness program, for one brick. The brick's set makes the decisions. */

import {
  type BrickLink,
  type Dropout,
  type LinkEvents,
  type LinkSample,
  LockCommand,
  onBug,
  type XlatorSelf,
} from '@ashlar/core'
import { isFailure, type RpcClient } from '@ashlar/transport'
import {
  fopProgram,
  livenessCallbacks,
  livenessProgram,
  MANAGEMENT_CREDENTIAL,
  type Probe,
  type Pulse,
  type Reader,
} from '@ashlar/wire'
import type { ClientOptions } from './options.ts'

const { PROBE, RESUME, DROPPED, RELEASE } = livenessProgram.procedures
/** Lets the transactions under the revoked locks fail before the brick accepts their requests again. */
const RESUME_MS = 50
/** A dropped brick is not taken back while a test write has been waiting for so long. */
const STALLED_MS = 1000

export interface LivenessEvents {
  /** Close the connection, and do not reconnect. */
  drop(): void
  /** False if the client is connected, or waits for glusterd to announce the brick. */
  isConnecting(): boolean
  /** `fenced` has changed. */
  fenceChanged(): void
}

/** Any other lock request waits only for the brick's disk, which stores its grant and may hang. */
export function isBlockingLock(row: unknown, args: unknown): boolean {
  return (
    row === fopProgram.procedures.LK && (args as { command: number }).command === LockCommand.SETLKW
  )
}

export class Liveness implements BrickLink {
  stalledMs = 0
  latencyMs = 0
  /** The brick has revoked the locks of replicate or disperse, and rejects their requests. */
  fenced = false
  /** How often it has done so. */
  fences = 0
  isReopening = false
  needsPartner = false
  readonly #self: XlatorSelf<ClientOptions>
  readonly #rpc: RpcClient
  readonly #peer: LivenessEvents
  #set: LinkEvents | undefined
  /** Identifies the connection, if its brick has the program. */
  #session: object | undefined
  #announcedMs = 0
  #healSerial = 0
  #probing = false
  #dropped = false
  #onFailedAttempt: (() => void) | undefined

  constructor(self: XlatorSelf<ClientOptions>, rpc: RpcClient, peer: LivenessEvents) {
    this.#self = self
    this.#rpc = rpc
    this.#peer = peer
  }

  get host(): string {
    return this.#self.options['remote-host'] ?? ''
  }

  get timeoutMs(): number {
    return this.#announcedMs
  }

  get patienceMs(): number {
    const { options } = this.#self
    return (options['ping-timeout'] || options['frame-timeout']) * 1000
  }

  attach(events: LinkEvents): void {
    this.#set = events
    this.sleep()
  }

  sample(): LinkSample {
    return this.#rpc.sample()
  }

  sleep(): void {
    this.#rpc.onNextCall = () => this.#set?.woken()
  }

  probe(testsDisk: boolean): void {
    if (this.timeoutMs > 0 && !this.#probing) void this.#probe(testsDisk)
  }

  drop(): void {
    this.#dropped = true
    this.#peer.drop()
  }

  reconnect(): void {
    this.#rpc.start()
  }

  retryNow(): void {
    this.#rpc.retryNow()
  }

  onFailedAttempt(failed: () => void): void {
    if (this.#peer.isConnecting()) this.#onFailedAttempt = failed
    else failed()
  }

  report(dropout: Dropout): void {
    if (this.timeoutMs > 0) this.#rpc.cast(livenessProgram, DROPPED, dropout, MANAGEMENT_CREDENTIAL)
  }

  /** Call after SETVOLUME, if the brick has the program. False: its disk still hangs. */
  async begin(): Promise<boolean> {
    this.#session = {}
    this.reconfigure()
    if (!this.#dropped || this.timeoutMs === 0) return true
    await this.#probe(true)
    this.#dropped = this.stalledMs >= STALLED_MS
    return !this.#dropped
  }

  /** The connection has closed, or an attempt has failed. */
  end(): void {
    this.#session = undefined
    this.#announcedMs = 0
    this.#healSerial = 0
    this.stalledMs = 0
    this.fenced = false
    this.isReopening = false
    const failed = this.#onFailedAttempt
    this.#onFailedAttempt = undefined
    failed?.()
  }

  reconfigure(): void {
    const ms = Math.round(this.#self.options['failover-timeout'] * 1000)
    if (this.#session === undefined || this.#set === undefined || ms === this.#announcedMs) return
    this.#announcedMs = ms
    this.#announce()
  }

  /** Ignores the callbacks that are not of liveness. */
  callback(procedure: number, reader: Reader): void {
    const { PULSE, FENCED, STOPPING } = livenessCallbacks
    if (procedure === FENCED.num) this.#fence()
    if (procedure === STOPPING.num) this.#release().catch(onBug(this.#self.env, "a brick's stop"))
    if (procedure !== PULSE.num) return
    this.#record(PULSE.request.decode(reader))
    this.#announce()
  }

  #request(testsDisk: boolean): Probe {
    return { timeoutMs: this.timeoutMs, testsDisk: Number(testsDisk), healSerial: this.#healSerial }
  }

  #announce(): void {
    this.#rpc.cast(livenessProgram, PROBE, this.#request(false), MANAGEMENT_CREDENTIAL)
  }

  async #probe(testsDisk: boolean): Promise<void> {
    const { clock } = this.#self.env
    const sentAt = clock.monotonic()
    this.#probing = true
    const pulse = await this.#rpc.call(livenessProgram, PROBE, this.#request(testsDisk))
    this.#probing = false
    if (isFailure(pulse) || this.#session === undefined) return
    this.latencyMs = clock.monotonic() - sentAt
    this.#record(pulse)
  }

  #record({ stalledMs, healSerial }: Pulse): void {
    this.stalledMs = stalledMs
    this.#healSerial = healSerial
  }

  async #release(): Promise<void> {
    const session = this.#session
    await this.#set?.stopping()
    if (session === this.#session)
      this.#rpc.cast(livenessProgram, RELEASE, undefined, MANAGEMENT_CREDENTIAL)
  }

  #fence(): void {
    const session = this.#session
    const { clock, log } = this.#self.env
    log.warning('the brick has revoked the internal locks of this client, which was silent')
    this.fenced = true
    this.fences += 1
    this.#set?.fenced()
    this.#peer.fenceChanged()
    clock.after(RESUME_MS, () => {
      if (session !== this.#session) return
      this.#rpc.ask(livenessProgram, RESUME, undefined, MANAGEMENT_CREDENTIAL, false, reply => {
        if (isFailure(reply)) return
        this.fenced = false
        this.#peer.fenceChanged()
      })
    })
  }
}
