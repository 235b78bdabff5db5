/** The records of `glusterfind`'s sessions. The program itself reads the journals and moves the cursors. */

import {
  FIND_SESSIONS_MAX,
  type FindSessionChange,
  type FindSessionView,
  ManagementError,
} from '@ashlar/contract'
import { gfidText } from '@ashlar/core'
import { FIND_CONSUMER } from '@ashlar/services'
import { type Definition, volumesOf } from '../../model/definition/definition.ts'
import { FIND_SESSIONS, type FindRecord } from '../../model/definition/find.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { Periodic } from '../../system/periodic.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { JournalConsumers } from '../shared/journal-consumers.ts'

/** Reaches a brick that was down when a session was deleted. */
const RELEASE_MS = 10_000

export function findFeature(context: CommandContext): Feature {
  const { env, state, store } = context.pool
  const consumers = new JournalConsumers(context, FIND_CONSUMER)
  const followed = (): [Volume, string[]][] =>
    state.volumes().flatMap(volume => {
      const ids = FIND_SESSIONS.read(state.definition)[volume.id]?.map(({ id }) => id)
      return ids === undefined ? [] : [[volume, ids]]
    })
  const release = new Periodic(
    env,
    'releasing the cursors of glusterfind',
    RELEASE_MS,
    async () => {
      // An outdated definition lacks the newest sessions.
      await context.pool.links.settled()
      for (const [volume, ids] of followed()) await consumers.retain(volume, ids)
    },
  )
  /** `plan` returns the volume's next sessions, and the one for the reply. */
  const change = (
    name: string,
    plan: (sessions: FindRecord[], volume: Volume) => [FindRecord[], FindRecord],
  ) =>
    context.change(async (): Promise<FindSessionView> => {
      let result!: FindRecord
      await store.update(definition => {
        const volume = context.find(name)
        const [sessions, session] = plan(sessionsOf(definition, volume), volume)
        result = session
        const ids = volumesOf(definition).map(({ id }) => id)
        const kept = Object.entries(FIND_SESSIONS.read(definition)).filter(([id]) =>
          ids.includes(id),
        )
        return FIND_SESSIONS.write(definition, {
          ...Object.fromEntries(kept),
          [volume.id]: sessions,
        })
      })
      await context.apply()
      return viewOf(result, name)
    })
  return {
    routes: {
      listFindSessions: () =>
        state
          .volumes()
          .flatMap(volume =>
            sessionsOf(state.definition, volume).map(session => viewOf(session, volume.name)),
          ),
      createFindSession: ({ name, body }) =>
        change(name, (sessions, volume) => {
          if (sessions.some(each => each.name === body.name))
            throw new ManagementError('FIND_SESSION_EXISTS', `Session ${body.name} already created`)
          if (sessions.length >= FIND_SESSIONS_MAX)
            throw new ManagementError(
              'LIMIT_EXCEEDED',
              `A volume can have ${FIND_SESSIONS_MAX} sessions`,
            )
          const session = {
            id: gfidText(env.random.uuid()),
            name: body.name,
            time: env.clock.wall().sec,
            serial: 0,
            bricks: volume.bricks.map(({ id }) => id),
            pending: null,
          }
          return [[...sessions, session], session]
        }),
      updateFindSession: ({ name, session, body }) =>
        change(name, (sessions, volume) => {
          const old = named(sessions, session)
          const next = updated(old, volume, body)
          return [sessions.map(each => (each === old ? next : each)), next]
        }),
      deleteFindSession: ({ name, session }) =>
        change(name, sessions => {
          const old = named(sessions, session)
          return [sessions.filter(each => each !== old), old]
        }),
    },
    async follow() {
      for (const [volume, ids] of followed()) await consumers.subscribeIncoming(volume, ids)
      release.wake()
    },
    stop: () => release.stop(),
  }
}

function viewOf(record: FindRecord, volume: string): FindSessionView {
  const { removed: _removed, ...session } = record
  return { ...session, volume }
}

function sessionsOf(definition: Definition, volume: Volume): FindRecord[] {
  return FIND_SESSIONS.read(definition)[volume.id] ?? []
}

function named(sessions: readonly FindRecord[], name: string): FindRecord {
  const session = sessions.find(each => each.name === name)
  if (session !== undefined) return session
  throw new ManagementError('FIND_SESSION_NOT_FOUND', `Invalid session ${name}`)
}

function updated(
  session: FindRecord,
  volume: Volume,
  { serial, pending, commit }: FindSessionChange,
): FindRecord {
  if (serial !== session.serial)
    throw new ManagementError(
      'BUSY',
      `Another glusterfind has used session ${session.name} meanwhile`,
    )
  if (!commit) return { ...session, pending, removed: undefined }
  // A brick that was removed after the `pre` may have had later records, which the next list must report.
  const bricks = [
    ...new Set([
      ...volume.bricks.map(({ id }) => id),
      ...Object.keys(pending.positions),
      ...(session.pending === null ? [] : (session.removed ?? [])),
    ]),
  ]
  return {
    ...session,
    time: pending.time,
    serial: serial + 1,
    bricks,
    pending: null,
    removed: undefined,
  }
}
