/** The status of geo-replication in GlusterFS's columns and XML, with the lag and the cause of a fault. */

import { type GeoOverview, type GeoSecondary, type GeoSession, printable } from '@ashlar/contract'
import { element, type XmlElement } from '../xml.ts'

const UNKNOWN = 'N/A'
const PADDING = 3

/** The elements of a pair, in the order of the columns. `primary_vol` is no element. */
const COLUMNS = {
  primary_node: 'PRIMARY NODE',
  primary_vol: 'PRIMARY VOL',
  primary_brick: 'PRIMARY BRICK',
  secondary_user: 'SECONDARY USER',
  secondary: 'SECONDARY',
  secondary_node: 'SECONDARY NODE',
  status: 'STATUS',
  crawl_status: 'CRAWL STATUS',
  last_synced: 'LAST_SYNCED',
}
const DETAIL_COLUMNS = {
  entry: 'ENTRY',
  data: 'DATA',
  meta: 'META',
  failures: 'FAILURES',
  checkpoint_time: 'CHECKPOINT TIME',
  checkpoint_completed: 'CHECKPOINT COMPLETED',
  checkpoint_completion_time: 'CHECKPOINT COMPLETION TIME',
}
type Pair = Record<keyof typeof COLUMNS | keyof typeof DETAIL_COLUMNS | 'primary_node_uuid', string>

const ELEMENTS =
  `primary_node primary_brick secondary_user secondary secondary_node status crawl_status
  entry data meta failures checkpoint_completed primary_node_uuid last_synced checkpoint_time
  checkpoint_completion_time`.split(/\s+/) as (keyof Pair)[]

/** Only an active row has figures. Those of the session are in its first, so that their sum is right. */
function pairsOf(session: GeoSession): Pair[] {
  const { pending, checkpoint } = session
  const first = session.bricks.find(({ status }) => status === 'Active')
  return session.bricks.map(brick => {
    const active = (text: string | null | undefined): string =>
      brick.status === 'Active' ? (text ?? UNKNOWN) : UNKNOWN
    const count = (value: number): string => active(String(brick === first ? value : 0))
    return {
      primary_node: brick.hostname,
      primary_node_uuid: brick.serverId,
      primary_vol: session.volume,
      primary_brick: brick.path,
      secondary_user: session.user,
      secondary:
        session.user === 'root' ? session.secondary : `${session.user}@${session.secondary}`,
      secondary_node: session.secondaryNode ?? UNKNOWN,
      status: brick.status,
      crawl_status: active(session.crawl),
      last_synced: active(localTime(session.lastSynced)),
      entry: count(pending.entries),
      data: count(pending.data),
      meta: count(pending.meta),
      failures: count(session.failureCount),
      checkpoint_time: active(localTime(checkpoint?.time)),
      checkpoint_completed: active(checkpoint && (checkpoint.completed === null ? 'No' : 'Yes')),
      checkpoint_completion_time: active(localTime(checkpoint?.completed)),
    }
  })
}

export function statusLines({ sessions, secondaries }: GeoOverview, detail: boolean): string[] {
  const columns = Object.entries({ ...COLUMNS, ...(detail && DETAIL_COLUMNS) }) as [
    keyof Pair,
    string,
  ][]
  const rows = [
    columns.map(([, title]) => title),
    ...sessions.flatMap(pairsOf).map(pair => columns.map(([key]) => pair[key])),
  ]
  const widths = columns.map(
    (_, at) => Math.max(...rows.map(row => row[at]?.length ?? 0)) + PADDING,
  )
  const [header = '', ...lines] = rows.map(row =>
    row.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join(' '),
  )
  const table = sessions.length === 0 ? [] : [' ', header, '-'.repeat(header.length), ...lines]
  const notes = sessions.flatMap(session => notesOf(session, sessions.length > 1, detail))
  return [...table, ...notes, ...secondaries.map(secondaryLine)]
}

function notesOf(session: GeoSession, named: boolean, detail: boolean): string[] {
  const { lagSeconds, fault, failures, failureCount } = session
  const listed = failures.map(({ path, reason }) => `  ${printable(path)}: ${printable(reason)}`)
  const notes = [
    ...(lagSeconds === null ? [] : [`Lag: ${lagSeconds} s`]),
    ...(fault === null ? [] : [`Cause: ${printable(fault.cause)}`, `Remedy: ${fault.remedy}`]),
    ...(failureCount === 0
      ? []
      : [`Failures: ${failureCount}, which are tried again`, ...(detail ? listed : [])]),
  ]
  return notes.length === 0
    ? []
    : ['', ...(named ? [`${session.volume} to ${session.secondary}`] : []), ...notes]
}

function secondaryLine({ volume, state, primary, unfinished }: GeoSecondary): string {
  if (unfinished === true)
    return `Volume ${volume} refuses ${printable(primary ?? '')}, and is read-only until 'promote' succeeds`
  if (state === 'invited') return `Volume ${volume} has invited a primary`
  const role =
    state === 'promoted' ? 'has been promoted, and refuses' : 'is the read-only secondary of'
  return `Volume ${volume} ${role} ${printable(primary ?? '')}`
}

export function statusXml(sessions: readonly GeoSession[]): XmlElement {
  const sessionXml = (session: GeoSession): XmlElement => {
    const { bricks, user, secondary, secondaryId, lagSeconds, fault } = session
    const url = `ssh://${user === 'root' ? '' : `${user}@`}${secondary}`
    return element('session', [
      element('session_secondary', `${bricks[0]?.serverId}:${url}:${secondaryId}`),
      ...pairsOf(session).map(pair =>
        element(
          'pair',
          ELEMENTS.map(key => element(key, pair[key])),
        ),
      ),
      lagSeconds === null ? undefined : element('lag', lagSeconds),
      ...(fault === null ? [] : [element('cause', fault.cause), element('remedy', fault.remedy)]),
    ])
  }
  const volumeXml = (name: string): XmlElement =>
    element('volume', [
      element('name', name),
      element('sessions', sessions.filter(({ volume }) => volume === name).map(sessionXml)),
    ])
  return element('geoRep', [...new Set(sessions.map(({ volume }) => volume))].map(volumeXml))
}

/** `Y-m-d H:M:S`. */
function localTime(iso: string | null | undefined): string | undefined {
  if (iso === null || iso === undefined) return undefined
  const time = new Date(iso)
  return new Date(time.getTime() - time.getTimezoneOffset() * 60_000)
    .toISOString()
    .slice(0, 19)
    .replace('T', ' ')
}
