/** `volume rebalance`. */

import type { JobView, RebalanceRequest } from '@ashlar/contract'
import { type Command, type CommandInput, UsageError } from '../command.ts'
import { reporting, show, SUCCESS } from '../failure.ts'
import { cliOutput, element } from '../xml.ts'
import { detailLines, nextMoveStep, statusTable } from './text.ts'
import { exitStatusOf, waitIfAsked } from './wait.ts'
import { progressElements } from './xml.ts'

/** By their words: GlusterFS's number in XML, and the request. */
const STARTS = new Map<string, { op: number; request: RebalanceRequest }>([
  ['start', { op: 1, request: {} }],
  ['fix-layout start', { op: 4, request: { fixLayout: true } }],
  ['start force', { op: 5, request: { force: true } }],
])
const OP_STOP = 2
const OP_STATUS = 3

export const volumeRebalance: Command = input => {
  const [name, ...words] = input.words
  if (name === undefined) throw new UsageError('')
  const action = words.join(' ')
  const prefix = `volume rebalance: ${name}:`
  const text = (message: string): string => `${prefix} failed: ${message}`
  const start = STARTS.get(action)
  if (start !== undefined) {
    const op = element('op', start.op)
    return reporting(input, { text, body: [element('volRebalance', [op])] }, async () => {
      const started = await input.api.call('startRebalance', { name, body: start.request })
      const message =
        `Rebalance on ${name} has been started successfully. Use rebalance status command to ` +
        `check status of the rebalance process.\nID: ${started.id}`
      if (input.options.format === 'text') input.terminal.out(`${prefix} success: ${message}`)
      const job = await waitIfAsked(input, started)
      if (input.options.wait === true) return showJob(input, job, start.op, undefined)
      const body = element('volRebalance', [element('task-id', job.id), op])
      const xml = (): string => cliOutput({ ...SUCCESS, message }, [body])
      return show(input, { json: { job }, xml, text: () => undefined })
    })
  }
  if (action !== 'status' && action !== 'stop') throw new UsageError('')
  const operation = { name: 'volRebalance', output: (message: string) => message }
  return reporting(input, { text, operation, documentFails: true }, async () => {
    if (action === 'status') {
      const job = await waitIfAsked(input, await input.api.call('getRebalance', { name }))
      return showJob(input, job, OP_STATUS, `${prefix} success`)
    }
    const job = await input.api.call('stopRebalance', { name })
    showJob(input, job, OP_STOP, `${prefix} success: ${stopNotice('rebalance', 'rebalance')}\n`)
    return 0
  })
}

/** GlusterFS's words. Ashlar's processes have exited by then, except on a server that is down. */
export function stopNotice(subject: string, name: string): string {
  return (
    `${subject} process may be in the middle of a file migration.\n` +
    'The process will be fully stopped once the migration of the file is complete.\n' +
    `Please check ${name} process for completion before doing any further brick related tasks ` +
    'on the volume.'
  )
}

/** Prints the status table, then `lastLine` if there is one. */
export function printJob({ terminal }: CommandInput, job: JobView, lastLine?: string): void {
  terminal.out(statusTable(job).join('\n'))
  for (const line of detailLines(job)) terminal.err(line)
  if (lastLine !== undefined) terminal.out(lastLine)
}

function showJob(input: CommandInput, job: JobView, op: number, last: string | undefined): number {
  const head = [element('task-id', job.id), element('op', op)]
  show(input, {
    json: { job },
    xml: () => cliOutput(SUCCESS, [element('volRebalance', [...head, ...progressElements(job)])]),
    text: () => {
      printJob(input, job, last)
      if (job.kind === 'replace-brick') input.terminal.err(nextMoveStep(job))
    },
  })
  return exitStatusOf(input, job)
}
