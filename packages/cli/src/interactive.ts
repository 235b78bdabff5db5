/**
 * The interactive mode of `gluster`: one command per line, until `quit`, `exit` or EOF. Without a
 * terminal it runs as a script and stops at the first failure.
 */

import { type GlobalOptions, parseLine } from './global-options.ts'
import { runLine } from './run.ts'
import type { Terminal } from './terminal.ts'

const BANNER = "Welcome to gluster prompt, type 'help' to see the available commands."
const PROMPT = 'gluster> '

/** Resolves with the exit status of the last command. `flags`, such as `--xml`, apply to all. */
export async function runInteractive(
  terminal: Terminal,
  environment: Readonly<Record<string, string | undefined>>,
  isTerminal: boolean,
  flags: readonly string[] = [],
): Promise<number> {
  if (isTerminal) terminal.out(BANNER)
  else if (parseLine(flags).options.format !== 'xml') terminal.err(BANNER)
  const forced: Partial<GlobalOptions> = isTerminal ? {} : { script: true }
  let status = 0
  for (let number = 1; ; number++) {
    if (isTerminal) terminal.print(PROMPT)
    const line = terminal.readLine()
    if (line === undefined) {
      if (isTerminal) terminal.print('\n')
      return status
    }
    const words = splitWords(line)
    if (words === undefined) {
      terminal.err(`line ${number}: a quotation mark is not closed`)
      status = 1
      if (isTerminal) continue
      return status
    }
    if (words.length === 0) continue
    if (words.length === 1 && (words[0] === 'quit' || words[0] === 'exit')) return status
    status = await runLine([...flags, ...words], terminal, environment, forced)
    if (status !== 0 && !isTerminal) return status
  }
}

/** Splits a line at spaces, except inside quotes. Undefined if a quote is not closed. */
export function splitWords(line: string): string[] | undefined {
  const words: string[] = []
  for (const match of line.matchAll(/(?:[^\s"']+|"[^"]*"|'[^']*')+|(["'])/g)) {
    if (match[1] !== undefined) return undefined
    words.push(
      match[0].replace(/"([^"]*)"|'([^']*)'/g, (_, a?: string, b?: string) => a ?? b ?? ''),
    )
  }
  return words
}
