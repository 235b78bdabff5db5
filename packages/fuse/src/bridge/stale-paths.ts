/**
 * Decides which requests fail with ESTALE because the kernel may have used a stale dentry or provisional attributes.
 * The kernel then looks the whole path up again, and repeats the call. It does so only once, and never for a call on a
 * descriptor (`retry_estale` in Linux fs/namei.c).
 */

import { Fattr, Opcode } from '../protocol/constants.ts'
import { LINK_IN, RENAME_IN, SETATTR_IN } from '../protocol/table.ts'
import type { Request } from './request.ts'
import type { BridgeState } from './state.ts'

export function needsPathLookup(state: BridgeState, request: Request): boolean {
  // Every reason must see both attempts, or it would fail the repetition too.
  const isStalled = passesStalledName(state, request)
  const { opcode, nodeid, pid } = request
  if (opcode !== Opcode.OPEN && !truncatesByPath(request)) return isStalled
  const node = state.nodes.get(nodeid)
  const isProvisional = opcode === Opcode.OPEN && node?.cache.needsLookup(pid) === true
  return state.invalidations.uncertainRenames.needsLookup(node, pid) || isProvisional || isStalled
}

function truncatesByPath(request: Request): boolean {
  if (request.opcode !== Opcode.SETATTR) return false
  return (request.head(SETATTR_IN).valid & (Fattr.SIZE | Fattr.FH)) === Fattr.SIZE
}

function passesStalledName(state: BridgeState, request: Request): boolean {
  const { stalledNames } = state.invalidations
  if (stalledNames.isEmpty) return false
  const inodes = reachedByPath(state, request).flatMap(id => state.nodes.get(id)?.inode ?? [])
  return inodes.length > 0 && stalledNames.needsLookup(inodes, request.pid)
}

/** The nodeids at which the paths of an open or a change have ended. */
function reachedByPath({ nodes }: BridgeState, request: Request): number[] {
  const { opcode, nodeid } = request
  switch (opcode) {
    case Opcode.OPEN:
    case Opcode.OPENDIR:
    case Opcode.CREATE:
    case Opcode.MKNOD:
    case Opcode.MKDIR:
    case Opcode.SYMLINK:
    case Opcode.UNLINK:
    case Opcode.RMDIR:
      return [nodeid]
    case Opcode.LINK:
      return [nodeid, request.head(LINK_IN).oldnodeid]
    case Opcode.RENAME:
    case Opcode.RENAME2:
      return [nodeid, request.head(RENAME_IN).newdir]
    // The requests of fchmod and fsetxattr carry no handle.
    case Opcode.SETATTR:
    case Opcode.SETXATTR:
    case Opcode.REMOVEXATTR:
      return nodes.get(nodeid)?.opened === 0 || truncatesByPath(request) ? [nodeid] : []
    default:
      return []
  }
}
