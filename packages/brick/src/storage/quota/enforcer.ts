/**
 * Enforcer: decides whether a fop fits the limits. A brick adds its own usage to the last known usage
 * elsewhere. It gets new totals when it has used its share of the room, and before it refuses a fop.
 */

import {
  assert,
  Backoff,
  type Ctx,
  delay,
  type Gfid,
  gfidText,
  isUserPid,
  Mutex,
  SpecialPid,
} from '@ashlar/core'
import type { Account } from './account.ts'
import type { Accounts } from './accounts.ts'
import type { Tracked } from './tracked.ts'
import type { Self } from './options.ts'
import {
  addUsage,
  amountOf,
  noUsage,
  type QuotaSettings,
  type Total,
  type Usage,
} from './protocol.ts'
import type { Totals } from './totals.ts'

/** Between two sums, all sets together add at most this fraction of a limit. */
const UNSUMMED_SHARE = 1 / 32
/** The write that crosses a byte limit may exceed it by this fraction, so that the limit is reached. */
const CROSSING_SHARE = 1 / 32
/** A move into a limit waits this long for the scan of the directory, and then uses the partial count. */
const MOVE_SCAN_MS_MAX = 30_000
const MOVE_PAUSE_MS_MAX = 500

/** `stale`: it fits by the last totals, which are not good enough to decide. */
type Verdict = 'fits' | 'stale' | 'over'

export class Enforcer {
  settings: QuotaSettings = { version: 0, sets: 1, scale: 1 }
  readonly #self: Self
  readonly #accounts: Accounts
  readonly #totals: Totals
  /** Fops that wait for totals are decided one by one. */
  readonly #queue = new Mutex()

  constructor(self: Self, accounts: Accounts, totals: Totals) {
    this.#self = self
    this.#accounts = accounts
    this.#totals = totals
  }

  /** The volume's usage, by the last totals and this brick's own usage plus `extra`. */
  estimate({ usage, elsewhere }: Account, extra: Usage = noUsage()): Usage {
    return {
      bytes: elsewhere.bytes + (usage.bytes + extra.bytes) * this.settings.scale,
      files: elsewhere.files + usage.files + extra.files,
      // Every subvolume has every directory.
      directories: Math.max(elsewhere.directories, usage.directories + extra.directories),
    }
  }

  /** Reserves the growth if it fits. The caller must then `release` it. */
  admit(accounts: readonly Account[], growth: Usage): boolean | Promise<boolean> {
    if (this.#judgeAll(accounts, growth) === 'fits') return this.#reserve(accounts, growth)
    const ticket = this.#totals.ticket()
    return this.#queue.run(async () => {
      const verdict = this.#judgeAll(accounts, growth)
      if (verdict === 'stale' || (verdict === 'over' && !this.#totals.covers(ticket)))
        await this.#totals.refresh()
      return this.#judgeAll(accounts, growth) !== 'over' && this.#reserve(accounts, growth)
    })
  }

  release(accounts: readonly Account[], growth: Usage): void {
    for (const { reserved } of accounts) {
      addUsage(reserved, growth, -1)
      // Not the bytes: a client can send lengths whose sum loses precision.
      assert(
        reserved.files >= 0 && reserved.directories >= 0,
        'a fop releases only what it has reserved',
      )
    }
  }

  /**
   * Decides a link or rename by the object's usage on all bricks. Once one brick has the object in
   * `to`, the others follow: they would count it twice, and leave the move half done.
   */
  async admitMove(object: Tracked, inside: readonly Gfid[], to: Gfid): Promise<boolean> {
    const accounts = this.#accounts
    const [left, entered] = [accounts.containing(inside), accounts.above(to)]
    const limited = entered.filter(account => account.limits.size > 0 && !left.includes(account))
    const deadline = this.#self.env.clock.monotonic() + MOVE_SCAN_MS_MAX
    let own = object.kind === 'file' ? object.usage : noUsage()
    if (
      object.kind === 'directory' &&
      (limited.length > 0 || left.some(each => !entered.includes(each)))
    ) {
      const moved = accounts.request(object.gfid)
      await accounts.counted([moved], MOVE_SCAN_MS_MAX)
      own = moved.usage
    }
    if (limited.length === 0) return true
    const total = await this.#measure(object.gfid, deadline)
    if (total?.parents.includes(gfidText(to)) === true) return true
    const usage = total?.usage ?? { ...own, bytes: own.bytes * this.settings.scale }
    return limited.every(account =>
      [...account.limits.values()].every(({ kind, limit }) => {
        const used = amountOf(this.estimate(account, account.reserved), kind)
        return limit === null || used + amountOf(usage, kind) <= limit.hard
      }),
    )
  }

  /** The other bricks start their scans of a directory only with the first sum that requests it. */
  async #measure(gfid: Gfid, deadline: number): Promise<Total | undefined> {
    const { clock } = this.#self.env
    for (const backoff = new Backoff(1, MOVE_PAUSE_MS_MAX); ;) {
      const total = await this.#totals.refresh(gfid)
      if (total?.counting !== true || clock.monotonic() >= deadline) return total
      await delay(clock, backoff.next())
    }
  }

  #judgeAll(accounts: readonly Account[], growth: Usage): Verdict {
    let verdict: Verdict = 'fits'
    for (const account of accounts) {
      const own = this.#judge(account, growth)
      if (own === 'over') return own
      if (own === 'stale') verdict = own
    }
    return verdict
  }

  #judge(account: Account, growth: Usage): Verdict {
    const { options } = this.#self
    const { sets, scale } = this.settings
    const extra = { ...account.reserved }
    addUsage(extra, growth)
    const [before, after] = [
      this.estimate(account, account.reserved),
      this.estimate(account, extra),
    ]
    let verdict: Verdict = 'fits'
    for (const { kind, limit } of account.limits.values()) {
      if (limit === null || (kind === 'objects' && amountOf(growth, kind) === 0)) continue
      const { hard, softPercent } = limit
      const needed = amountOf(after, kind)
      const full = before.bytes >= hard || needed > hard * (1 + CROSSING_SHARE)
      if (kind === 'bytes' ? full : needed > hard) return 'over'
      // The only set of a volume counts everything itself.
      if (sets === 1 && scale > 0) continue
      const soft = (hard * (softPercent ?? options['default-soft-limit'])) / 100
      const seconds = options[needed >= soft ? 'hard-timeout' : 'soft-timeout']
      const summed = account.summed === undefined ? undefined : amountOf(account.summed, kind)
      const spent =
        summed === undefined ||
        needed - summed > Math.min(hard - summed, hard * UNSUMMED_SHARE) / sets
      if (spent || this.#totals.ageMs >= seconds * 1000) verdict = 'stale'
    }
    return verdict
  }

  #reserve(accounts: readonly Account[], growth: Usage): true {
    for (const { reserved } of accounts) addUsage(reserved, growth)
    return true
  }
}

/** Heals and migrations copy data that the volume has. Geo-replication brings that of another pool. */
export function isCharged({ pid }: Ctx): boolean {
  return isUserPid(pid) || pid === SpecialPid.GSYNCD
}
