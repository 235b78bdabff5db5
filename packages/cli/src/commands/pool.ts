/**
 * `pool status` and `pool recover`, which GlusterFS does not have.
 */

import type { PoolView } from '@ashlar/contract'
import { type Command, sure, UsageError } from '../command.ts'
import { reporting, show, SUCCESS } from '../failure.ts'
import { cliOutput, element } from '../xml.ts'

const STORES: Readonly<Record<PoolView['store'], string>> = {
  files: 'files (single server)',
  takeover: 'frozen until all servers run Ashlar',
  'managed-etcd': 'etcd, run by the pool',
  'external-etcd': 'external etcd',
}

const RECOVER_QUESTION =
  'The pool continues from the newest definition that this server can reach. Changes that only ' +
  'unreachable servers have are lost. Run this on one server only. Do you want to continue?'

export const poolStatus: Command = async input => {
  if (input.words.length > 0) throw new UsageError('')
  const pool = await input.api.call('getPoolStatus')
  return show(input, {
    json: { pool },
    xml: () => document(pool),
    text: () => input.terminal.out(statusLines(pool).join('\n')),
  })
}

export const poolRecover: Command = async input => {
  const [word] = input.words
  if (input.words.length > 1 || (word !== undefined && word !== 'force')) throw new UsageError('')
  if (!sure(input, RECOVER_QUESTION)) return 0
  return reporting(input, { text: message => `pool recover: failed: ${message}` }, async () => {
    const pool = await input.api.call('recoverPool', { body: { force: word === 'force' } })
    return show(input, {
      json: { pool },
      xml: () => document(pool),
      text: () => input.terminal.out('pool recover: success'),
    })
  })
}

function statusLines(pool: PoolView): string[] {
  const width = Math.max(...pool.servers.map(({ hostname }) => hostname.length))
  const row = (name: string, state: string, role: string, generation: string): string =>
    `${name.padEnd(width)}  ${state.padEnd(12)}  ${role.padEnd(7)}  ${generation}`
  return [
    `Store: ${STORES[pool.store]}`,
    `Epoch: ${pool.epoch}`,
    `Quorum: ${pool.quorum ? 'yes' : 'no'}`,
    '',
    row('Hostname', 'State', 'etcd', 'Generation'),
    ...pool.servers.map(({ hostname, connected, role, generation }) =>
      row(hostname, connected ? 'Connected' : 'Disconnected', role ?? '-', `${generation ?? '-'}`),
    ),
    ...(pool.problems.length === 0 ? [] : ['']),
    ...pool.problems.map(problem => `Problem: ${problem}`),
  ]
}

function document(pool: PoolView): string {
  const servers = pool.servers.map(({ uuid, hostname, connected, role, generation }) =>
    element('server', [
      element('uuid', uuid),
      element('hostname', hostname),
      element('connected', connected ? 1 : 0),
      element('role', role ?? ''),
      element('generation', generation ?? ''),
    ]),
  )
  const status = element('poolStatus', [
    element('store', pool.store),
    element('epoch', pool.epoch),
    element('generation', pool.generation),
    element('quorum', pool.quorum ? 1 : 0),
    element('servers', servers),
    element(
      'problems',
      pool.problems.map(problem => element('problem', problem)),
    ),
  ])
  return cliOutput(SUCCESS, [status])
}
