/** The chats to which alerts can go. */

export const CHAT_KINDS = ['slack', 'mattermost', 'discord', 'teams', 'ntfy'] as const
export type ChatKind = (typeof CHAT_KINDS)[number]

export const CHAT_TITLES: Readonly<Record<ChatKind, string>> = {
  slack: 'Slack',
  mattermost: 'Mattermost',
  discord: 'Discord',
  teams: 'Teams',
  ntfy: 'ntfy',
}
