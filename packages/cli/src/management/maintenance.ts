/** `peer maintenance` and `pool restart`. */

import { setTimeout as delay } from 'node:timers/promises'
import type { JobView, MaintenanceView, OutageObstacle } from '@ashlar/contract'
import { RefusedError } from '../api-client.ts'
import { type Command, UsageError } from '../command.ts'
import type { GrammarRow } from '../grammar.ts'
import { exitStatusOf, waitIfAsked } from '../jobs/wait.ts'
import { report, table } from './output.ts'
import { keywords } from './words.ts'

const POLL_MS = 1_000

const maintenance: Command = input => {
  const [host = '', verb, ...rest] = input.words
  if (verb !== 'on' && verb !== 'off' && verb !== 'status') throw new UsageError('')
  const force = keywords(rest, { flags: verb === 'on' ? ['force'] : [] }).has('force')
  const { api, options } = input
  const status = (): Promise<MaintenanceView> => api.call('getMaintenance', { host })
  const set = (enabled: boolean): Promise<MaintenanceView> =>
    api.call('setMaintenance', { host, body: { enabled, force } })
  const on = async (): Promise<MaintenanceView> => {
    if (options.wait !== true || force) return set(true)
    for (;;) {
      const { obstacles } = await settled(status, 'obstacles')
      try {
        return await set(true)
      } catch (error) {
        // A write can leave a new entry to heal between the two calls.
        const unsafe = error instanceof RefusedError && error.body.code === 'OUTAGE_UNSAFE'
        if (!unsafe || obstacles.length > 0) throw error
      }
    }
  }
  const off = async (): Promise<MaintenanceView> => {
    const started = await set(false)
    if (options.wait !== true) return started
    const view = await settled(status, 'recovering')
    if (view.recovering.length === 0) return view
    const message = [
      'The maintenance has ended, but:',
      ...view.recovering.map(({ reason }) => reason),
    ].join('\n')
    throw new RefusedError({ code: 'HEAL_UNAVAILABLE', message, exitStatus: 1 })
  }
  const title = `peer maintenance: ${host}`
  return report(input, { title, key: 'maintenance' }, { on, off, status }[verb](), view =>
    verb === 'status' ? statusLines(view) : [`${title}: success`],
  )
}

/** Polls until the list is empty, or has an entry that does not go away by itself. */
async function settled(
  status: () => Promise<MaintenanceView>,
  list: 'obstacles' | 'recovering',
): Promise<MaintenanceView> {
  for (;;) {
    const view = await status()
    if (view[list].length === 0 || view[list].some(({ temporary }) => !temporary)) return view
    await delay(POLL_MS)
  }
}

function statusLines({ maintenance: on, obstacles, recovering }: MaintenanceView): string[] {
  if (on) return ['Maintenance: on']
  const answer = (question: string, list: readonly OutageObstacle[]): string[] => [
    `${question}: ${list.length === 0 ? 'yes' : 'no'}`,
    ...list.map(({ reason }) => `  ${reason}`),
  ]
  return [
    'Maintenance: off',
    ...answer('Bricks running and healed', recovering),
    ...answer('Bricks can stop', obstacles),
  ]
}

const restart: Command = async input => {
  const [verb = 'start', ...rest] = input.words
  const { api } = input
  const requests: Readonly<Record<string, () => Promise<JobView>>> = {
    start: () => api.call('startPoolRestart', { body: {} }),
    all: () => api.call('startPoolRestart', { body: { all: true } }),
    status: () => api.call('getPoolRestart'),
    stop: () => api.call('stopPoolRestart'),
  }
  const request = Object.hasOwn(requests, verb) ? requests[verb] : undefined
  if (request === undefined || rest.length > 0) throw new UsageError('')
  const job = request().then(started => waitIfAsked(input, started))
  const status = await report(input, { title: 'pool restart', key: 'job' }, job, restartLines)
  return status === 0 && verb !== 'stop' ? exitStatusOf(input, await job) : status
}

function restartLines({ state, servers, problems, reason }: JobView): string[] {
  const rows = servers.map(each => [
    each.host,
    each.state === 'running' && each.seconds === 0 ? 'waiting' : each.state,
    String(each.files),
  ])
  return [
    `pool restart: ${state}`,
    ...table([['Server', 'State', 'Restarted'], ...rows]),
    ...new Set(problems.map(problem => `Left out: ${problem.reason}`)),
    ...(reason === undefined ? [] : [reason]),
  ]
}

export const MAINTENANCE_ROWS: readonly GrammarRow[] = [
  {
    words: 'peer maintenance',
    pattern: 'peer maintenance <HOSTNAME> {on [force]|off|status}',
    help: "stop a server's bricks if no file becomes unavailable, or start them again",
    helpClass: 'peer',
    run: maintenance,
  },
  {
    words: 'pool restart',
    pattern: 'pool restart [all|status|stop]',
    help: 'restart the processes that run outdated code, server by server',
    helpClass: 'peer',
    run: restart,
  },
]
