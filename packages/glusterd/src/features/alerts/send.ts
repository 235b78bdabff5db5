/** One attempt to send a message to a destination of any kind. */

import type { AlertSettings } from '@ashlar/contract'
import type { Clock } from '@ashlar/core'
import { type PostFailure, postJson } from '../events/webhooks/post.ts'
import { sendMail } from './mail.ts'
import type { Message } from './message.ts'

/** They reject the message. Any other status concerns the URL or a proxy, which can be repaired. */
const REJECTING_STATUSES = [400, 413, 422]

/** Resolves with undefined after a delivery. Never rejects. */
export function send(
  clock: Clock,
  settings: AlertSettings,
  message: Message,
  signal?: AbortSignal,
): Promise<PostFailure | undefined> {
  if (settings.kind === 'mail') return sendMail(clock, settings, message, signal)
  const isPermanent = (status: number): boolean => REJECTING_STATUSES.includes(status)
  const body = JSON.stringify({ text: slackText(message) })
  return postJson(clock, { url: settings.url, body, isPermanent }, signal)
}

/**
 * A code block keeps a name from becoming markup or a mention, so no name may close it. Slack reads
 * `<!channel>` and links even there, unless the three characters are escaped.
 */
function slackText({ lines }: Message): string {
  const text = lines
    .join('\n')
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll('`', '\\x60')
  return `\`\`\`\n${text}\n\`\`\``
}
