/** Runs other features' operations as steps of a request, with their checks, hooks and events. */

import type { OperationId, OperationInput, OperationReply } from '@ashlar/contract'
import { assert } from '@ashlar/core'
import type { CommandContext } from '../shared/command-context.ts'
import type { Exchange } from '../shared/http.ts'

/** It does not check the caller's role again. */
export type Invoke = <Id extends OperationId>(
  id: Id,
  input: OperationInput<Id>,
) => Promise<OperationReply<Id>>

export function invoker({ features }: CommandContext, exchange: Exchange): Invoke {
  return async (id, input) => {
    const handler: unknown = features.find(({ routes }) => id in routes)?.routes[id]
    assert(handler !== undefined, `${id} has a handler`)
    return (handler as (input: unknown, exchange: Exchange) => never)(input, exchange)
  }
}
