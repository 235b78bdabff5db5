/** The hazards that a volume is protected against, and the command that switches protection on. */

import * as z from 'zod'
import { tagged } from './operation.ts'

export const protectionItem = z.object({
  /** Later releases may add topics. */
  topic: z.enum(['redundancy', 'power', 'scrub', 'snapshots', 'secondary', 'access', 'alerts']),
  title: z.string(),
  /** `unknown`: it cannot be measured now. */
  state: z.enum(['ok', 'gap', 'unknown']),
  summary: z.string(),
  /** Unless `ok`: a shell command. Words in capitals are for the operator to fill in. */
  remedy: z.string().optional(),
})
export type ProtectionItem = z.infer<typeof protectionItem>

export const volumeProtection = z.object({
  volume: z.string(),
  volumeId: z.string(),
  /**
   * `protected`: redundancy, power, scrub and snapshots are `ok`. `unprotected`: no disk can fail, and
   * scrub and snapshots are gaps. `unknown`: the volume is not started.
   */
  level: z.enum(['protected', 'partial', 'unprotected', 'unknown']),
  /** How many can fail now, in the worst case, with all files still readable and writable. */
  tolerates: z.object({ disks: z.number().int(), servers: z.number().int() }),
  /** In ISO 8601: the oldest of the bricks' last scrubs, and the newest complete snapshot. */
  lastScrub: z.string().nullable(),
  lastSnapshot: z.string().nullable(),
  /** Of the most current secondary whose session is active. */
  lagSeconds: z.number().nullable(),
  items: z.array(protectionItem),
})
export type VolumeProtection = z.infer<typeof volumeProtection>

export const protectRequest = z.object({
  /** Also encrypt the traffic, and admit only clients with credentials. */
  secure: z.boolean().default(false),
  /** With `secure`: cut off the connected clients that have none. */
  force: z.boolean().default(false),
})
export type ProtectRequest = z.infer<typeof protectRequest>

export const protectStep = z.object({
  name: z.enum(['secure', 'scrub', 'snapshot-directory', 'snapshot-schedule']),
  /** `keep`: the volume has a setting of its own. `omit`: the step does not suit the volume. */
  action: z.enum(['change', 'keep', 'omit']),
  summary: z.string(),
  /** Of a change. */
  cost: z.string().optional(),
})
export type ProtectStep = z.infer<typeof protectStep>

export const protectPlan = z.object({
  volume: z.string(),
  steps: z.array(protectStep),
  warnings: z.array(z.string()).optional(),
})
export type ProtectPlan = z.infer<typeof protectPlan>

export const PROTECTION_OPERATIONS = tagged('volumes', {
  listProtection: {
    method: 'GET',
    path: '/v1/protection',
    summary: 'The protection of all volumes, or of one, with the command that closes each gap.',
    access: 'read-only',
    query: z.object({ volume: z.string().optional() }),
    reply: z.array(volumeProtection),
  },
  planProtection: {
    method: 'POST',
    path: '/v1/volumes/:name/protect/plan',
    summary: 'The steps that protecting the volume would take, and their costs. Changes nothing.',
    audited: false,
    body: protectRequest,
    reply: protectPlan,
  },
  protectVolume: {
    method: 'POST',
    path: '/v1/volumes/:name/protect',
    summary: 'Switches on scrubs and scheduled snapshots. Keeps existing settings.',
    body: protectRequest,
    reply: protectPlan,
  },
})
