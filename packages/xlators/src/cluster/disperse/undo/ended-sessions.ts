/**
 * Finds the undo logs of a session that had ended when its writer was interrupted. Pure.
 *
 * The bricks end a session at slightly different times. Those that still have its log cannot decide
 * a stripe without the others' records, although no stripe needs a decision: a session ends only
 * when every good brick has all its changes on its disk. A brick that lacks the log proves that end
 * if it is known to have begun the session, and the log's record of its members says so.
 */

import {
  type ChildMask,
  decodeNumbers,
  indices,
  NO_SESSION,
  RecordKind,
  type UndoPage,
} from '@ashlar/formats'

/**
 * Returns `logs` without those of ended sessions. The arrays are by brick.
 *
 * A power failure deletes the log of an appending session too. `validSize` then judges its stripes.
 */
export function withoutEnded(
  logs: readonly (UndoPage | undefined)[],
  logIds: readonly (number | undefined)[],
  good: ChildMask,
): (UndoPage | undefined)[] {
  const hasEnded = ({ session, records }: UndoPage): boolean => {
    const record = records.find(({ kind }) => kind === RecordKind.MEMBERS)
    const members = decodeNumbers(record?.previous, logs.length)
    if (members === undefined || session === NO_SESSION) return false
    return indices(good).some(index => {
      const own = logs[index]
      // Records without a session may continue this log, after a change by a GlusterFS client.
      const mayHaveIt =
        own?.session === NO_SESSION ? own.records.length > 0 : own?.session === session
      return members[index] === logIds[index] && !mayHaveIt
    })
  }
  const ended = new Set(logs.flatMap(log => (log && hasEnded(log) ? log.session : [])))
  return logs.map(log => (log !== undefined && ended.has(log.session) ? undefined : log))
}
