/** QuotaControl: the control calls of features/quota. They throw while quota is not enabled. */

import { Errno, errnoText, gfidText, isBrickEntry, NULL_GFID, ROOT_GFID } from '@ashlar/core'
import { checkName, directoryFd, isDirectory, statOf } from '../disk.ts'
import type { BrickQuota } from './brick-quota.ts'
import type { Demand, QuotaRequest, TotalsRequest, UsageReport } from './protocol.ts'

export class QuotaControl {
  readonly #enabled: () => BrickQuota | undefined

  constructor(enabled: () => BrickQuota | undefined) {
    this.#enabled = enabled
  }

  /** Applies the limits, and reports the usage. */
  'quota-report'(request: QuotaRequest): Promise<UsageReport[]> {
    return this.#quota().report(request)
  }

  'quota-totals'(request: TotalsRequest): Promise<Demand> {
    return this.#quota().receive(request)
  }

  /** Resolves a directory's path from the root of the volume, without following symbolic links. */
  'quota-locate'({ path }: { readonly path: string }): { gfid: string } | { reason: string } {
    const { brick } = this.#quota()
    let gfid = ROOT_GFID
    for (const name of path.split('/').filter(part => part !== '')) {
      const fd = isBrickEntry(gfid, checkName(name)) ? undefined : directoryFd(brick, gfid)
      const stat = fd === undefined ? undefined : statOf(fd, name)
      if (fd === undefined || stat === undefined) return { reason: errnoText(Errno.ENOENT) }
      if (!isDirectory(stat.mode)) return { reason: errnoText(Errno.ENOTDIR) }
      gfid = brick.storedGfid({ directoryFd: fd, name })
      if (gfid === NULL_GFID) return { reason: errnoText(Errno.ENODATA) }
    }
    return { gfid: gfidText(gfid) }
  }

  #quota(): BrickQuota {
    const quota = this.#enabled()
    if (quota === undefined) throw new Error('quota is not enabled on the brick yet')
    return quota
  }
}
