/**
 * Prints a rejected request: as text in each command's own format, as XML, or as JSON.
 */

import type { ErrorBody } from '@ashlar/contract'
import { RefusedError } from './api-client.ts'
import type { CommandInput } from './command.ts'
import { cliOutput, element, type XmlElement } from './xml.ts'

/** General failure of a glusterd operation in XML documents. */
export const OPERATION_FAILED = 30_800
/** The opErrno for a missing volume, in the commands where GlusterFS distinguishes it. */
export const NO_SUCH_VOLUME = 30_806

export interface FailureForm {
  /** The line on standard error. */
  readonly text: (message: string) => string
  /** opErrno of the document. */
  readonly errno?: number
  /** opRet and opErrno of the document, where they depend on the error. */
  readonly result?: (error: ErrorBody) => { readonly ret: number; readonly errno: number }
  /**
   * With XML output the exit status still reports the failure, as in GlusterFS for this command.
   */
  readonly documentFails?: boolean
  /** Further elements of the document. */
  readonly body?: readonly XmlElement[]
  /** cliOp and output of the document. */
  readonly operation?: { readonly name: string; readonly output: (message: string) => string }
}

/**
 * Runs `action`. A rejection is printed in `form` and sets the exit status. As in GlusterFS, XML
 * output reports the failure in the document and exits with 0.
 */
export async function reporting(
  input: CommandInput,
  form: FailureForm,
  action: () => Promise<number>,
): Promise<number> {
  try {
    return await action()
  } catch (error) {
    if (!(error instanceof RefusedError)) throw error
    return showRefusal(input, form, error)
  }
}

function showRefusal(input: CommandInput, form: FailureForm, error: RefusedError): number {
  const { terminal, options } = input
  const { message, exitStatus } = error.body
  if (options.format === 'json') {
    terminal.out(JSON.stringify({ error: error.body }))
    return exitStatus
  }
  if (options.format === 'xml') {
    const { operation, body = [] } = form
    const result = form.result?.(error.body) ?? { ret: -1, errno: form.errno ?? OPERATION_FAILED }
    terminal.out(
      cliOutput({ ...result, message }, [
        operation === undefined ? undefined : element('cliOp', operation.name),
        operation === undefined ? undefined : element('output', operation.output(message)),
        ...body,
      ]),
    )
    return form.documentFails === true ? exitStatus : 0
  }
  terminal.err(form.text(message))
  return exitStatus
}

/** A success: JSON of `value`, the XML of `body`, or the lines of `text`. */
export function show(
  input: CommandInput,
  forms: {
    readonly json: unknown
    readonly xml: () => string
    readonly text: () => void
  },
): number {
  if (input.options.format === 'json') input.terminal.out(JSON.stringify(forms.json))
  else if (input.options.format === 'xml') input.terminal.out(forms.xml())
  else forms.text()
  return 0
}

/** Result fields of a success. */
export const SUCCESS = { ret: 0, errno: 0, message: '' } as const
