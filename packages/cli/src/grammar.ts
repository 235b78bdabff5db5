/**
 * The grammar of `gluster`: a table of commands with their keywords and usage. A keyword matches
 * exactly, or else by an unambiguous prefix.
 */

import type { Command } from './command.ts'

export type HelpClass =
  'volume' | 'peer' | 'snapshot' | 'global' | 'bitrot' | 'quota' | 'api' | 'client' | 'storage'

export interface GrammarRow {
  /** The command's keywords, separated by spaces. */
  readonly words: string
  /** As it is shown after `Usage:` and in help. */
  readonly pattern: string
  readonly help: string
  readonly helpClass: HelpClass | undefined
  /** A prefix does not match its last keyword, so that `volume pro` stays `volume profile`. */
  readonly spelledOut?: boolean
  /** Overrides the default reply timeout. */
  readonly timeoutSeconds?: number
  /** Absent for a command that is not supported. Its `help` names the replacement. */
  readonly run?: Command
}

export type Match =
  | { readonly kind: 'found'; readonly row: GrammarRow; readonly rest: readonly string[] }
  | { readonly kind: 'unknown'; readonly word: string; readonly position: number }
  | { readonly kind: 'incomplete' }

/** Finds the row that `line` leads to. */
export function matchLine(rows: readonly GrammarRow[], line: readonly string[]): Match {
  let candidates = rows.map(row => ({ row, fixed: row.words.split(' ') }))
  for (let depth = 0; ; depth++) {
    const complete = candidates.filter(({ fixed }) => fixed.length === depth)
    const deeper = candidates.filter(({ fixed }) => fixed.length > depth)
    const word = line[depth]
    const next = word === undefined ? [] : choose(deeper, depth, word, complete.length > 0)
    const [row] = complete
    if (next.length === 0) {
      if (row !== undefined) return { kind: 'found', row: row.row, rest: line.slice(depth) }
      if (word === undefined) return { kind: 'incomplete' }
      return { kind: 'unknown', word, position: depth }
    }
    candidates = next
  }
}

function choose<T extends { readonly row: GrammarRow; readonly fixed: readonly string[] }>(
  candidates: readonly T[],
  depth: number,
  word: string,
  /** The word may be an argument, such as the volume `r` in `volume log r rotate`. */
  exactly: boolean,
): T[] {
  const exact = candidates.filter(({ fixed }) => fixed[depth] === word)
  if (exact.length > 0 || exactly) return exact
  const begun = candidates
    .filter(({ fixed }) => fixed[depth]?.startsWith(word) === true)
    .filter(({ row, fixed }) => row.spelledOut !== true || depth < fixed.length - 1)
  return new Set(begun.map(({ fixed }) => fixed[depth])).size === 1 ? begun : []
}

/** Resolves `word` to one of `choices`: an exact match, or the only one with that prefix. */
export function chooseWord(choices: readonly string[], word: string): string | undefined {
  if (choices.includes(word)) return word
  const begun = choices.filter(choice => choice.startsWith(word))
  return begun.length === 1 ? begun[0] : undefined
}
