/** Sends one message over SMTP (RFC 5321). The server's certificate is always verified. */

import { once } from 'node:events'
import { connect, isIP, type Socket } from 'node:net'
import { hostname } from 'node:os'
import type { Readable } from 'node:stream'
import { promisify } from 'node:util'
import { type MailSecurity, type MailSettings, printable } from '@ashlar/contract'
import type { Clock, Timer } from '@ashlar/core'
import type SMTPConnection from 'nodemailer/lib/smtp-connection'
import type { PostFailure } from '../events/webhooks/post.ts'
import { trusting } from '../events/webhooks/trust.ts'
import { MASK } from '../shared/secrets.ts'
import type { Message } from './message.ts'

/** Until the message is sent. Some servers delay their greeting on purpose. */
const SETUP_MS_MAX = 30_000
/** From then on. The server may deliver the message already, so a retry would duplicate it (4.5.3.2.6). */
const CONFIRM_MS_MAX = 600_000
const TEST_CONFIRM_MS_MAX = 60_000
const QUIT_MS_MAX = 2_000
export const TEST_MS_MAX = SETUP_MS_MAX + TEST_CONFIRM_MS_MAX + QUIT_MS_MAX
const REASON_LENGTH_MAX = 300
/** The replies of Microsoft 365 to a tenant or a mailbox without password logins. */
const PASSWORDS_DISABLED = /^535[ -]5\.7\.139\b.*\bdisabled\b|^550[ -]5\.7\.30\b/s
const PORTS: Readonly<Record<MailSecurity, number>> = { starttls: 587, tls: 465, none: 25 }

export interface Attempt {
  readonly signal?: AbortSignal
  /** This server's name in the pool. */
  readonly serverName?: string
  /** Default: all of the destination. */
  readonly recipients?: readonly string[]
  /** A command waits for the result. */
  readonly isTest?: boolean
  /** The number of failed attempts since the last delivery. */
  readonly failures?: number
}

export interface SendFailure extends PostFailure {
  /** If set, only these recipients need a retry. */
  readonly deferred?: readonly string[]
}

type SmtpError = SMTPConnection.SMTPError

export function portOf({ port, security }: MailSettings): number {
  return port ?? PORTS[security]
}

/** Resolves with undefined when the server has accepted the message for every recipient. Never rejects. */
export async function sendMail(
  clock: Clock,
  settings: MailSettings,
  message: Message,
  { signal, serverName = '', recipients = settings.to, isTest = false }: Attempt,
): Promise<SendFailure | undefined> {
  const { host, user, password, to, from = to[0] as string } = settings
  const content = await compose(from, to, message)
  // With a socket of our own, names resolve as everywhere else, and the session can be aborted.
  const socket = connect({ host, port: portOf(settings) })
  const { promise: failed, reject: fail } = Promise.withResolvers<never>()
  const step = <T>(work: Promise<T>): Promise<T> => Promise.race([work, failed])
  const abort = (): void => fail(new Error('aborted'))
  let timer: Timer | undefined
  const expectWithin = (ms: number, what: string): void => {
    timer?.cancel()
    timer = clock.after(ms, () => fail(new Error(`no ${what} within ${ms / 1000} s`)))
  }
  socket.on('error', fail)
  signal?.addEventListener('abort', abort)
  if (signal?.aborted === true) abort()
  expectWithin(SETUP_MS_MAX, 'reply')
  let session: SMTPConnection | undefined
  try {
    await step(once(socket, 'connect'))
    session = (await sessionOn(socket, settings, serverName)).on('error', fail)
    await step(promisify(session.connect.bind(session))())
    if (user !== undefined)
      await step(promisify(session.login.bind(session))({ user, pass: password }))
    content.once('end', () =>
      expectWithin(isTest ? TEST_CONFIRM_MS_MAX : CONFIRM_MS_MAX, 'confirmation of the message'),
    )
    const sent = promisify(session.send.bind(session))({ from, to: [...recipients] }, content)
    return refusalOf((await step(sent)).rejectedErrors ?? [], password)
  } catch (error) {
    return failureOf(error as SmtpError, settings)
  } finally {
    content.removeAllListeners('end')
    if (session?.destroyed === false && session.lastServerResponse !== false) {
      expectWithin(QUIT_MS_MAX, 'reply')
      // The result stands, whatever the reply.
      const ended = Promise.allSettled([step(once(session, 'end'))])
      session.quit()
      await ended
    }
    session?.close()
    timer?.cancel()
    signal?.removeEventListener('abort', abort)
    socket.destroy()
  }
}

