/** Takeover: a successor's calls to its predecessor or, after a crash, to the holder. */

import { delay, type Env, type Graph } from '@ashlar/core'
import { beginRecovery, FuseDevice, Ledger, type SavedMount } from '@ashlar/fuse'
import type { CallChannel } from './channel.ts'
import type { Served } from './control.ts'
import type { MountStatus } from './protocol.ts'
import { connectTo } from './sockets.ts'

/** How long a successor tries to reach the bricks that its predecessor reaches. */
const BRICKS_MS_MAX = 10_000
const POLL_MS = 20
export const STATUS_MS_MAX = 10_000

export class Takeover {
  readonly previous: MountStatus
  readonly #env: Env
  readonly #channel: CallChannel
  #crash:
    | { readonly device: FuseDevice; readonly ledger: Ledger; readonly saved: SavedMount }
    | undefined

  static async begin(env: Env, socket: string): Promise<Takeover> {
    const channel = await connectTo(socket)
    if (channel === undefined) throw new Error(`no process of the mount listens on ${socket}`)
    const takeover = new Takeover(env, channel, await channel.call('status', {}, STATUS_MS_MAX))
    if (takeover.previous.crashed === true) takeover.#beginRecovery()
    return takeover
  }

  constructor(env: Env, channel: CallChannel, previous: MountStatus) {
    this.previous = previous
    this.#env = env
    this.#channel = channel
  }

  /** A handover must not cost redundancy. */
  async awaitBricks(current: () => Graph): Promise<void> {
    const { clock } = this.#env
    const deadline = clock.monotonic() + BRICKS_MS_MAX
    for (;;) {
      const { bricks } = await this.#channel.call('status', {}, STATUS_MS_MAX)
      const graph = current()
      const missing = graph.volfile.nodes
        .filter(
          ({ name }) => bricks.includes(name) && graph.xlator(name)?.isConnected?.() === false,
        )
        .map(({ options }) => `${options.get('remote-host')}:${options.get('remote-subvolume')}`)
      if (missing.length === 0) return
      if (clock.monotonic() > deadline)
        throw new Error(`the new process does not reach ${missing.join(', ')}`)
      await delay(clock, POLL_MS)
    }
  }

  device(): FuseDevice {
    return (
      this.#crash?.device ??
      new FuseDevice(this.#channel.descriptor('device'), this.previous.mountpoint, this.#env.log)
    )
  }

  /** Resolves when the bridge serves. */
  async complete(served: Served, current: () => Graph): Promise<void> {
    const channel = this.#channel
    const { bridge } = served
    const crash = this.#crash
    const passesLedger = crash === undefined && this.previous.recovery !== 'off'
    const ledgerFd = passesLedger ? channel.descriptor('ledger') : undefined
    const arrival = bridge.arrive(crash?.saved ?? (await channel.call('suspend', {})))
    // The predecessor adds no record while it is suspended.
    served.ledger = ledgerFd === undefined ? crash?.ledger : new Ledger(ledgerFd)
    const unopened = await arrival.reopenFiles()
    if (crash === undefined) {
      await this.awaitBricks(current)
      await arrival.keepUnopened()
      // A brick that has disconnected meanwhile may have missed that request.
      await this.awaitBricks(current)
      await arrival.checkLocks()
      const unlocked = await arrival.claimLocks(await channel.call('locks', { unopened }))
      await channel.call('commit', { pid: process.pid, unlocked })
    } else void arrival.keepUnopened()
    bridge.serve(arrival, served.ledger)
    channel.close()
    const { files } = arrival.saved
    const counts = { from: this.previous.pid, files: files.length }
    if (crash === undefined) return this.#env.log.info('the mount is taken over', counts)
    const damaged = files.filter(file => file.damaged).length
    this.#env.log.warning('the mount has recovered from a crash', { ...counts, damaged })
  }

  /** Gives the predecessor the reason, for `ashlar remount`. */
  async abandon(reason: string): Promise<void> {
    await this.#channel.call('abandon', { reason }, STATUS_MS_MAX).catch(() => {})
    this.#channel.close()
  }

  #beginRecovery(): void {
    const ledger = new Ledger(this.#channel.descriptor('ledger'))
    const device = this.device()
    this.#crash = { device, ledger, saved: beginRecovery(device, ledger) }
  }
}
