/** Which hosts a volume admits, and the command that adds one. */

import * as z from 'zod'
import { tagged } from './operation.ts'
import { type VolumeView, volumeView } from './volume.ts'

export const ALLOWED_HOSTS_PER_REQUEST_MAX = 256

/** An entry of `auth.allow` that matches every address, for the volume or for a directory. */
const ANY_HOST = /(^|[\s,(|])(\*[*.:]*|[^\s,(|]+\/0)($|[\s,)|])|(^|,)\/[^(,]*($|,)/

/** `list` is the value of `auth.allow`. */
export function admitsAnyHost(list: string): boolean {
  return ANY_HOST.test(list)
}

/** The volume's `auth.allow`, or its default. */
export function allowedHostsOf({ options }: Pick<VolumeView, 'options'>): string {
  return options.find(({ key }) => key === 'auth.allow')?.value ?? '*'
}

/** How to admit clients to a new volume. Undefined if it is open to every host. */
export function admissionAdvice(volume: Pick<VolumeView, 'name' | 'options'>): string | undefined {
  const list = allowedHostsOf(volume)
  if (admitsAnyHost(list)) return undefined
  const hosts = list === '127.0.0.1' ? '' : ` and ${list}`
  return (
    `Only the pool's servers${hosts} can mount ${volume.name}. ` +
    `Admit other hosts with 'gluster volume allow ${volume.name} ADDRESS', ` +
    `or issue credentials with 'gluster client create NAME ${volume.name}'.`
  )
}

export const allowHostsRequest = z.object({
  /** Addresses, subnets, host names or patterns, as in `auth.allow`. */
  hosts: z
    .array(z.string().regex(/^[^\s,]{1,1024}$/, 'must be one address, subnet or host name'))
    .min(1)
    .max(ALLOWED_HOSTS_PER_REQUEST_MAX),
})

export const ADMISSION_OPERATIONS = tagged('options', {
  allowHosts: {
    method: 'POST',
    path: '/v1/volumes/:name/allow',
    summary: 'Adds hosts to a volume’s auth.allow, and keeps those that it lists.',
    body: allowHostsRequest,
    reply: volumeView,
  },
})
