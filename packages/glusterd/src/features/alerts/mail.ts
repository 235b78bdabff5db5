/** Sends one message over SMTP. The server's certificate is always verified. */

import { once } from 'node:events'
import { connect } from 'node:net'
import { type MailSecurity, type MailSettings, printable } from '@ashlar/contract'
import type { Clock } from '@ashlar/core'
import { POST_MS_MAX, type PostFailure } from '../events/webhooks/post.ts'
import { MASK } from '../shared/secrets.ts'
import type { Message } from './message.ts'

/** For the whole session. Some servers delay their greeting on purpose. */
export const MAIL_MS_MAX = 3 * POST_MS_MAX
const REASON_LENGTH_MAX = 300
const PORTS: Readonly<Record<MailSecurity, number>> = { starttls: 587, tls: 465, none: 25 }

export function portOf({ port, security }: MailSettings): number {
  return port ?? PORTS[security]
}

/** Resolves with undefined when the server has accepted the message for every recipient. Never rejects. */
export async function sendMail(
  clock: Clock,
  settings: MailSettings,
  message: Message,
  signal?: AbortSignal,
): Promise<PostFailure | undefined> {
  // Most glusterds never send a mail, and need not load the library.
  const { createTransport } = await import('nodemailer')
  const { host, security, user, password, authority, to, from = to[0] as string } = settings
  // With a socket of our own, names resolve as everywhere else, and the session can be aborted.
  const connection = connect({ host, port: portOf(settings), signal })
  let late = false
  const timer = clock.after(MAIL_MS_MAX, () => {
    late = true
    connection.destroy(new Error('timeout'))
  })
  try {
    await once(connection, 'connect')
    const transport = createTransport({
      connection,
      host,
      port: portOf(settings),
      secure: security === 'tls',
      requireTLS: security === 'starttls',
      ignoreTLS: security === 'none',
      ...(user !== undefined && { auth: { user, pass: password ?? '' }, forceAuth: true }),
      ...(authority !== undefined && { tls: { ca: authority } }),
    })
    const messageId = (id: string): string => `<${id}@${from.split('@')[1]}>`
    const { rejected } = await transport.sendMail({
      from: { name: 'Ashlar', address: from },
      to,
      subject: message.subject,
      text: `${message.lines.join('\n')}\n`,
      messageId: messageId(message.id),
      ...(message.follows !== undefined && { inReplyTo: messageId(message.follows) }),
      // RFC 3834: no out-of-office replies.
      headers: { 'Auto-Submitted': 'auto-generated' },
    })
    if (rejected.length === 0) return undefined
    // A retry would repeat the mail for the other recipients.
    return { reason: `the server has rejected ${rejected.join(', ')}`, permanent: true }
  } catch (error) {
    if (late) return { reason: `no reply within ${MAIL_MS_MAX / 1000} s`, permanent: false }
    return failureOf(error as SmtpError, password)
  } finally {
    timer.cancel()
    connection.destroy()
  }
}

type SmtpError = NodeJS.ErrnoException & { readonly responseCode?: number }

/** Only the rejection of the message itself is permanent: a login or a relay rule can be repaired. */
function failureOf(error: SmtpError, password: string | undefined): PostFailure {
  const { message, code = 'connection failed', responseCode = 0 } = error
  // The text quotes the server, which may quote the login.
  const text = password === undefined ? message : message.replaceAll(password, MASK)
  return {
    reason: printable(text.trim() || code).slice(0, REASON_LENGTH_MAX),
    permanent: code === 'EMESSAGE' && responseCode >= 500,
  }
}
