/** One attempt to send a message to a destination of any kind. */

import type { AlertSettings, ChatSettings } from '@ashlar/contract'
import type { Clock } from '@ashlar/core'
import { postOnce } from '../events/webhooks/post.ts'
import { chatPost } from './chats.ts'
import { type Attempt, type SendFailure, sendMail } from './mail.ts'
import { type Message, standInFor } from './message.ts'

/** With the pauses between retries, this takes about a minute. */
const FAILURES_BEFORE_STAND_IN = 5

/** Resolves with undefined after a delivery. Never rejects. */
export function send(
  clock: Clock,
  settings: AlertSettings,
  message: Message,
  attempt: Attempt = {},
): Promise<SendFailure | undefined> {
  if (settings.kind === 'mail') return sendMail(clock, settings, message, attempt)
  return sendToChat(clock, settings, message, attempt)
}

/**
 * A status does not show that a chat rejects the message itself: Mattermost replies 400 while its
 * database is down. A failure is permanent only if the chat has just accepted a stand-in. Without
 * that check, one rejected message would block all later alerts.
 */
async function sendToChat(
  clock: Clock,
  settings: ChatSettings,
  message: Message,
  { signal, failures = 0 }: Attempt,
): Promise<SendFailure | undefined> {
  const post = (each: Message): Promise<SendFailure | undefined> =>
    postOnce(clock, chatPost(settings, each), signal)
  const failure = await post(message)
  if (failure?.permanent !== true) return failure
  const chatWorks =
    failures >= FAILURES_BEFORE_STAND_IN && (await post(standInFor(message))) === undefined
  return chatWorks ? post(message) : { ...failure, permanent: false }
}
