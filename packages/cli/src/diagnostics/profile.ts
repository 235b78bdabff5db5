/** `volume profile`, with the text and XML of GlusterFS 10.3. */

import type { BrickResults, ProfilePeriod } from '@ashlar/contract'
import { type Command, type CommandInput, UsageError } from '../command.ts'
import { reporting } from '../failure.ts'
import { chooseWord } from '../grammar.ts'
import { element, type XmlElement } from '../xml.ts'
import { brickText, NO_NFS, notAvailable, showLines } from './common.ts'

const OPERATION_CODES = { start: 1, stop: 2, info: 3 } as const
const INFO_FORMS = ['', 'peek', 'incremental', 'incremental peek', 'cumulative', 'clear']
const BLOCK_COLUMNS = 3
/** The XML lists every power of two up to 2 GiB. */
const BLOCK_SIZES = Array.from({ length: 32 }, (_, n) => 2 ** n)

type Operation = keyof typeof OPERATION_CODES

export const volumeProfile: Command = async input => {
  const nfs = input.words.length > 2 && input.words.at(-1) === 'nfs'
  const [volume = '', word = '', ...rest] = nfs ? input.words.slice(0, -1) : input.words
  const operation = chooseWord(Object.keys(OPERATION_CODES), word) as Operation | undefined
  const form = rest.join(' ')
  if (operation === undefined || !(operation === 'info' ? INFO_FORMS : ['']).includes(form)) {
    throw new UsageError('')
  }
  const head = [element('volname', volume), element('profileOp', OPERATION_CODES[operation])]
  const failure = { text: (message: string) => message, body: [element('volProfile', head)] }
  return reporting(input, failure, async () => {
    if (nfs) throw notAvailable(NO_NFS)
    if (operation === 'info') return info(input, volume, form, head)
    const enabled = operation === 'start'
    const view = await input.api.call('setProfiling', { name: volume, body: { enabled } })
    const text = `${enabled ? 'Starting' : 'Stopping'} volume profile on ${volume} has been successful `
    return showLines(input, view, failure.body, [text])
  })
}

async function info(
  input: CommandInput,
  volume: string,
  form: string,
  head: readonly XmlElement[],
): Promise<number> {
  const output = <T>(
    reply: BrickResults<T>,
    xml: (brick: T) => (XmlElement | undefined)[],
    text: (brick: T) => string[],
  ): number => {
    const bricks = reply.bricks.map(brick =>
      element('brick', [element('brickName', brickText(brick)), ...xml(brick)]),
    )
    const lines = reply.bricks.flatMap(brick => {
      const title = `Brick: ${brickText(brick)}`
      return [title, '-'.repeat(title.length), ...text(brick)]
    })
    const body = element('volProfile', [...head, element('brickCount', bricks.length), ...bricks])
    return showLines(input, reply, [body], lines)
  }
  if (form === 'clear') {
    const cleared = 'Cleared stats.'
    const reply = await input.api.call('clearProfile', { name: volume })
    return output(
      reply,
      () => [element('clearStats', cleared)],
      () => [cleared],
    )
  }
  const cumulative = !form.startsWith('incremental')
  const interval = form !== 'cumulative'
  const reply =
    interval && !form.endsWith('peek')
      ? await input.api.call('startProfileInterval', { name: volume })
      : await input.api.call('getProfile', { name: volume })
  return output(
    reply,
    brick => [
      cumulative ? periodElement('cumulativeStats', brick.cumulative) : undefined,
      interval ? periodElement('intervalStats', brick.interval) : undefined,
    ],
    brick => [
      ...(cumulative ? periodLines('Cumulative', brick.cumulative) : []),
      ...(interval ? periodLines(`Interval ${brick.intervalNumber}`, brick.interval) : []),
    ],
  )
}

function periodLines(title: string, period: ProfilePeriod): string[] {
  return [
    `${title} Stats:`,
    ...blockLines(period.blocks),
    ...fopLines(period.fops),
    ' ',
    `    Duration: ${period.seconds} seconds`,
    `   Data Read: ${period.bytesRead} bytes`,
    `Data Written: ${period.bytesWritten} bytes`,
    ' ',
  ]
}

function blockLines(blocks: ProfilePeriod['blocks']): string[] {
  const lines: string[] = []
  for (let at = 0; at < blocks.length; at += BLOCK_COLUMNS) {
    const group = blocks.slice(at, at + BLOCK_COLUMNS)
    const row = (label: string, cells: readonly (string | number)[]): string =>
      label.padStart(14) + cells.map(cell => `${String(cell).padStart(21)} `).join('')
    lines.push(
      row(
        'Block Size:',
        group.map(({ size }) => `${size}b+`),
      ),
      row(
        'No. of Reads:',
        group.map(({ reads }) => reads),
      ),
      row(
        'No. of Writes:',
        group.map(({ writes }) => writes),
      ),
    )
    if (group.length === BLOCK_COLUMNS) lines.push(' ')
  }
  return lines
}

/** The fop with the largest share of the time comes last. */
function fopLines(fops: ProfilePeriod['fops']): string[] {
  if (fops.length === 0) return []
  const widths = [10, 13, 13, 13, 14, 11]
  const row = (cells: readonly string[]): string =>
    cells.map((cell, n) => cell.padStart(widths[n] ?? 0)).join(' ')
  const timeOf = (fop: ProfilePeriod['fops'][number]): number => fop.averageNs * fop.calls
  const total = fops.reduce((sum, fop) => sum + timeOf(fop), 0)
  return [
    row(['%-latency', 'Avg-latency', 'Min-Latency', 'Max-Latency', 'No. of calls', 'Fop']),
    row([9, 11, 11, 11, 12, 4].map(length => '-'.repeat(length))),
    ...fops
      .toSorted((a, b) => timeOf(a) - timeOf(b))
      .map(fop =>
        row([
          (total === 0 ? 0 : (100 * timeOf(fop)) / total).toFixed(2),
          ...[fop.averageNs, fop.minNs, fop.maxNs].map(ns => `${ns.toFixed(2)} ns`),
          String(fop.calls),
          fop.name,
        ]),
      ),
  ]
}

function periodElement(name: string, period: ProfilePeriod): XmlElement {
  const blocks = BLOCK_SIZES.map(size => {
    const { reads = 0, writes = 0 } = period.blocks.find(block => block.size === size) ?? {}
    return element('block', [
      element('size', size),
      element('reads', reads),
      element('writes', writes),
    ])
  })
  const fops = period.fops.map(fop =>
    element('fop', [
      element('name', fop.name),
      element('hits', fop.calls),
      element('avgLatency', fop.averageNs.toFixed(6)),
      element('minLatency', fop.minNs.toFixed(6)),
      element('maxLatency', fop.maxNs.toFixed(6)),
    ]),
  )
  return element(name, [
    element('blockStats', blocks),
    element('fopStats', fops),
    element('duration', period.seconds),
    element('totalRead', period.bytesRead),
    element('totalWrite', period.bytesWritten),
  ])
}
