/** The destinations of alerts: mailboxes and chat channels that are told of each problem of health. */

import * as z from 'zod'
import { CHAT_KINDS } from './chats.ts'
import { healthProblem } from './health.ts'
import { tagged } from './operation.ts'

const RECIPIENTS_MAX = 16
const AUTHORITY_LENGTH_MAX = 16_384

/** A bare address, so that no value can add a header or a recipient. */
const mailAddress = z
  .string()
  .max(254)
  .regex(
    /^[\w.!#$%&'*+/=?^`{|}~-]+@[a-z\d][a-z\d.-]*$/i,
    'must be an address such as ops@example.com',
  )

/** `starttls` fails if the server does not offer TLS. `tls` begins with it, as on port 465. */
export const mailSecurity = z.enum(['starttls', 'tls', 'none'])
export type MailSecurity = z.infer<typeof mailSecurity>

/** The least severity of the problems that a destination is told of. */
const severity = healthProblem.shape.severity.default('warning')

/** Tells destinations apart. Health shows it to read-only callers too. */
const name = z
  .string()
  .regex(/^\P{Cc}{1,64}$/u, 'must be 1 to 64 characters on one line')
  .optional()

const hostName = z
  .string()
  .max(253)
  .regex(/^[\w.:-]+$/, 'must be a host name or an IP address')

/** PEM certificates to trust instead of the system's authorities. */
const authority = z.string().max(AUTHORITY_LENGTH_MAX).optional()

export const mailSettings = z.object({
  kind: z.literal('mail'),
  name,
  severity,
  to: z.array(mailAddress).min(1).max(RECIPIENTS_MAX),
  /** Default: the user if that is an address, or else the first recipient. */
  from: mailAddress.optional(),
  /** The SMTP server. */
  host: hostName,
  /** The name in the greeting (EHLO). Default: that of the server that sends. */
  helo: hostName.optional(),
  /** Default: 587 with `starttls`, 465 with `tls`, and 25 with `none`. */
  port: z.number().int().min(1).max(65_535).optional(),
  security: mailSecurity.default('starttls'),
  user: z.string().min(1).max(256).optional(),
  /** No reply contains it. */
  password: z.string().min(1).max(1024).optional(),
  authority,
})
export type MailSettings = z.infer<typeof mailSettings>

/** Slack's incoming webhooks, and those of other chats that read a JSON body with `text`. */
export const slackSettings = z.object({
  kind: z.literal('slack'),
  name,
  severity,
  /** It is a credential, so replies show only its host. */
  url: z.string().max(2048),
  authority,
})

export const chatSettings = slackSettings.extend({ kind: z.enum(CHAT_KINDS).exclude(['slack']) })
export type ChatSettings = z.infer<typeof slackSettings | typeof chatSettings>

export const alertSettings = z.discriminatedUnion('kind', [
  mailSettings,
  slackSettings,
  chatSettings,
])
export type AlertSettings = z.infer<typeof alertSettings>

/** The result of a delivery or a test. */
export const alertAttempt = z.object({ time: z.string(), failure: z.string().nullable() })
export type AlertAttempt = z.infer<typeof alertAttempt>

export const alertDestination = z.object({
  id: z.string(),
  name: z.string().optional(),
  /** Later releases may add kinds. */
  kind: z.enum(['mail', ...CHAT_KINDS]),
  severity: healthProblem.shape.severity,
  /** For people: the recipients and their SMTP server, or the host of the URL. */
  target: z.string(),
  created: z.string(),
  /** Alerts that wait for delivery. */
  pending: z.number().int(),
  /** Null until an alert or a test has been sent. */
  lastAttempt: alertAttempt.nullable(),
})
export type AlertDestination = z.infer<typeof alertDestination>

/** The result of sending a test from each server. */
export const deliveryTest = z.object({
  servers: z.array(z.object({ server: z.string(), failure: z.string().nullable() })),
  /** Why a message may not appear although it was delivered. */
  notice: z.string().optional(),
})
export type DeliveryTest = z.infer<typeof deliveryTest>

export const ALERT_OPERATIONS = tagged('alerts', {
  listAlertDestinations: {
    method: 'GET',
    path: '/v1/alert-destinations',
    summary: 'The destinations of alerts, with the result of the last delivery to each.',
    reply: z.array(alertDestination),
  },
  addAlertDestination: {
    method: 'POST',
    path: '/v1/alert-destinations',
    summary: 'Sends alerts by mail, or to a chat.',
    body: alertSettings,
    status: 201,
    reply: alertDestination,
  },
  deleteAlertDestination: {
    method: 'DELETE',
    path: '/v1/alert-destinations/:id',
    summary: 'Deletes a destination and drops its pending alerts.',
    reply: alertDestination,
  },
  testAlertDestination: {
    method: 'POST',
    path: '/v1/alert-destinations/:id/test',
    summary: 'Sends a test message to a destination from every server.',
    reply: deliveryTest,
  },
})
