/**
 * features/changelog: serves the brick's journal to consumers on other servers. It writes none of
 * GlusterFS's changelog files, whatever its options say.
 */

import {
  defineXlator,
  Dict,
  Errno,
  failure,
  type FopArgs,
  type Reply,
  type Xlator,
} from '@ashlar/core'
import {
  encodeRecord,
  JOURNAL_RECORDS,
  journalCall,
  type JournalCursor,
  type JournalRequest,
  type JournalResult,
} from '@ashlar/formats'
import { BrickServices } from '../../services.ts'
import { attempt } from '../posix/custody.ts'
import { readPlace } from '../posix/place.ts'
import type { Journal } from './journal.ts'

export interface ChangelogControl {
  /** Unsubscribes the consumers `KIND:ID` whose id is not listed. With `subscribe`, the listed ones get a cursor. */
  'retain-consumers'(request: {
    readonly consumers: string
    readonly ids: readonly string[]
    readonly subscribe?: boolean
  }): true
}

export const changelog = defineXlator({
  type: 'features/changelog',
  options: {},
  services: BrickServices,
  create(self, { storage }): Xlator {
    if (storage === undefined) return {}
    const { journal, brick } = storage
    const place = attempt(() => readPlace(brick.root))
    const incarnation = typeof place === 'object' ? place.incarnation : ''
    const control: ChangelogControl = {
      'retain-consumers'({ consumers, ids, subscribe }) {
        for (const name of journal.consumers) {
          const id = name.startsWith(`${consumers}:`) ? name.slice(consumers.length + 1) : undefined
          if (id !== undefined && !ids.includes(id)) journal.unsubscribe(name)
        }
        for (const name of subscribe === true ? ids.map(id => `${consumers}:${id}`) : [])
          if (journal.cursor(name) === undefined) journal.subscribe(name)
        return true
      },
    }
    return {
      control,
      ipc: async (ctx, args) =>
        args.op === journalCall.op
          ? serveJournal(journal, args, incarnation)
          : self.child.ipc(ctx, args),
    }
  },
})

export function serveJournal(
  journal: Journal,
  { xdata }: FopArgs['ipc'],
  incarnation = '',
): Reply<'ipc'> {
  const request = journalCall.requestIn(xdata)
  if (request === undefined) return failure(Errno.EINVAL)
  const reply = new Dict()
  const result = request.name === 'incarnation' ? incarnation : execute(journal, request, reply)
  return result === undefined ? failure(Errno.EOPNOTSUPP) : journalCall.reply(result, reply)
}

function execute(
  journal: Journal,
  request: JournalRequest,
  reply: Dict,
): JournalResult | undefined {
  const { consumer, position = 0, limit = 0, note = '' } = request
  const cursor = journal.cursor(consumer) ?? Number.POSITIVE_INFINITY
  const valid = request.journal === journal.id && cursor <= position && position <= journal.end
  switch (request.name) {
    case 'subscribe':
      journal.subscribe(consumer)
      return cursorOf(journal, consumer)
    case 'cursor':
      return cursorOf(journal, consumer)
    case 'unsubscribe':
      journal.unsubscribe(consumer)
      return true
    case 'advance':
      if (valid) journal.advance(consumer, position, note)
      return valid ? true : null
    case 'read': {
      const page = valid
        ? journal.read(consumer, position, Math.min(limit, journal.end))
        : undefined
      if (page === undefined) return null
      const encoded = page.records.map(record => encodeRecord(record, record.origin, record.time))
      reply.setBytes(JOURNAL_RECORDS, Buffer.concat(encoded))
      return { next: page.next }
    }
    default:
      return undefined
  }
}

function cursorOf(journal: Journal, consumer: string): JournalCursor | null {
  const position = journal.cursor(consumer)
  if (position === undefined) return null
  return {
    journal: journal.id,
    position,
    limit: journal.closed(),
    note: journal.note(consumer) ?? null,
    oldest: journal.timeAt(position) ?? null,
  }
}
