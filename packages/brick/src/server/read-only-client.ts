/**
 * The requests that a client with read-only credentials may send. Unlike features/read-only, this
 * check trusts no pid and rejects changelog updates, and it rejects every procedure that it does not list.
 */

import { type Dict, OpenFlag } from '@ashlar/core'
import { onlyReadsState } from '@ashlar/formats'
import { type AnyProcedure, fopProgram } from '@ashlar/wire'

const P = fopProgram.procedures
/** Disperse takes locks to read. */
const READING: ReadonlySet<unknown> = new Set([
  ...[P.LOOKUP, P.STAT, P.FSTAT, P.ACCESS, P.READLINK, P.STATFS, P.IPC],
  ...[P.READ, P.SEEK, P.RCHECKSUM, P.FLUSH, P.FSYNC, P.RELEASE],
  ...[P.OPENDIR, P.READDIR, P.READDIRP, P.FSYNCDIR, P.RELEASEDIR],
  ...[P.LK, P.INODELK, P.FINODELK, P.ENTRYLK, P.FENTRYLK],
])
const WRITING_FLAGS = OpenFlag.ACCMODE | OpenFlag.TRUNC | OpenFlag.CREAT
/** A getxattr of such a name removes other clients' locks. */
const CLEAR_LOCKS_PREFIX = 'glusterfs.clrlk'
/** An xattrop with such an xdata key changes the granular entry index, whatever it adds. */
const ENTRY_INDEX_PREFIX = 'glusterfs.xattrop-entry-'

interface Arguments {
  readonly flags?: number
  readonly name?: string
  readonly op?: number
  readonly dict?: Dict | undefined
  readonly xdata?: Dict | undefined
}

export function onlyReads(row: AnyProcedure, args: Arguments): boolean {
  switch (row) {
    case P.OPEN:
      return ((args.flags ?? 0) & WRITING_FLAGS) === 0
    case P.GETXATTR:
    case P.FGETXATTR:
      return args.name?.startsWith(CLEAR_LOCKS_PREFIX) !== true
    case P.XATTROP:
    case P.FXATTROP:
      return onlyReadsState(args.op, args.dict, args.xdata) && keepsEntryIndex(args)
    default:
      return READING.has(row)
  }
}

function keepsEntryIndex({ xdata }: Arguments): boolean {
  return ![...(xdata?.keys() ?? [])].some(key => key.startsWith(ENTRY_INDEX_PREFIX))
}
