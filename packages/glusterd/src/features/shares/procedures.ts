/** The pool procedures of shares. */

import { shareProtocol } from '@ashlar/contract'
import * as z from 'zod'
import { procedure } from '../../pool/transport/procedure.ts'
import { shareRecord } from './records.ts'

/**
 * Fails if the callee cannot offer the share. `restart`: its gateway has started without the include
 * file.
 */
export const SHARE_CHECK = procedure('shareCheck', {
  request: z.object({ protocol: shareProtocol, name: z.string(), share: shareRecord }),
  reply: z.object({ restart: z.boolean(), notices: z.array(z.string()) }),
})

/** Why a share of the callee is offline, if it is. `settle` first waits for the end of its start. */
export const SHARE_STATE = procedure('shareState', {
  request: z.object({ key: z.string(), settle: z.boolean() }),
  reply: z.object({
    reason: z.string().optional(),
    mountFailure: z.string().optional(),
    notices: z.array(z.string()).optional(),
  }),
})
