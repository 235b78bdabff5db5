/** `volume check`: starts a check and waits for its findings, or reports on the latest one. */

import { type CheckFinding, type CheckView, printable } from '@ashlar/contract'
import { type Command, UsageError } from '../command.ts'
import type { GrammarRow } from '../grammar.ts'
import { waitIfAsked } from '../jobs/wait.ts'
import { report } from '../management/output.ts'

/** As with fsck, scripts can tell repaired damage from damage that remains. */
const ALL_REPAIRED = 2

const volumeCheck: Command = async input => {
  const [name, verb, ...rest] = input.words
  const known = [undefined, 'repair', 'status', 'stop'].includes(verb)
  if (name === undefined || !known || rest.length > 0) throw new UsageError('')
  const { api, options } = input
  const run = async (): Promise<CheckView> => {
    if (verb === 'stop') return api.call('stopCheck', { name })
    const first = await (verb === 'status'
      ? api.call('getCheck', { name })
      : api.call('startCheck', { name, body: { repair: verb === 'repair' } }))
    if (verb === 'status' && options.wait !== true) return first
    await waitIfAsked({ ...input, options: { ...options, wait: true } }, first)
    return api.call('getCheck', { name })
  }
  const check = run()
  const status = await report(input, { title: `volume check: ${name}`, key: 'check' }, check, lines)
  if (status !== 0 || verb === 'stop') return status
  const { state, failures, files } = await check
  if (failures > 0 || state === 'failed' || state === 'stopped') return 1
  return files > 0 ? ALL_REPAIRED : 0
}

function lines(check: CheckView): string[] {
  const {
    volume,
    state,
    scanned,
    skipped,
    files: repaired,
    failures: open,
    findings,
    reason,
  } = check
  const unlisted = repaired + open - findings.length
  const repairable = findings.some(({ outcome }) => outcome === 'found')
  return [
    ...findings.flatMap(findingLines),
    ...(unlisted > 0
      ? [`${unlisted} more findings are in ${volume}-check.log on the servers.`]
      : []),
    `volume check: ${volume}: ${state}${reason === undefined ? '' : `: ${printable(reason)}`}`,
    `Objects checked: ${scanned}`,
    ...(skipped > 0 ? [`Left to self-heal: ${skipped}`] : []),
    `Findings: ${repaired + open}`,
    ...(check.repair ? [`Repaired: ${repaired}`] : []),
    ...(repairable ? [`To repair them, run: gluster volume check ${volume} repair`] : []),
  ]
}

function findingLines({ path, cause, bricks, outcome, note }: CheckFinding): string[] {
  const result = { found: 'Can be repaired', repaired: 'Repaired', unrepaired: 'Not repaired' }[
    outcome
  ]
  return [
    `${path}: ${cause}`,
    `  Bricks: ${bricks.join(', ')}`,
    `  ${result}${note === undefined ? '' : `: ${note}`}`,
  ].map(printable)
}

export const CHECK_ROW: GrammarRow = {
  words: 'volume check',
  pattern: 'volume check <VOLNAME> [repair|status|stop]',
  help: 'compare the bricks, and list or repair the differences that no heal is pending for',
  helpClass: 'volume',
  spelledOut: true,
  run: volumeCheck,
}
