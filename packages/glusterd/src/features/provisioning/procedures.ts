/** The pool procedures behind provisioning. */

import { z } from 'zod'
import { filesystemReport } from '../inventory/procedures.ts'

export const PROVISIONING_PROCEDURES = {
  /** Fails unless the callee can create bricks in the directory. Marks the directory as storage. */
  checkStorage: {
    open: false,
    request: z.object({ path: z.string(), force: z.boolean() }),
    reply: z.object({ realPath: z.string(), onRoot: z.boolean(), mark: z.string().optional() }),
  },
  /** The file systems on which the callee would create these directories, in order. */
  locatePaths: {
    open: false,
    request: z.object({ paths: z.array(z.string()) }),
    reply: z.object({ filesystems: z.array(filesystemReport.nullable()) }),
  },
} as const
