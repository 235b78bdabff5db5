/** The pool's settings of the TLS listener. */

import { join } from 'node:path'
import { API_PORT } from '@ashlar/contract'
import * as z from 'zod'
import type { Definition } from '../../model/definition/definition.ts'
import { authorityId } from '../../model/definition/tombstones.ts'
import type { Settings } from '../../system/settings.ts'
import { Section } from '../../model/definition/section.ts'

const apiSettings = z.object({
  enabled: z.boolean(),
  /** New whenever the API goes from disabled to enabled. 0.2.0 stores none. */
  id: z.string().optional(),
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

/** The id that `api disable` revokes. */
export function enablingId({ id = '' }: ApiSettings): string {
  return `api:${id}`
}

/** Listeners whose authority is revoked stay closed until `api enable` creates another. */
export function withoutApi(definition: Definition, ids: readonly string[]): Definition {
  const api = API_SETTINGS.read(definition)
  const enabled = api.enabled && !ids.includes(enablingId(api))
  if (api.authority !== undefined && ids.includes(authorityId(api.authority))) {
    const usable = enabled && api.certificate !== undefined
    return API_SETTINGS.write(definition, { ...api, enabled: usable, authority: undefined })
  }
  return enabled === api.enabled ? definition : API_SETTINGS.write(definition, { ...api, enabled })
}

/** Holds the authority's certificate, for clients to trust. */
export function authorityFile({ workDirectory }: Settings): string {
  return join(workDirectory, 'api-ca.pem')
}
