/** What the commands of webhooks and of alerts share. */

import type { DeliveryTest } from '@ashlar/contract'
import { type CommandInput, UsageError } from '../command.ts'
import { reporting, show, SUCCESS } from '../failure.ts'
import { cliOutput, element } from '../xml.ts'

export function idOf({ words: [id, ...rest] }: CommandInput): string {
  if (id === undefined || rest.length > 0) throw new UsageError('')
  return id
}

/** Prints each server's result. The exit status is 1 if a delivery has failed. */
export function reportDeliveryTest(
  input: CommandInput,
  title: string,
  request: Promise<DeliveryTest>,
): Promise<number> {
  return reporting(input, { text: message => `${title}: failed: ${message}` }, async () => {
    const { servers, notice } = await request
    const passed = servers.every(({ failure }) => failure === null)
    const result = passed ? SUCCESS : { ret: -1, errno: 0, message: 'A delivery has failed.' }
    const lines = servers.map(({ server, failure }) => `${server}: ${failure ?? 'delivered'}`)
    const elements = servers.map(({ server, failure }) =>
      element('server', [element('hostname', server), element('failure', failure ?? '')]),
    )
    const notices = notice === undefined ? [] : [notice]
    show(input, {
      json: { servers, notice },
      xml: () =>
        cliOutput(result, [
          element('servers', elements),
          ...notices.map(text => element('notice', text)),
        ]),
      text: () => input.terminal.out([...lines, ...notices].join('\n')),
    })
    return passed ? 0 : 1
  })
}
