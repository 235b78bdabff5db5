/** MoveControl: moves the brick while it is in use (README.md beside this file). */

import { Errno, failure, type FopArgs, type Reply, type Timer } from '@ashlar/core'
import type { LocalStorage } from '../../services.ts'
import type { Gate } from '../gate.ts'
import type { MoveReport, MoveRequest } from './protocol.ts'
import { Receiver } from './receiver.ts'
import { MOVE_CONSUMER, Source } from './source.ts'

/** A move that was aborted while this brick was down must not keep the journal running. */
const UNCLAIMED_MS_MAX = 600_000

const IDLE: MoveReport = {
  state: 'idle',
  files: 0,
  bytes: 0,
  filesTotal: null,
  bytesTotal: null,
  seconds: 0,
  currentFile: '',
  error: null,
}

/** Executes glusterd's requests. Repeating a request changes nothing. */
export class MoveControl {
  readonly #storage: LocalStorage
  readonly #expiry: Timer
  readonly #gate: Gate
  #source: Source | undefined
  #receiver: Receiver | undefined
  #last: MoveRequest | undefined

  constructor(storage: LocalStorage) {
    this.#storage = storage
    this.#gate = storage.gate
    this.#expiry = storage.brick.self.env.clock.after(UNCLAIMED_MS_MAX, () => {
      if (this.#source === undefined) storage.journal.unsubscribe(MOVE_CONSUMER)
    })
  }

  /** True while every fop is held until glusterd reports the outcome of a commit. */
  get sealed(): boolean {
    return this.#source?.sealed === true
  }

  /** Rejects if the request cannot be met. */
  async move(request: MoveRequest): Promise<MoveReport> {
    const { action, secret, position } = request
    if (action !== 'report') {
      // Generations are ordered only within one epoch, and a single server restarts its count.
      const last = this.#last
      const comparable = last?.secret === secret && last.position[0] === position[0]
      const age = comparable ? position[1] - last.position[1] : 1
      if (age < 0) throw new Error('the request is older than one that was executed')
      this.#last = request
      await this.#execute(request, age > 0)
    }
    return this.#source?.secret === secret ? this.#source.report() : IDLE
  }

  async ipc(args: FopArgs['ipc']): Promise<Reply<'ipc'>> {
    return (await this.#receiver?.ipc(args)) ?? failure(Errno.EOPNOTSUPP)
  }

  stop(): void {
    this.#expiry.cancel()
    this.#source?.end()
    this.#source = undefined
    this.#receiver = undefined
  }

  /** `newer`: the definition has changed since the last request. */
  async #execute(request: MoveRequest, newer: boolean): Promise<void> {
    const { action, secret } = request
    const source = this.#source?.secret === secret ? this.#source : undefined
    switch (action) {
      case 'receive':
        if (this.#receiver?.secret === secret) return
        this.#receiver = new Receiver(this.#storage.brick, secret)
        this.#storage.hooks.of('features/index').leavePair()
        return
      case 'seal':
        if (source === undefined) throw new Error('the source brick has restarted')
        return source.seal(request.force === true)
      case 'forward':
        return source?.forward()
      default:
    }
    if (action === 'end' && this.#source === source)
      this.#storage.journal.unsubscribe(MOVE_CONSUMER)
    if (source === undefined && action === 'end') return
    if (source === undefined || action === 'end') {
      this.stop()
      this.#storage.clients.unseal()
      this.#gate.open()
      if (action !== 'end') this.#source = new Source(this.#storage, request)
    } else if (newer) source.resume()
    if (this.#source !== undefined) this.#source.paused = action === 'pause'
  }
}
