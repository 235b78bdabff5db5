/** One attempt to send a message to a destination of any kind. */

import type { AlertSettings } from '@ashlar/contract'
import type { Clock } from '@ashlar/core'
import { postOnce } from '../events/webhooks/post.ts'
import { chatPost } from './chats.ts'
import { type Attempt, type SendFailure, sendMail } from './mail.ts'
import type { Message } from './message.ts'

/** Resolves with undefined after a delivery. Never rejects. */
export function send(
  clock: Clock,
  settings: AlertSettings,
  message: Message,
  attempt: Attempt = {},
): Promise<SendFailure | undefined> {
  if (settings.kind === 'mail') return sendMail(clock, settings, message, attempt)
  return postOnce(clock, chatPost(settings, message), attempt.signal)
}
