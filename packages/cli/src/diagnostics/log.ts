/** `volume log filename`, `locate` and `rotate`. The first two have the output of GlusterFS 3.2. */

import { dirname } from 'node:path'
import { parseBricks } from '../brick-words.ts'
import { type Command, UsageError } from '../command.ts'
import { reporting } from '../failure.ts'
import { chooseWord } from '../grammar.ts'
import { element } from '../xml.ts'
import { brickText, showLines, showSimple, simpleFailure } from './common.ts'

/** Parses `VOLUME [BRICK]`. */
function targetOf(words: readonly string[]): { volume: string; brick: string | undefined } {
  const [volume, ...rest] = words
  if (volume === undefined || rest.length > 1) throw new UsageError('')
  return { volume, brick: rest.length === 0 ? undefined : parseBricks(rest).map(brickText)[0] }
}

export const logFilename: Command = async input => {
  const { volume, brick } = targetOf(input.words.slice(0, -1))
  const path = input.words.at(-1) as string
  if (!path.startsWith('/')) throw new UsageError(`The log path must be absolute: ${path}`)
  return reporting(input, simpleFailure('log filename ', 'volLogFilename'), async () => {
    const json = await input.api.call('setBrickLogs', { name: volume, body: { brick, path } })
    const text = 'log filename : successful'
    return showSimple(input, { json, text, operation: 'volLogFilename', output: text })
  })
}

export const logLocate: Command = async input => {
  const { volume, brick } = targetOf(input.words)
  return reporting(input, simpleFailure('log locate ', 'volLogLocate'), async () => {
    const logs = await input.api.call('getBrickLogs', { name: volume, query: { brick } })
    const directories = new Set(logs.bricks.map(({ file }) => dirname(file)))
    const bricks = logs.bricks.map(each =>
      element('brick', [element('name', brickText(each)), element('logFile', each.file)]),
    )
    return showLines(
      input,
      logs,
      [element('volLogLocate', bricks)],
      [
        ...[...directories].map(directory => `log file location: ${directory}`),
        ...logs.bricks.map(each => `Brick ${brickText(each)}: ${each.file}`),
      ],
    )
  })
}

export const logRotate: Command = async input => {
  const { volume, brick } = targetOf(input.words)
  return reporting(input, simpleFailure('volume log-rotate', 'volLogRotate'), async () =>
    showSimple(input, {
      json: await input.api.call('rotateBrickLogs', { name: volume, body: { brick } }),
      text: 'volume log-rotate: success',
      operation: 'volLogRotate',
      output: 'log rotate successful',
    }),
  )
}

const ACTIONS: Readonly<Record<string, Command>> = {
  filename: logFilename,
  locate: logLocate,
  rotate: logRotate,
}

/** GlusterFS 10's word order: `volume log VOLUME ACTION …`. */
export const logVolumeFirst: Command = async input => {
  const [volume = '', word = '', ...rest] = input.words
  const action = ACTIONS[chooseWord(Object.keys(ACTIONS), word) ?? '']
  if (action === undefined) throw new UsageError('')
  return action({ ...input, words: [volume, ...rest] })
}
