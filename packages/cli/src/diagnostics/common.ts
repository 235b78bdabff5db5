/** Paths, names and output forms that the diagnostic commands share. */

import { RefusedError } from '../api-client.ts'
import type { CommandInput } from '../command.ts'
import { type FailureForm, show, SUCCESS } from '../failure.ts'
import { cliOutput, element, type XmlElement } from '../xml.ts'

export function brickText({ host, path }: { host: string; path: string }): string {
  return `${host}:${path}`
}

/** The failure of a command whose XML has `cliOp` and `output`. */
export function simpleFailure(prefix: string, name: string): FailureForm {
  return {
    text: message => `${prefix}: failed: ${message}`,
    operation: { name, output: message => message },
  }
}

/** The success of a command whose XML has `cliOp` and `output`. */
export function showSimple(
  input: CommandInput,
  forms: { json: unknown; text: string; operation: string; output: string },
): number {
  const body = [element('cliOp', forms.operation), element('output', forms.output)]
  return showLines(input, forms.json, body, [forms.text])
}

export function showLines(
  input: CommandInput,
  json: unknown,
  body: readonly XmlElement[],
  lines: readonly string[],
): number {
  return show(input, {
    json,
    xml: () => cliOutput(SUCCESS, body),
    text: () => input.terminal.out(lines.join('\n')),
  })
}

export function notAvailable(message: string): RefusedError {
  return new RefusedError({ code: 'NOT_AVAILABLE', message, exitStatus: 1 })
}

export const NO_NFS =
  "Gluster's NFS server is not supported. Use 'gluster volume share VOLNAME nfs on hosts NETWORKS'."
