/** The sessions of `glusterfind`: named positions in a volume's history, for incremental backups. */

import * as z from 'zod'
import { tagged } from './operation.ts'

export const FIND_SESSIONS_MAX = 32

export const findPending = z.object({
  /** Seconds since 1970. */
  time: z.number().int(),
  /** By brick id. */
  positions: z.record(z.string(), z.object({ journal: z.string().max(64), position: z.number() })),
})

export const findSessionView = z.object({
  id: z.string(),
  name: z.string(),
  volume: z.string(),
  /** The next list has the changes since this time, in seconds since 1970. */
  time: z.number().int(),
  /** The number of completed backups, and the ids of the volume's bricks at the last. */
  serial: z.number().int(),
  bricks: z.array(z.string()),
  /** Where the list of a backup ends that is not completed yet. */
  pending: findPending.nullable(),
})
export type FindSessionView = z.infer<typeof findSessionView>

export const findSessionChange = z.object({
  /** The session's `serial` as the caller has read it. */
  serial: z.number().int(),
  pending: findPending,
  /** The backup is complete, and the bricks' cursors have moved. */
  commit: z.boolean().default(false),
})
export type FindSessionChange = z.output<typeof findSessionChange>

export const findSessionRequest = z.object({
  name: z
    .string()
    .max(255)
    .regex(/^\w[\w.-]*$/, "must have only letters, digits, '_', '.' and '-'"),
})

export const FIND_OPERATIONS = tagged('glusterfind', {
  listFindSessions: {
    method: 'GET',
    path: '/v1/find-sessions',
    summary: 'The sessions of `glusterfind`.',
    access: 'read-only',
    reply: z.array(findSessionView),
  },
  createFindSession: {
    method: 'POST',
    path: '/v1/volumes/:name/find-sessions',
    summary: 'Adds a session. `glusterfind create` then sets its cursors.',
    body: findSessionRequest,
    status: 201,
    reply: findSessionView,
  },
  updateFindSession: {
    method: 'PATCH',
    path: '/v1/volumes/:name/find-sessions/:session',
    summary: 'Records a `glusterfind pre` or `post`.',
    body: findSessionChange,
    reply: findSessionView,
  },
  deleteFindSession: {
    method: 'DELETE',
    path: '/v1/volumes/:name/find-sessions/:session',
    summary: 'Deletes a session, so that the bricks stop recording for it.',
    reply: findSessionView,
  },
})
