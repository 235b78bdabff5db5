/** `volume clear-locks`. */

import { clearLocksRequest } from '@ashlar/contract'
import { type Command, UsageError } from '../command.ts'
import { reporting } from '../failure.ts'
import { element } from '../xml.ts'
import { brickText, showLines } from './common.ts'

export const clearLocks: Command = async input => {
  const [volume = '', path = '', keyword, kindWord, typeWord, only] = input.words
  if (input.words.length < 5 || input.words.length > 6) throw new UsageError('')
  const kind = clearLocksRequest.shape.kind.safeParse(kindWord).data
  const type = clearLocksRequest.shape.type.safeParse(typeWord).data
  if (keyword !== 'kind' || kind === undefined || type === undefined) {
    throw new UsageError('Error parsing options')
  }
  const failure = { text: (message: string) => `Volume clear-locks unsuccessful\n${message}` }
  return reporting(input, failure, async () => {
    const reply = await input.api.call('clearLocks', {
      name: volume,
      body: { path, kind, type, only },
    })
    const bricks = reply.bricks.map(brick =>
      element('brick', [
        element('name', brickText(brick)),
        element('blocked', brick.blocked),
        element('granted', brick.granted),
      ]),
    )
    const lines = reply.bricks.map(({ blocked, granted, ...brick }) =>
      blocked + granted === 0
        ? 'No locks cleared.'
        : `${brickText(brick)}: ${type} blocked locks=${blocked} granted locks=${granted}`,
    )
    const body = element('volClearLocks', bricks)
    return showLines(input, reply, [body], ['Volume clear-locks successful', ...lines])
  })
}
