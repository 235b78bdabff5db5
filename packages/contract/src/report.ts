/** The parts of a bug report, from which `ashlar report` builds its archive. */

import * as z from 'zod'
import { tagged } from './operation.ts'

export const REPORT_PART_BYTES_MAX = 8 * 1024 ** 2

export const reportPartRequest = z.object({
  /** The UUID of a server. Without it, the part is that of the pool. */
  server: z.string().max(64).optional(),
  /** For the texts of all files together. */
  bytesMax: z.number().int().min(1024).max(REPORT_PART_BYTES_MAX),
})

/** Keys, tokens and passwords are masked. */
export const reportPart = z.object({
  files: z.array(z.object({ name: z.string(), text: z.string() })),
  /** A sentence for each file that is missing or shortened. */
  notes: z.array(z.string()),
})
export type ReportPart = z.infer<typeof reportPart>

export const REPORT_OPERATIONS = tagged('diagnostics', {
  collectReportPart: {
    method: 'POST',
    path: '/v1/report-parts',
    summary: "Collects one server's files for a bug report, or those of the pool.",
    body: reportPartRequest,
    reply: reportPart,
  },
})
