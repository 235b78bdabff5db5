/** `volume top`, with the text and XML of GlusterFS 10.3. */

import type { BrickResults, ThroughputResult, TopList, TopResult } from '@ashlar/contract'
import { parseBricks } from '../brick-words.ts'
import { type Command, type CommandInput, UsageError } from '../command.ts'
import { reporting } from '../failure.ts'
import { chooseWord } from '../grammar.ts'
import { element, type XmlElement } from '../xml.ts'
import { brickText, NO_NFS, notAvailable, showLines } from './common.ts'

/** The position of a list, from 1, is its `topOp` in the XML. */
const LISTS: readonly TopList[] = [
  'open',
  'read',
  'write',
  'opendir',
  'readdir',
  'read-perf',
  'write-perf',
]
const LIST_COUNT_MAX = 100
const NAME_COLUMNS = 47

interface TopWords {
  readonly volume: string
  readonly list: TopList | 'clear'
  nfs?: boolean
  brick?: string | undefined
  limit?: number
  blockSize?: number
  count?: number
}

type TopBrick = BrickResults<TopResult & { throughput?: ThroughputResult }>['bricks'][number]

function parseTopWords(words: readonly string[]): TopWords {
  const [volume = '', word = '', ...rest] = words
  const list = chooseWord([...LISTS, 'clear'], word) as TopWords['list'] | undefined
  if (list === undefined) throw new UsageError('')
  const parsed: TopWords = { volume, list }
  if (rest[0] === 'nfs') return { ...parsed, nfs: true }
  for (let at = 0; at < rest.length; at += 2) {
    const [key, value] = [rest[at], rest[at + 1]]
    if (value === undefined) throw new UsageError('')
    const number = /^\d{1,15}$/.test(value) ? Number(value) : -1
    if (key === 'brick') parsed.brick = parseBricks([value]).map(brickText)[0]
    else if (key === 'list-cnt') {
      if (number < 0 || number > LIST_COUNT_MAX) {
        throw new UsageError(`list-cnt should be between 0 to ${LIST_COUNT_MAX}`)
      }
      // As in GlusterFS, 0 lists all files.
      if (number > 0) parsed.limit = number
    } else if (list.endsWith('-perf') && (key === 'bs' || key === 'count')) {
      const name = key === 'bs' ? 'block size' : key
      if (number <= 0) throw new UsageError(`${name} should be an integer greater than zero`)
      parsed[key === 'bs' ? 'blockSize' : key] = number
    } else throw new UsageError('')
  }
  if ((parsed.blockSize === undefined) !== (parsed.count === undefined)) {
    throw new UsageError("Need to give both 'bs' and 'count'")
  }
  return parsed
}

export const volumeTop: Command = async input => {
  const words = parseTopWords(input.words)
  const { volume, list, brick, limit, blockSize, count } = words
  const failure = { text: (message: string) => `${message}\nvolume top unsuccessful` }
  return reporting(input, failure, async () => {
    if (words.nfs === true) throw notAvailable(NO_NFS)
    if (list === 'clear') return clear(input, words)
    const direction = list === 'read-perf' ? 'read' : 'write'
    const tested =
      count === undefined || blockSize === undefined
        ? undefined
        : await input.api.call('testBrickThroughput', {
            name: volume,
            body: { direction, blockSize, count, brick },
          })
    const reply = await input.api.call('getTop', { name: volume, query: { list, limit, brick } })
    const bricks = reply.bricks.map((each): TopBrick => {
      const result = tested?.bricks.find(other => brickText(other) === brickText(each))
      if (result === undefined) return each
      const { megabytesPerSecond, seconds } = result
      return { ...each, throughput: { megabytesPerSecond, seconds } }
    })
    const body = element('volTop', [
      element('brickCount', bricks.length),
      element('topOp', LISTS.indexOf(list) + 1),
      ...bricks.map(each => brickElement(each, list)),
    ])
    const lines = bricks.flatMap(each => brickLines(each, list))
    return showLines(input, { ...reply, bricks }, [body], lines)
  })
}

async function clear(input: CommandInput, { volume, brick }: TopWords): Promise<number> {
  const reply = await input.api.call('clearTop', { name: volume, query: { brick } })
  const names = reply.bricks.map(brickText)
  const body = element('volTop', [
    element('brickCount', names.length),
    ...names.map(name => element('brick', [element('name', name)])),
  ])
  return showLines(
    input,
    reply,
    [body],
    names.map(name => `Cleared stats for brick ${name}`),
  )
}

/** `2026-01-31 12:00:00.123000 +0000`. */
function timeText(time: string | null | undefined): string {
  return time?.replace('T', ' ').replace('Z', '000 +0000') ?? 'N/A'
}

/** A file name must not break the table or the XML, or send escape sequences to the terminal. */
function printable(path: string): string {
  return path.toWellFormed().replace(/\p{Cc}/gu, '?')
}

function brickLines(brick: TopBrick, list: TopList): string[] {
  const { files, throughput } = brick
  const lines = [`Brick: ${brickText(brick)}`]
  if (list === 'open') {
    lines.push(
      `Current open fds: ${brick.openFds}, Max open fds: ${brick.openFdsMax}, ` +
        `Max openfd time: ${timeText(brick.openFdsMaxTime)}`,
    )
  }
  if (throughput !== undefined) {
    const { megabytesPerSecond: rate, seconds } = throughput
    lines.push(`Throughput ${rate.toFixed(2)} MBps time ${seconds.toFixed(4)} secs`)
  }
  if (files.length === 0) return lines
  if (!list.endsWith('-perf')) {
    const rows = files.map(({ value, path }) => `${value}\t\t${printable(path)}`)
    return [...lines, 'Count\t\tfilename', '='.repeat(23), ...rows]
  }
  const row = (rate: string, name: string, time: string): string => {
    const short = name.length > NAME_COLUMNS ? `...${name.slice(3 - NAME_COLUMNS)}` : name
    return `${rate.padStart(4)} ${short.padEnd(NAME_COLUMNS)} ${time.padEnd(26)}`
  }
  return [
    ...lines,
    row('MBps', 'Filename', 'Time'),
    row('====', '========', '===='),
    ...files.map(file => row(file.value.toFixed(0), printable(file.path), timeText(file.time))),
  ]
}

function brickElement(brick: TopBrick, list: TopList): XmlElement {
  const { files, throughput } = brick
  const fds = [
    element('currentOpen', brick.openFds),
    element('maxOpen', brick.openFdsMax),
    element('maxOpenTime', timeText(brick.openFdsMaxTime)),
  ]
  return element('brick', [
    element('name', brickText(brick)),
    element('members', files.length),
    ...(list === 'open' ? fds : []),
    throughput && element('throughput', throughput.megabytesPerSecond.toFixed(6)),
    throughput && element('timeTaken', (throughput.seconds * 1e6).toFixed(6)),
    ...files.map(({ path, value, time }) =>
      element('file', [
        element('filename', printable(path)),
        element('count', Math.round(value)),
        time === undefined ? undefined : element('time', timeText(time)),
      ]),
    ),
  ])
}
