/**
 * HiddenWrites: moves the ctime after an overwrite that has changed no time. A brick keeps the later time, so a
 * client whose clock is behind, or whose write was delayed, leaves the attributes as another client has set them.
 * A cache that compares attributes would then keep the old data for good.
 */

import {
  type ContextKey,
  type Ctx,
  type Fd,
  gfidText,
  Iatt,
  type Inode,
  MdataFlag,
  type OpTime,
  type XlatorSelf,
} from '@ashlar/core'

const NSEC_PER_SEC = 1e9

interface Writes {
  /** The time of this client's latest write. */
  latest: OpTime
  /** The attributes after a write, if their ctime was later than `latest`. */
  hiddenBy: Iatt | undefined
}

/** The earliest time that moves this ctime. It leaves the mtime, which a program may have set. */
export function timeAfter({ ctime, ctimeNsec }: Iatt): OpTime {
  const nsec = (ctimeNsec + 1) % NSEC_PER_SEC
  return { flags: MdataFlag.CTIME, sec: nsec === 0 ? ctime + 1 : ctime, nsec }
}

function isChangedAfter({ ctime, ctimeNsec }: Iatt, sec: number, nsec: number): boolean {
  return ctime > sec || (ctime === sec && ctimeNsec > nsec)
}

type Self = Pick<XlatorSelf, 'child' | 'contextKey' | 'env'>

export class HiddenWrites {
  readonly #self: Self
  readonly #writes: ContextKey<Writes>
  /** Set on fds. Write-behind sends the flush of a close ahead of the last writes. */
  readonly #closed: ContextKey<true>

  constructor(self: Self) {
    this.#self = self
    this.#writes = self.contextKey<Writes>()
    this.#closed = self.contextKey<true>()
  }

  sent(inode: Inode, time: OpTime): void {
    const writes = this.#writes.get(inode)
    if (writes === undefined) this.#writes.set(inode, { latest: time, hiddenBy: undefined })
    else writes.latest = time
  }

  answered(ctx: Ctx, fd: Fd, poststat: Iatt): Promise<void> | undefined {
    const writes = this.#writes.get(fd.inode)
    if (writes === undefined) return undefined
    const { latest, hiddenBy } = writes
    if (!isChangedAfter(poststat, latest.sec, latest.nsec)) return undefined
    if (hiddenBy === undefined || !isChangedAfter(hiddenBy, poststat.ctime, poststat.ctimeNsec))
      writes.hiddenBy = poststat.clone()
    return this.#closed.get(fd) && this.reveal(ctx, fd)
  }

  closing(ctx: Ctx, fd: Fd): Promise<void> | undefined {
    this.#closed.set(fd, true)
    return this.reveal(ctx, fd)
  }

  /** Returns undefined if no write is hidden, or a later one has moved the ctime. */
  reveal(ctx: Ctx, fd: Fd): Promise<void> | undefined {
    const writes = this.#writes.get(fd.inode)
    if (writes?.hiddenBy === undefined) return undefined
    const { latest, hiddenBy } = writes
    if (!isChangedAfter(hiddenBy, latest.sec, latest.nsec)) return undefined
    const time = timeAfter(hiddenBy)
    const { child, env } = this.#self
    return child
      .fsetattr({ ...ctx, time, lazy: false }, { fd, stat: new Iatt(), valid: 0 })
      .then(reply => {
        // The data is stored, so the caller gets no error. Its next close or sync tries again.
        if (!reply.ok)
          env.log.warning("a write has not changed its file's times", {
            gfid: gfidText(fd.inode.gfid),
            errno: reply.errno,
          })
        else if (writes.hiddenBy === hiddenBy) writes.hiddenBy = undefined
      })
  }
}
