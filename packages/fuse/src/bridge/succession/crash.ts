/** What a successor does about the kernel's cache, and about the requests of a process that has died. */

import { Errno, OpenFlag } from '@ashlar/core'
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
/** The kernel numbers its requests in order, so one that was read but not recorded is this near to the last. */
const UNRECORDED_DISTANCE = 16_384

/**
 * The first step, before the bricks are reached. No brick reports changes now, so the kernel must wait for
 * attributes instead of serving its cache. Throws MountError.
 */
export function beginRecovery(device: FuseDevice, ledger: Ledger): SavedMount {
  const saved = ledger.afterCrash()
  for (const { id } of saved.nodes)
    device.notifyNow(Notify.INVAL_INODE, inodeInvalidation(id, false))
  if (!canResend(saved.session)) return { ...saved, requests: settleRequests(device, ledger) }
  const result = device.notifyNow(Notify.RESEND, Buffer.alloc(0))
  if (result < 0) throw new MountError('the kernel does not resend the requests', -result)
  return saved
}

/**
 * Fails the dead process's requests, except those to repeat, which it returns. The kernel would fail them
 * by itself if each process read its own clone of the device, but not while a thread of the dead one waits
 * for a lock that such a request holds.
 */
function settleRequests(device: FuseDevice, ledger: Ledger): string[] {
  const repeated = new Map<number, string>()
  for (const request of ledger.requests()) {
    const whole = request.end === request.buffer.readUInt32LE(0)
    if (whole && mayRepeat(request, ledger))
      repeated.set(request.unique, request.message().toString('base64'))
    else device.replyError(request.unique, Errno.EIO)
  }
  // The kernel ignores a reply to a request that is finished or unread.
  const last = ledger.lastRequest
  for (
    let unique = Math.max(1, last - UNRECORDED_DISTANCE);
    unique < last + UNRECORDED_DISTANCE;
    unique++
  )
    if (!repeated.has(unique)) device.replyError(unique, Errno.ECONNABORTED)
  return [...repeated.values()]
}

/** A change may have reached the bricks, and a second append or mkdir would have another result. */
export function mayRepeat(
  { opcode, unique, buffer, at }: Request,
  ledger: Ledger | undefined,
): boolean {
  if (CHANGING.has(opcode) || opcode === Opcode.FORGET || opcode === Opcode.BATCH_FORGET)
    return false
  if (opcode === Opcode.OPEN && (OPEN_IN.decode(buffer, at).flags & OpenFlag.TRUNC) !== 0)
    return false
  if (opcode === Opcode.SETLKW || opcode === Opcode.INTERRUPT) return true
  return (ledger?.countResend(unique) ?? 0) <= RESENDS_MAX
}
