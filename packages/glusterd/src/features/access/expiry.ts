/** Reports a certificate that has expired, or is about to. */

import { X509Certificate } from 'node:crypto'
import type { Clock } from '@ashlar/core'
import * as z from 'zod'

const NOTICE_MS = 30 * 24 * 3600 * 1000

export const expiryNotice = z.object({ expired: z.boolean(), text: z.string() })
export type ExpiryNotice = z.infer<typeof expiryNotice>

/** Undefined while the first certificate of `pem` has more than 30 days left. */
export function expiryOf(clock: Clock, file: string, pem: string): ExpiryNotice | undefined {
  return expiryAt(clock, `The certificate ${file}`, new Date(new X509Certificate(pem).validTo))
}

/** Undefined while `end` is more than 30 days away. `subject` begins the text. */
export function expiryAt(clock: Clock, subject: string, end: Date): ExpiryNotice | undefined {
  const leftMs = end.getTime() - clock.wall().sec * 1000
  if (leftMs > NOTICE_MS) return undefined
  const expired = leftMs <= 0
  return {
    expired,
    text: `${subject} ${expired ? 'expired' : 'expires'} on ${end.toISOString().slice(0, 10)}.`,
  }
}
