/** The pool procedures behind provisioning. */

import * as z from 'zod'
import { procedure } from '../../pool/transport/procedure.ts'
import { filesystemReport } from '../inventory/procedures.ts'

/** Fails unless the callee can create bricks in the directory. Marks the directory as storage. */
export const CHECK_STORAGE = procedure('checkStorage', {
  request: z.object({ path: z.string(), force: z.boolean() }),
  reply: z.object({ realPath: z.string(), onRoot: z.boolean(), mark: z.string().optional() }),
})

/** The file systems on which the callee would create these directories, in order. */
export const LOCATE_PATHS = procedure('locatePaths', {
  request: z.object({ paths: z.array(z.string()) }),
  reply: z.object({ filesystems: z.array(filesystemReport.nullable()) }),
})
