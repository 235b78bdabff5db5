/**
 * The request that each chat expects. In all of them names stay text, and a remedy can be pasted.
 * Facts: each chat's manual of incoming webhooks, the schema of Adaptive Cards, and ntfy's "Publishing".
 */

import { CHAT_TITLES, type ChatKind, type ChatSettings, printable } from '@ashlar/contract'
import type { Post } from '../events/webhooks/post.ts'
import { maskPartsOf } from '../shared/secrets.ts'
import type { Message } from './message.ts'

/** They may reject the message. Any other status concerns the URL or a proxy. */
const REJECTING_STATUSES = [400, 413, 422]
const EXPLANATION_LENGTH_MAX = 200
/** Slack and Mattermost may split a longer text, and so its code block. ntfy would attach it as a file. */
const TEXT_BYTES_MAX = 3900
/** Discord rejects more than 2,000 characters. */
const DISCORD_BYTES_MAX = 1900
const HOSTED: readonly (readonly [ChatKind, RegExp])[] = [
  ['slack', /^hooks\.slack\.com$/],
  ['discord', /(^|\.)discord(app)?\.com$/],
  ['teams', /\.(logic\.azure|powerplatform)\.com$/],
  ['ntfy', /^ntfy\.sh$/],
]

interface ChatRequest {
  /** A string is sent as plain text, an object as JSON. */
  readonly body: string | object
  /** Added to the URL, unless it has these parameters. */
  readonly query?: Readonly<Record<string, string>>
}

const REQUESTS: Readonly<Record<ChatKind, (text: string, message: Message) => ChatRequest>> = {
  // Slack reads `<!channel>` and links even in a code block.
  slack: text => ({
    body: {
      text: codeBlock(
        text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;'),
      ),
    },
  }),
  // Mattermost decodes no entities there, but rewrites Slack's `<!here>`, `<@user>` and `<url|text>`.
  mattermost: text => ({
    body: { text: codeBlock(text.replaceAll(/<(?=[!@]|[^<>\n]*\|)/g, '\\x3c')) },
  }),
  discord: text => ({
    body: { content: codeBlock(text, DISCORD_BYTES_MAX), allowed_mentions: { parse: [] } },
    // Otherwise Discord confirms a message that it then fails to save.
    query: { wait: 'true' },
  }),
  teams: text => ({
    body: {
      type: 'message',
      attachments: [
        {
          contentType: 'application/vnd.microsoft.card.adaptive',
          contentUrl: null,
          content: card(text),
        },
      ],
    },
  }),
  ntfy: (text, { subject, isUrgent }) => ({
    body: shortened(text),
    query: { title: subject, priority: isUrgent === true ? 'high' : 'default' },
  }),
}

export function chatPost({ kind, url, authority }: ChatSettings, message: Message): Post {
  const { body, query = {} } = REQUESTS[kind](message.lines.join('\n'), message)
  const target = new URL(url)
  for (const [name, value] of Object.entries(query))
    if (!target.searchParams.has(name)) target.searchParams.set(name, value)
  return {
    url: target.href,
    authority,
    ...(typeof body === 'string'
      ? { body, headers: { 'content-type': 'text/plain; charset=utf-8' } }
      : { body: JSON.stringify(body) }),
    isPermanent: status => REJECTING_STATUSES.includes(status),
    explain: reply => explanationOf(reply, url),
  }
}

/** Why a test that this chat has accepted may not appear in it. */
export function testNotice({ kind, url }: ChatSettings): string | undefined {
  const { hostname, pathname } = new URL(url)
  const [hosted = kind] = HOSTED.find(([, host]) => host.test(hostname)) ?? []
  if (hosted !== kind && !pathname.endsWith('/slack'))
    return `This URL belongs to ${CHAT_TITLES[hosted]}, which expects another format. Add it with 'gluster alert add ${hosted} URL'.`
  if (kind !== 'teams') return undefined
  return 'Teams confirms a message before its workflow runs. Check that the test appears in the channel.'
}

/** A code block keeps a name from becoming markup or a mention, so no name may close it. */
function codeBlock(text: string, bytesMax?: number): string {
  return `\`\`\`\n${shortened(text.replaceAll('`', '\\x60'), bytesMax)}\n\`\`\``
}

/** Unlike a TextBlock, a TextRun has no Markdown. Both evaluate `{{DATE()}}`. */
function card(text: string): object {
  const lines = shortened(text.replaceAll('{{', '{\\x7b'))
    .split('\n')
    .filter(line => line !== '')
  return {
    $schema: 'http://adaptivecards.io/schemas/adaptive-card.json',
    type: 'AdaptiveCard',
    version: '1.2',
    msteams: { width: 'Full' },
    body: lines.map((line, n) => ({
      type: 'RichTextBlock',
      inlines: [{ type: 'TextRun', text: line, ...(n === 0 && { weight: 'Bolder' }) }],
    })),
  }
}

/** Keeps whole lines after the first, because a part of a remedy is another command. */
function shortened(text: string, bytesMax = TEXT_BYTES_MAX): string {
  const bytes = Buffer.from(text)
  if (bytes.length <= bytesMax) return text
  const end = bytes.lastIndexOf('\n', bytesMax)
  return `${bytes.toString('utf8', 0, end < 0 ? bytesMax : end)}\n… 'gluster pool health' shows the rest.`
}

/** The reply may quote the URL. A page of HTML comes from a web server in front of the chat. */
function explanationOf(reply: string, url: string): string {
  const line = reply.trim().replaceAll(/\s+/g, ' ')
  if (line.startsWith('<')) return ''
  return printable(maskPartsOf(url, line)).slice(0, EXPLANATION_LENGTH_MAX).toWellFormed()
}
