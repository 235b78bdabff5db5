/** The stages of `volume replace-brick`, and `volume rebalance-brick`, which starts the same move. */

import type { JobView, MoveBrickRequest } from '@ashlar/contract'
import type { CommandInput } from '../command.ts'
import { reporting, show, SUCCESS } from '../failure.ts'
import { detailLines, nextMoveStep } from '../jobs/text.ts'
import { exitStatusOf, waitIfAsked } from '../jobs/wait.ts'
import { progressElements } from '../jobs/xml.ts'
import { cliOutput, element } from '../xml.ts'

type Step = MoveBrickRequest['step']

/** The messages of GlusterFS 3.4 to 3.6, the last releases with these stages. */
const MESSAGES: Readonly<Record<Exclude<Step, 'status'>, string>> = {
  start: 'replace-brick started successfully',
  pause: 'replace-brick paused successfully',
  abort: 'replace-brick aborted successfully',
  commit: 'replace-brick commit successful',
}

/** By the arguments after the bricks. */
export const MOVE_STEPS = new Map<string, Pick<MoveBrickRequest, 'step' | 'force'>>([
  ['start', { step: 'start' }],
  ['start force', { step: 'start', force: true }],
  ['pause', { step: 'pause' }],
  ['abort', { step: 'abort' }],
  ['status', { step: 'status' }],
  ['commit', { step: 'commit' }],
])

export function moveBrick(
  input: CommandInput,
  verb: 'replace-brick' | 'rebalance-brick',
  name: string,
  request: MoveBrickRequest,
): Promise<number> {
  const { terminal, options, api } = input
  const { step } = request
  const form = { text: (problem: string) => `volume ${verb}: failed: ${problem}`, errno: 0 }
  return reporting(input, form, async () => {
    const body = { ...request, force: request.force === true || options.ignoreWarnings }
    const { job: first, ...volume } = await api.call('moveBrick', { name, body })
    if (step !== 'status' && options.format === 'text') {
      terminal.out(`volume ${verb}: success: ${MESSAGES[step]}`)
      if (step === 'start') terminal.out(`ID: ${first?.id}`)
    }
    const follows = first !== undefined && (step === 'start' || step === 'status')
    const job = follows ? await waitIfAsked(input, first) : first
    const reports = job !== undefined && follows && (step === 'status' || options.wait === true)
    const message = reports ? statusLine(job) : MESSAGES[step as keyof typeof MESSAGES]
    const progress = job === undefined ? [] : [element('task-id', job.id), ...progressElements(job)]
    const status = follows && job !== undefined ? exitStatusOf(input, job) : 0
    show(input, {
      json: { volume, job },
      xml: () => cliOutput({ ...SUCCESS, message }, [element('volReplaceBrick', progress)]),
      text: () => {
        if (verb === 'rebalance-brick' && job !== undefined) terminal.err(nextMoveStep(job))
        if (!reports) return
        for (const line of detailLines(job)) terminal.err(line)
        if (status === 0) terminal.out(`volume ${verb}: success: ${message}`)
        else terminal.err(form.text(message))
      },
    })
    return status
  })
}

function statusLine({ state, files, servers }: JobView): string {
  const endings = {
    running: `Current file = ${servers[0]?.currentFile ?? ''}`,
    stopped: 'Migration paused',
    failed: 'Migration failed',
    completed: 'Migration complete',
  }
  return `Number of files migrated = ${files}  ${endings[state]}`
}
