/** For a question that earlier releases did not ask: it must neither block a script nor take its input. */

import { isatty } from 'node:tty'

/** True if standard input is a terminal, or a pipe in which an answer waits. */
export async function canAnswer(): Promise<boolean> {
  if (isatty(0)) return true
  // Loading it would slow every other command down.
  const { peekPipe } = await import('@ashlar/sys')
  return /^(y|yes|n|no)(\n|$)/i.test(peekPipe(0, 4).toString())
}
