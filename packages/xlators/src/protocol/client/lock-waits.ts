/** Recognizes the calls that wait in a lock's queue on the brick. */

import { EntrylkCommand, LockCommand } from '@ashlar/core'
import { type CompoundStep, fopProgram } from '@ashlar/wire'

const P = fopProgram.procedures

/**
 * True for a request that waits in a lock's queue, alone or in a compound. The frame timeout must not end it: the
 * brick would grant it later, and no caller would release it.
 */
export function waitsForLock(row: unknown, args: unknown): boolean {
  if (Array.isArray(args))
    return (args as readonly CompoundStep[]).some(step => waitsForLock(step.row, step.args))
  if (row === P.LK || row === P.INODELK || row === P.FINODELK)
    return (args as { command: number }).command === LockCommand.SETLKW
  if (row === P.ENTRYLK || row === P.FENTRYLK)
    return (args as { command: number }).command === EntrylkCommand.LOCK
  return false
}
