/**
 * CopyGuard: verifies a signed file before self-heal, rebalance or geo-replication reads it. Their
 * copy would get a signature of its own, which hides the damage. The read of a damaged file fails,
 * so replicate and disperse turn to other bricks.
 */

import {
  type ContextKey,
  type Ctx,
  Errno,
  type Failure,
  failure,
  type Gfid,
  gfidText,
  haltOnAssertion,
  type Inode,
  SpecialPid,
} from '@ashlar/core'
import type { Verification } from '@ashlar/formats'
import { readSigning } from './format.ts'
import type { BitrotParts } from './parts.ts'

const COPIERS: ReadonlySet<number> = new Set([
  SpecialPid.SELF_HEALD,
  SpecialPid.DEFRAG,
  SpecialPid.GSYNCD,
])
/** A verdict is reused for this long, or for `VALID_FACTOR` times the duration of the verification. */
const VALID_MS_MIN = 10_000
const VALID_FACTOR = 10

/** EIO: damaged or unreadable. EBADMSG: it fails a foreign signature, which may just be stale. */
type Refusal = Failure | undefined

interface Verdict {
  readonly version: bigint
  readonly signed: string
  readonly refusal: Promise<Refusal>
  /** Monotonic. */
  validUntil: number
}

export function isCopier({ pid }: Ctx): boolean {
  return COPIERS.has(pid)
}

export class CopyGuard {
  readonly #parts: BitrotParts
  readonly #verdicts: ContextKey<Verdict>
  #stopped = false

  constructor(parts: BitrotParts) {
    this.#parts = parts
    this.#verdicts = parts.brick.self.contextKey()
  }

  stop(): void {
    this.#stopped = true
  }

  isSigned(gfid: Gfid): boolean {
    const { xattrs, handles } = this.#parts.brick
    const { signed, error } = readSigning(xattrs, handles.currentPath(gfid))
    return signed !== undefined || error !== 0
  }

  /** The reads of one copy share one verification. */
  async admit(inode: Inode): Promise<Refusal> {
    const { brick } = this.#parts
    const { clock } = brick.self.env
    const { version, signed } = readSigning(brick.xattrs, brick.handles.currentPath(inode.gfid))
    if (signed === undefined) return undefined
    const start = clock.monotonic()
    const known = this.#verdicts.get(inode)
    if (known?.version === version && known.signed === signed && start < known.validUntil) {
      const refusal = await known.refusal
      if (refusal === undefined) known.validUntil = Math.max(known.validUntil, start + VALID_MS_MIN)
      if (refusal === undefined || this.#parts.quarantine.has(inode.gfid)) return refusal
    }
    const verdict = { version, signed, refusal: this.verify(inode.gfid), validUntil: Infinity }
    this.#verdicts.set(inode, verdict)
    const refusal = await verdict.refusal
    const end = clock.monotonic()
    verdict.validUntil = end + Math.max(VALID_MS_MIN, VALID_FACTOR * (end - start))
    return refusal
  }

  /** Puts a file that fails into quarantine, from where the self-heal daemon repairs it. */
  async verify(gfid: Gfid): Promise<Refusal> {
    const { signatures, quarantine, brick } = this.#parts
    const { env } = brick.self
    const judge = (found: Verification): void => {
      if (found.verdict === 'good' || !quarantine.has(gfid)) quarantine.judge(gfid, found)
    }
    try {
      const found = await signatures.verify(gfid, { stopped: () => this.#stopped, judge })
      if (this.#stopped) return failure(Errno.ENOTCONN)
      if (found?.verdict !== 'bad') return undefined
      return failure(found.foreign === true && found.hash !== undefined ? Errno.EBADMSG : Errno.EIO)
    } catch (error) {
      haltOnAssertion(env, error)
      env.log.error('a file cannot be verified', { gfid: gfidText(gfid), reason: String(error) })
      return failure(Errno.EIO)
    }
  }
}
