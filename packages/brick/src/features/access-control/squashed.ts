/**
 * Exceptions for squashed callers. A client outside the pool must maintain distribute's layouts and
 * linkto files, and clear set-id bits, but a squashing brick cannot give it root's rights. These
 * predicates recognize those requests by their form. None of them exposes or changes another user's data.
 */

import {
  type Ctx,
  type Dict,
  type Failure,
  type FopArgs,
  type Iatt,
  S_IFREG,
  SetAttr,
} from '@ashlar/core'
import { isSquashed, LAYOUT_KEY } from '@ashlar/formats'
import type { Guarded } from './acl.ts'

export const LINKTO_KEY = `${LAYOUT_KEY}.linkto`
const PERMISSION_BITS = 0o7777
const SET_ID_BITS = 0o6000
/** The sticky bit alone. */
const LINKTO_MODE = 0o1000

export function createsLinkto({ mode, xdata }: FopArgs['mknod']): boolean {
  return mode === (S_IFREG | LINKTO_MODE) && xdata?.has(LINKTO_KEY) === true
}

/** `xdata` is that of a lookup that requested `LINKTO_KEY`. A file in migration has a size. */
export function isLinkto(stat: Iatt, xdata: Dict | undefined): boolean {
  const empty = stat.isRegular && stat.size === 0
  return empty && (stat.mode & PERMISSION_BITS) === LINKTO_MODE && xdata?.has(LINKTO_KEY) === true
}

/**
 * A chmod that clears set-user-ID or set-group-ID and changes nothing else, as a write requires.
 */
export function onlyClearsSetId(from: Guarded, to: Iatt, valid: number): boolean {
  const changed = (from.mode ^ to.mode) & PERMISSION_BITS
  const clears = changed !== 0 && (changed & ~SET_ID_BITS) === 0 && (to.mode & changed) === 0
  return valid === SetAttr.MODE && clears
}

/** A lock's holder opens the destination of a migration before that has a mode. Its owner could chmod it. */
export function ownsMigrationTarget(ctx: Ctx, file: Guarded | Failure): boolean {
  if ('errno' in file || !isSquashed(ctx)) return false
  return file.uid === ctx.uid && (file.mode & PERMISSION_BITS) === LINKTO_MODE
}
