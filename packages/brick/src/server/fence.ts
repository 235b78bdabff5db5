/**
 * Fence: enforces the brick generation. A connected client gets time to fetch the new volfile, so that
 * it sees no error. Heals are kept out meanwhile: the new brick is still blamed for
 * everything, and a heal that begins after the client's last outdated write also copies that write.
 */

import { type Clock, EntrylkCommand, LockType, type Timer } from '@ashlar/core'
import { OUTDATED_CLIENT } from '@ashlar/formats'
import { type AnyProcedure, callbackProgram, type Credential, fopProgram } from '@ashlar/wire'
import type { Session } from './session.ts'

/** An outdated client is sent FETCHSPEC at this interval, and is disconnected after `GRACE_MS`. */
const REMINDER_MS = 2000
export const GRACE_MS = 30_000
const HEAL_DEFERRED = "self-heal waits for a client whose volfile is older than the volume's bricks"

export class Fence {
  readonly #clock: Clock
  readonly #required: () => number
  readonly #sessions: () => Session[]
  readonly #outdatedSince = new WeakMap<Session, number>()
  #timer: Timer | undefined

  constructor(clock: Clock, required: () => number, sessions: () => Session[]) {
    this.#clock = clock
    this.#required = required
    this.#sessions = sessions
  }

  get hasOldClients(): boolean {
    return new Set(this.#sessions().flatMap(each => each.brickGeneration ?? [])).size > 1
  }

  /** Why a new session must be rejected. A self-heal daemon can have its volfile before this brick. */
  refusal(session: Session): string | undefined {
    if (isBefore(session, this.#required())) return OUTDATED_CLIENT
    if (!isHealer(session)) return undefined
    const generation = session.brickGeneration ?? this.#required()
    return this.#sessions().some(each => isBefore(each, generation)) ? HEAL_DEFERRED : undefined
  }

  /** True if the request would begin a heal by a mount or library too early. The heal of one name clears no blame. */
  defers(
    session: Session,
    { row, args }: { row: AnyProcedure; args: unknown },
    credential: Credential,
  ): boolean {
    if (!session.isHealing(credential) || session.processName === 'glfsheal') return false
    const lock = args as { domain: string; name?: string; command: number; type: number }
    const { INODELK, ENTRYLK } = fopProgram.procedures
    const begins =
      row === INODELK
        ? lock.type !== LockType.UNLCK
        : row === ENTRYLK && lock.name === '' && lock.command !== EntrylkCommand.UNLOCK
    return begins && lock.domain.includes('-replicate-') && this.hasOldClients
  }

  /** Call when the generation of the brick or of a session has changed. */
  enforce(): void {
    for (const healer of this.#sessions().filter(isHealer)) {
      const reason = this.refusal(healer)
      if (reason !== undefined) healer.connection.close(reason)
    }
    for (const session of this.#sessions()) {
      if (!isBefore(session, this.#required())) this.#outdatedSince.delete(session)
      else {
        if (!this.#outdatedSince.has(session))
          this.#outdatedSince.set(session, this.#clock.monotonic())
        this.#timer ??= this.#clock.after(REMINDER_MS, () => this.#remind())
      }
    }
  }

  stop(): void {
    this.#timer?.cancel()
  }

  #remind(): void {
    this.#timer = undefined
    for (const session of this.#sessions()) {
      const since = this.#outdatedSince.get(session)
      if (since === undefined || session.closed) continue
      if (this.#clock.monotonic() - since >= GRACE_MS) session.connection.close(OUTDATED_CLIENT)
      else session.connection.callback(callbackProgram.procedures.FETCHSPEC, undefined)
    }
    this.enforce()
  }
}

function isBefore({ brickGeneration }: Session, generation: number): boolean {
  return brickGeneration !== undefined && brickGeneration < generation
}

function isHealer({ processName }: Session): boolean {
  return processName === 'glustershd'
}
