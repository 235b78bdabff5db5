/** The pool's settings of the TLS listener. */

import { join } from 'node:path'
import { API_PORT } from '@ashlar/contract'
import * as z from 'zod'
import type { Settings } from '../../system/settings.ts'
import { Section } from '../../model/definition/section.ts'

const apiSettings = z.object({
  enabled: z.boolean(),
  port: z.number().int(),
  certificate: z.object({ certFile: z.string(), keyFile: z.string() }).optional(),
  /**
   * Signs the listeners' certificates and nothing else. It is not the authority of etcd, which
   * changes with each recovery and whose certificates give access to the definition.
   */
  authority: z.object({ cert: z.string(), key: z.string() }).optional(),
})
export type ApiSettings = z.infer<typeof apiSettings>

export const API_SETTINGS = new Section('api', apiSettings, { enabled: false, port: API_PORT })

/** Holds the authority's certificate, for clients to trust. */
export function authorityFile({ workDirectory }: Settings): string {
  return join(workDirectory, 'api-ca.pem')
}
