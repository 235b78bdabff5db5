/**
 * Asks the bricks whether a request has reached the copy of a migration (`REPORT_LINKTO`). A file may have left
 * the cached subvolume unnoticed, and be on its way back.
 */

import { Dict, type Fd, type Loc, REPORT_LINKTO } from '@ashlar/core'
import type { Distribution } from '../volume.ts'

type Request = { readonly xdata?: Dict | undefined } & ({ readonly fd: Fd } | { readonly loc: Loc })

export function reportingCopy<A extends Request>(volume: Distribution, args: A): A {
  if (volume.single) return args
  return { ...args, xdata: (args.xdata?.clone() ?? new Dict()).setUint(REPORT_LINKTO, 1) }
}

/** Only for a request that names a file by its gfid. An open fd would lead to the stub instead. */
export function reportingCopyUnlessOpen<A extends Request>(volume: Distribution, args: A): A {
  const request: Request = args
  const { inode } = 'fd' in request ? request.fd : request.loc
  const isOpen = 'fd' in request && !request.fd.anonymous
  return isOpen || inode.isDirectory ? args : reportingCopy(volume, args)
}
