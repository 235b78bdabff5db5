/** Standing: whether this brick is behind its set, and the brick's side of catch-up-protocol.ts. */

import {
  type Ctx,
  Dict,
  Errno,
  failure,
  type FopArgs,
  gfidText,
  type Reply,
  type XlatorSelf,
} from '@ashlar/core'
import {
  BEHIND,
  CatchUpCall,
  CatchUpKey,
  needsFullAccess,
  PEERS_MAX,
  peersIn,
  setPeers,
} from '@ashlar/formats'
import type { History } from './history.ts'

/** The part of `Custody` that records a lost cache. */
export interface BehindFlag {
  readonly behind: boolean
  readonly comparedWith: Set<string>
  caughtUp(): void
}

/** A client renews its claim with each segment that it compares. */
const CLAIM_MS = 5000

type Self = Pick<XlatorSelf, 'env' | 'notify' | 'child'>

export class Standing {
  readonly #self: Self
  readonly #flag: BehindFlag
  readonly #history: History
  readonly #compared: Set<string>
  readonly #start: string
  #claim: { readonly client: string; readonly until: number } | undefined

  constructor(self: Self, flag: BehindFlag, history: History) {
    this.#self = self
    this.#flag = flag
    this.#compared = flag.comparedWith
    this.#start = flag.behind ? gfidText(self.env.random.uuid()) : ''
    this.#history = history
  }

  start(): void {
    if (this.#flag.behind) this.#self.notify({ kind: 'standing', behind: true })
  }

  clientGone(client: string): void {
    if (this.#claim?.client === client) this.#claim = undefined
  }

  async ipc(ctx: Ctx, args: FopArgs['ipc']): Promise<Reply<'ipc'>> {
    if (needsFullAccess(args.op) && ctx.uid !== 0) return failure(Errno.EPERM)
    switch (args.op) {
      case CatchUpCall.STANDING:
        return this.#report()
      case CatchUpCall.CLAIM:
        return this.#reserve(ctx.client)
      case CatchUpCall.HISTORY:
        return this.#page(args.xdata?.getNumber(CatchUpKey.SEGMENT) ?? 0)
      case CatchUpCall.COMPARED:
        return this.#advance(args.xdata)
      case CatchUpCall.RETURNED:
        for (const peer of peersIn(args.xdata, CatchUpKey.OUTLIVED)) this.#history.returned(peer)
        return { ok: true }
      default:
        return this.#self.child.ipc(ctx, args)
    }
  }

  #report(): Reply<'ipc'> {
    const xdata = new Dict()
      .setInt(BEHIND, Number(this.#flag.behind))
      .setString(CatchUpKey.START, this.#start)
    setPeers(xdata, CatchUpKey.COMPARED, this.#compared)
    return { ok: true, xdata: setPeers(xdata, CatchUpKey.OUTLIVED, this.#history.absent) }
  }

  #reserve(client: string): Reply<'ipc'> {
    const now = this.#self.env.clock.monotonic()
    const claim = this.#claim
    if (claim !== undefined && claim.client !== client && now < claim.until)
      return failure(Errno.EAGAIN)
    this.#claim = { client, until: now + CLAIM_MS }
    return { ok: true }
  }

  #page(after: number): Reply<'ipc'> {
    const page = this.#history.page(after)
    if (page === undefined) return { ok: true }
    const xdata = new Dict()
      .setUint(CatchUpKey.SEGMENT, page.segment)
      .setUint(CatchUpKey.NEWEST, page.newest)
    return {
      ok: true,
      xdata: page.gfids.length === 0 ? xdata : xdata.setBytes(CatchUpKey.GFIDS, page.gfids),
    }
  }

  #advance(xdata: Dict | undefined): Reply<'ipc'> {
    this.#claim = undefined
    for (const peer of peersIn(xdata, CatchUpKey.COMPARED)) this.#compared.add(peer)
    for (const oldest of this.#compared)
      if (this.#compared.size > PEERS_MAX) this.#compared.delete(oldest)
    if (this.#flag.behind && xdata?.has(CatchUpKey.COMPLETE) === true) {
      this.#flag.caughtUp()
      this.#self.env.log.info('the changes that this brick may have lost are marked for healing')
      this.#self.notify({ kind: 'standing', behind: false })
    }
    return { ok: true }
  }
}
