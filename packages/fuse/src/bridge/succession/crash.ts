/** What a successor does about the kernel's cache, and about the requests of a process that has died. */

import { OpenFlag } from '@ashlar/core'
import { CHANGING } from '../handlers.ts'
import { inodeInvalidation } from '../invalidation.ts'
import type { Request } from '../request.ts'
import { canResend } from '../session.ts'
import type { FuseDevice } from '../../device.ts'
import { MountError } from '../../mount.ts'
import { Notify, Opcode } from '../../protocol/constants.ts'
import { OPEN_IN } from '../../protocol/table.ts'
import type { Ledger } from './ledger.ts'
import type { SavedMount } from './saved-mount.ts'

/** How long callers wait for a successor. */
export const RECOVERY_SECONDS_MAX = 120
/** A request that has outlived more processes than this may be what kills them. */
const RESENDS_MAX = 2

/**
 * The first step, before the bricks are reached. No brick reports changes now, so the kernel must wait for
 * attributes instead of serving its cache. Throws MountError.
 */
export function beginRecovery(device: FuseDevice, { nodes, session }: SavedMount): void {
  for (const { id } of nodes) device.notifyNow(Notify.INVAL_INODE, inodeInvalidation(id, false))
  const result = canResend(session) ? device.notifyNow(Notify.RESEND, Buffer.alloc(0)) : 0
  if (result < 0) throw new MountError('the kernel does not resend the requests', -result)
}

/** A change may have reached the bricks, and a second append or mkdir would have another result. */
export function mayRepeat(
  { opcode, unique, buffer, at }: Request,
  ledger: Ledger | undefined,
): boolean {
  if (CHANGING.has(opcode)) return false
  if (opcode === Opcode.OPEN && (OPEN_IN.decode(buffer, at).flags & OpenFlag.TRUNC) !== 0)
    return false
  if (opcode === Opcode.SETLKW || opcode === Opcode.INTERRUPT) return true
  return (ledger?.countResend(unique) ?? 0) <= RESENDS_MAX
}
