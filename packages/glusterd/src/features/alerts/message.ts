/** The text of an alert, for mail and chat. */

import { type PoolEvent, printable } from '@ashlar/contract'
import { closedBy, severityOf } from './alert.ts'

const SUBJECT_LENGTH_MAX = 160

export interface Message {
  /** The same for every delivery of this message. */
  readonly id: string
  /** The id of the message that this one ends. */
  readonly follows?: string | undefined
  /** True for the beginning of a critical problem. */
  readonly isUrgent?: boolean
  /** One line. */
  readonly subject: string
  /** The first line is the subject at full length. */
  readonly lines: readonly string[]
}

export function messageOf(event: PoolEvent): Message {
  const { id, time, server = event.nodeid, message } = event
  const { reason = '', details = '', since } = message
  const seen = `Seen by ${printable(server)} at ${timeText(time)}.`
  if (since === undefined) {
    const isUrgent = severityOf(event) === 'critical'
    const composed = compose(id, `${isUrgent ? 'Critical' : 'Warning'}: ${reason}`, [
      ...details.split('\n'),
      '',
      `${seen} 'gluster pool health' shows the present state.`,
    ])
    return { ...composed, isUrgent }
  }
  const lines = [`This problem has ended. It was reported at ${timeText(since)}.`, '', seen]
  return { ...compose(id, `Resolved: ${reason}`, lines), follows: closedBy(event).at(-1) }
}

export function testMessage(id: string, server: string): Message {
  return compose(id, `Test: Server ${server} can send alerts to this destination.`, [
    'No action is needed.',
  ])
}

/** Takes the place of a message that a chat rejects, and has none of its text. */
export function standInFor({ id, isUrgent = false }: Message): Message {
  const heading = `${isUrgent ? 'Critical' : 'Notice'}: This chat has refused an alert.`
  return { ...compose(id, heading, ["'gluster pool health' shows the present state."]), isUrgent }
}

function compose(id: string, heading: string, body: readonly string[]): Message {
  const title = printable(heading)
  const cut = title.length > SUBJECT_LENGTH_MAX
  const subject = cut ? `${title.slice(0, SUBJECT_LENGTH_MAX - 1).toWellFormed()}…` : title
  return { id, subject: `[Ashlar] ${subject}`, lines: [title, '', ...body] }
}

function timeText(iso: string): string {
  return `${iso.slice(0, 10)} ${iso.slice(11, 19)} UTC`
}
