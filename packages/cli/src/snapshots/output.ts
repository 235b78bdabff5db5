/** GlusterFS's forms of success and failure for `snapshot` commands (cli/src/cli-rpc-ops.c). */

import type { SnapshotView } from '@ashlar/contract'
import { type CommandInput, UsageError } from '../command.ts'
import { reporting, show, SUCCESS } from '../failure.ts'
import { cliOutput, element, type XmlElement } from '../xml.ts'

export const NO_SNAPSHOTS = 'No snapshots present'

export interface Output {
  readonly json: unknown
  readonly xml: XmlElement
  readonly text: readonly string[]
}

/** `title` precedes the reason of a failure. */
export async function reportSnapshot(
  input: CommandInput,
  title: string,
  run: () => Promise<Output>,
): Promise<number> {
  const { terminal, options } = input
  const status = await reporting(
    input,
    { text: message => `${title}: failed: ${message}` },
    async () => {
      const { json, xml, text } = await run()
      const print = (): void => terminal.out(text.join('\n'))
      return show(input, { json, xml: () => cliOutput(SUCCESS, [xml]), text: print })
    },
  )
  if (status !== 0 && options.format === 'text') terminal.out('Snapshot command failed')
  return status
}

export function identity(tag: string, { name, id }: Pick<SnapshotView, 'name' | 'id'>): XmlElement {
  return element(tag, [element('name', name), element('uuid', id)])
}

/** Nothing, `SNAP` or `volume VOL`. */
export function parseSelection(words: readonly string[]): { snapshot?: string; volume?: string } {
  const [first, second] = words
  if (first === undefined) return {}
  if (words.length === 1 && first !== 'volume') return { snapshot: first }
  if (words.length === 2 && first === 'volume' && second !== undefined) return { volume: second }
  throw new UsageError('')
}
