/** The pool procedures behind `gluster api`. */

import { auditEntry } from '@ashlar/contract'
import * as z from 'zod'
import { procedure } from '../../pool/transport/procedure.ts'
import { expiryNotice } from './expiry.ts'

/** Makes the callee's TLS listener match its copy of the definition, and reports the outcome. */
export const API_LISTENER = procedure('apiListener', {
  request: z.object({}),
  reply: z.object({
    listening: z.boolean(),
    /** Only if the listener has an address of its own. */
    address: z.string().optional(),
    failure: z.string().optional(),
    expiry: expiryNotice.optional(),
  }),
})

/** The latest entries of the callee's audit log, newest first. */
export const AUDIT = procedure('audit', {
  request: z.object({ limit: z.number().int() }),
  reply: z.object({ entries: z.array(auditEntry) }),
})
