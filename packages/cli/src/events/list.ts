/** `event list`. */

import type { PoolEvent } from '@ashlar/contract'
import { type Command, UsageError } from '../command.ts'
import { reporting, show, SUCCESS } from '../failure.ts'
import { cliOutput, element, type XmlElement } from '../xml.ts'

/** The query parameter of each keyword. */
const PARAMETERS = new Map([
  ['volume', 'volume'],
  ['count', 'limit'],
  ['cursor', 'cursor'],
])

export const eventList: Command = input => {
  const { words, terminal } = input
  const query: Record<string, string> = {}
  for (let n = 0; n < words.length; n += 2) {
    const [parameter, value] = [PARAMETERS.get(words[n] ?? ''), words[n + 1]]
    if (parameter === undefined || value === undefined) throw new UsageError('')
    query[parameter] = value
  }
  return reporting(input, { text: message => `event list: failed: ${message}` }, async () => {
    const page = await input.api.call('listEvents', { query })
    if (page.missed) terminal.err('Some events after this cursor are no longer stored.')
    const body = [...page.events.map(eventElement), element('cursor', page.cursor)]
    return show(input, {
      json: page,
      xml: () => cliOutput(SUCCESS, [element('events', body)]),
      text: () => terminal.out([...page.events.map(line), `Cursor: ${page.cursor}`].join('\n')),
    })
  })
}

/** A name or an option value must not add lines or control the terminal. */
function line({ time, severity, event, summary }: PoolEvent): string {
  const text = summary.replace(/\p{Cc}/gu, control => encodeURIComponent(control))
  return `${time}  ${severity.padEnd(8)}  ${event}  ${text}`
}

function eventElement(event: PoolEvent): XmlElement {
  const details = Object.entries(event.message).map(([key, value]) =>
    element('detail', [element('key', key), element('value', value)]),
  )
  const fields = (['id', 'nodeid', 'time', 'severity', 'summary'] as const).map(key =>
    element(key, event[key]),
  )
  return element('event', [element('name', event.event), ...fields, element('message', details)])
}
