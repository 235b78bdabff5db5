/** The pool procedures behind `gluster api`. */

import { auditEntry } from '@ashlar/contract'
import { z } from 'zod'

export const ACCESS_PROCEDURES = {
  /** Makes the callee's TLS listener match its copy of the definition, and reports the outcome. */
  apiListener: {
    open: false,
    request: z.object({}),
    reply: z.object({
      listening: z.boolean(),
      /** Only if the listener has an address of its own. */
      address: z.string().optional(),
      failure: z.string().optional(),
    }),
  },
  /** The latest entries of the callee's audit log, newest first. */
  audit: {
    open: false,
    request: z.object({ limit: z.number().int() }),
    reply: z.object({ entries: z.array(auditEntry) }),
  },
} as const