async function compose(from: string, to: string[], message: Message): Promise<Readable> {
  // Most glusterds never send a mail, and need not load the library.
  const { default: MailComposer } = await import('nodemailer/lib/mail-composer')
  const messageId = (id: string): string => `<${id}@${from.split('@')[1]}>`
  const composer = new MailComposer({
    from: { name: 'Ashlar', address: from },
    to,
    subject: message.subject,
    text: `${message.lines.join('\n')}\n`,
    messageId: messageId(message.id),
    ...(message.follows !== undefined && { inReplyTo: messageId(message.follows) }),
    // RFC 3834: no out-of-office replies.
    headers: { 'Auto-Submitted': 'auto-generated' },
  })
  return composer.compile().createReadStream()
}

async function sessionOn(
  connection: Socket,
  settings: MailSettings,
  serverName: string,
): Promise<SMTPConnection> {
  const { default: Connection } = await import('nodemailer/lib/smtp-connection')
  const { host, security, authority, helo } = settings
  const name = helo ?? greetingName(hostname(), serverName, connection.localAddress ?? '')
  return new Connection({
    connection,
    host,
    port: portOf(settings),
    name: isIP(name) === 0 ? name : `[${isIP(name) === 6 ? 'IPv6:' : ''}${name}]`,
    secure: security === 'tls',
    requireTLS: security === 'starttls',
    ignoreTLS: security === 'none',
    ...(security !== 'none' && { tls: trusting(authority) }),
  })
}

/** A full name, or else the connection's address (4.1.4). Relays refuse a greeting that names loopback. */
export function greetingName(host: string, serverName: string, address: string): string {
  const full = [host, serverName].find(name =>
    /^(?!localhost\.)([\w-]+\.)+[a-z][\w-]*$/i.test(name),
  )
  return full ?? (/^(127\.|::1$|$)/.test(address) ? host : address)
}

/** The other recipients have the message. A reply of 4xx asks for a retry, as in greylisting (4.2.1). */
function refusalOf(
  errors: readonly SmtpError[],
  password: string | undefined,
): SendFailure | undefined {
  if (errors.length === 0) return undefined
  const isDeferred = ({ responseCode = 0 }: SmtpError): boolean => responseCode < 500
  const replies = errors.map(
    each => `${isDeferred(each) ? 'deferred' : 'rejected'} ${each.recipient}: ${each.response}`,
  )
  const reason = reasonOf(`the server has ${replies.join('; ')}`, password)
  const deferred = errors.filter(isDeferred).flatMap(({ recipient }) => recipient ?? [])
  return deferred.length === 0
    ? { reason, permanent: true }
    : { reason, permanent: false, deferred }
}

/** Only the rejection of the message itself is permanent: a login or a relay rule can be repaired. */
function failureOf(error: SmtpError, settings: MailSettings): SendFailure {
  const { message, code = 'connection failed', responseCode = 0 } = error
  const isPlain =
    settings.security === 'tls' && /wrong version number|packet length too long/.test(message)
  const advice = PASSWORDS_DISABLED.test(error.response ?? '')
    ? 'the server accepts no password. Have its administrator allow SMTP AUTH, or use a relay. '
    : ''
  const text = isPlain
    ? `port ${portOf(settings)} does not begin with TLS. Choose the security starttls, or port 465`
    : advice + (message.trim() || code)
  return {
    reason: reasonOf(text, settings.password),
    permanent: code === 'EMESSAGE' && responseCode >= 500,
  }
}

/** The text quotes the server, which may quote the login. */
function reasonOf(text: string, password: string | undefined): string {
  const masked = password === undefined ? text : text.replaceAll(password, MASK)
  return printable(masked).slice(0, REASON_LENGTH_MAX)
}
