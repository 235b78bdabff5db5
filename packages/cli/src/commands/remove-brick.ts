/** `volume remove-brick`. The questions and notices are GlusterFS's, which scripts answer and parse. */

import type { RemoveBricksRequest } from '@ashlar/contract'
import { type Command, sure, UsageError } from '../command.ts'
import { brickOf, countOf, withConsent } from './volume-bricks.ts'
import { reporting, show, SUCCESS } from '../failure.ts'
import { chooseWord } from '../grammar.ts'
import { cliOutput, element, type XmlElement } from '../xml.ts'
import { printJob, stopNotice } from '../jobs/rebalance.ts'
import { exitStatusOf, waitIfAsked } from '../jobs/wait.ts'
import { progressElements } from '../jobs/xml.ts'

const STEPS = ['start', 'commit', 'stop', 'status', 'force'] as const

const MIGRATION =
  'It is recommended that remove-brick be run with cluster.force-migration option disabled to ' +
  'prevent possible data corruption. Doing so will ensure that files that receive writes during ' +
  'migration will not be migrated and will need to be manually copied after the remove-brick ' +
  'commit operation. Please check the value of the option and update accordingly. \n' +
  'Do you want to continue with your current cluster.force-migration settings?'
const NO_MIGRATION =
  'Remove-brick force will not migrate files from the removed bricks, so they will no longer be ' +
  'available on the volume.\nDo you want to continue?'

const COMMITTED =
  '\nCheck the removed bricks to ensure all files are migrated.\nIf files with data are found on ' +
  'the brick path, copy them via a gluster mount point before re-purposing the removed brick. '

export const removeBrick: Command = async input => {
  const [name, ...words] = input.words
  if (name === undefined || words.length < 2) throw new UsageError('')
  const request = withConsent(input, parseRemoveWords(words))
  const { step } = request
  const question = { start: MIGRATION, force: NO_MIGRATION }[step as string]
  if (question !== undefined && !sure(input, question)) return 0
  const prefix = `volume remove-brick ${step === 'force' ? 'commit force' : step}:`
  const form = {
    text: (message: string) => `${prefix} failed: ${message}`,
    body: [element('volRemoveBrick')],
  }
  return reporting(input, form, async () => {
    const { job, ...volume } = await input.api.call('removeBricks', { name, body: request })
    const message = `Remove Brick ${step === 'force' ? 'commit force' : step} successful`
    const document = (text: string, body?: XmlElement[]): string =>
      cliOutput({ ...SUCCESS, message: text }, [element('volRemoveBrick', body)])
    if (job === undefined) {
      const text = `${prefix} success${step === 'commit' ? COMMITTED : ''}`
      const xml = (): string => document(message)
      return show(input, { json: { volume }, xml, text: () => input.terminal.out(text) })
    }
    const id = element('task-id', job.id)
    if (step === 'start') {
      if (input.options.format === 'text') input.terminal.out(`${prefix} success\nID: ${job.id}`)
      const xml = (): string => document(message, [id])
      if (input.options.wait !== true) return show(input, { json: { volume, job }, xml, text() {} })
    }
    const latest = await waitIfAsked(input, job)
    const notice = step === 'stop' ? stopNotice("'remove-brick'", 'remove-brick') : undefined
    show(input, {
      json: { volume, job: latest },
      xml: () => document('', [id, ...progressElements(latest)]),
      text: () => printJob(input, latest, notice),
    })
    return step === 'stop' ? 0 : exitStatusOf(input, latest)
  })
}

function parseRemoveWords(words: readonly string[]): RemoveBricksRequest {
  const last = words.at(-1) as string
  const step = last.includes(':') ? undefined : chooseWord(STEPS, last)
  if (step === undefined) throw new UsageError('')
  let at = 0
  const counts: { replica?: number } = {}
  if (words[0] === 'replica') {
    counts.replica = countOf(words[1])
    if (counts.replica < 1) {
      throw new UsageError('replica count should be greater than 0 in case of remove-brick')
    }
    at = 2
  }
  const seen = new Set<string>()
  const bricks = words.slice(at, -1).map(word => {
    if (!/^.+:\//.test(word)) {
      throw new UsageError(`wrong brick type: ${word}, use <HOSTNAME>:<export-dir-abs-path>`)
    }
    if (seen.has(word)) throw new UsageError(`Duplicate bricks found ${word}`)
    seen.add(word)
    return brickOf(word)
  })
  if (bricks.length === 0) throw new UsageError('No bricks specified')
  return { ...counts, bricks, step: step as RemoveBricksRequest['step'] }
}
