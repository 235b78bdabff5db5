/** `volume serve-alone`. */

import { type Command, sure, UsageError } from '../command.ts'
import { reporting, show, SUCCESS } from '../failure.ts'
import { cliOutput, element } from '../xml.ts'

export const serveAlone: Command = async input => {
  const [name, brick] = input.words
  if (name === undefined || brick === undefined || input.words.length > 2) throw new UsageError('')
  const question =
    `${brick} may lack changes that only the other brick of its set has. Clients will read the ` +
    'older files, and changing one of them causes a split-brain. Do you want to continue?'
  if (!sure(input, question)) return 0
  const text = (message: string): string => `volume serve-alone: failed: ${message}`
  return reporting(input, { text }, async () => {
    await input.api.call('serveAlone', { name, body: { brick } })
    const subject = [element('volname', name), element('brick', brick)]
    return show(input, {
      json: { volume: name, brick },
      xml: () => cliOutput(SUCCESS, [element('volServeAlone', subject)]),
      text: () => input.terminal.out('volume serve-alone: success'),
    })
  })
}
