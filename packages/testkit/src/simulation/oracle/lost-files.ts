/** Finds the files that the final read lacks, although they were durable and no call can have deleted them. */

import { EMPTY } from './cells.ts'
import { type Call, type Finding, findingOf, type History } from './history.ts'
import { ANY, Registers, View } from './registers.ts'

/** `found`: the files that the final read has reached. `staleMs`: how old a client's view of an entry can be. */
export function findLostFiles(
  history: History,
  found: ReadonlySet<string>,
  staleMs: number,
): Finding[] {
  const registers = new Registers(history, true)
  const renames = history.calls.filter(({ fop }) => fop === 'rename')
  const removals = [...renames, ...history.calls.filter(({ fop }) => fop === 'unlink')]
  /** A rename without a definite reply has moved one of the files that its source may have named. */
  const mayName = (entry: string, id: string, call: Call, visited: Set<Call>): boolean => {
    const sight = { call, horizon: call.started - staleMs, seesOwn: false, before: true }
    const values = new View(registers, sight).values(entry)
    if (values.has(id)) return true
    const mayHaveMoved = (rename: Call): boolean => {
      if (rename === call || rename.started > call.ended || visited.has(rename)) return false
      if (rename.writes.get(entry) !== ANY) return false
      // The first write of a rename is its source.
      return mayName([...rename.writes.keys()][0] as string, id, rename, visited.add(rename))
    }
    return values.has(ANY) && renames.some(mayHaveMoved)
  }
  // The last write of a rename is its target.
  const mayRemove = (call: Call, id: string): boolean =>
    mayName([...call.writes.keys()].at(-1) as string, id, call, new Set())
  const durable = registers.durableCalls()
  const namesOf = (id: string): number =>
    1 + durable.filter(({ fop, gfid }) => fop === 'link' && gfid === id).length
  return durable
    .filter(({ fop, gfid = EMPTY }) => fop === 'create' && !found.has(gfid))
    .filter(
      ({ gfid = EMPTY }) => removals.filter(call => mayRemove(call, gfid)).length < namesOf(gfid),
    )
    .map(call => ({ ...findingOf(call, 'lost-file', 'the file is lost'), at: history.now() }))
}
