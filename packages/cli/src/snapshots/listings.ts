/** `snapshot list`, `info` and `status`, in GlusterFS's layout. */

import {
  ManagementError,
  type SnapshotAllowance,
  type SnapshotBrickStatus,
  type SnapshotList,
  type SnapshotStatus,
  type SnapshotView,
} from '@ashlar/contract'
import { RefusedError } from '../api-client.ts'
import { type Command, type CommandInput, UsageError } from '../command.ts'
import { sizeText } from '../sizes.ts'
import { element, type XmlElement } from '../xml.ts'
import { NO_SNAPSHOTS, parseSelection, reportSnapshot } from './output.ts'
import { spaceElement, spaceLines } from './space.ts'

type Row = readonly [label: string, value: string | number]

const METHODS = { btrfs: 'btrfs snapshot', reflink: 'reflinks', copy: 'full copy' } as const
const STATES = {
  creating: 'Being created',
  foreign: 'Foreign: an LVM snapshot of GlusterFS, which Ashlar leaves untouched',
} as const

export const listSnapshots: Command = async input => {
  const [volume] = input.words
  if (input.words.length > 1) throw new UsageError('')
  return reportSnapshot(input, 'Snapshot list ', async () => {
    const { snapshots } = await input.api.call('listSnapshots', { query: { volume } })
    const names = snapshots.map(({ name }) => name)
    const foreign = snapshots.filter(({ state }) => state === 'foreign').map(({ name }) => name)
    if (foreign.length > 0)
      input.terminal.err(`Warning: foreign LVM snapshots: ${foreign.join(', ')}`)
    return {
      json: { snapshots },
      xml: element('snapList', [
        element('count', names.length),
        ...names.map(name => element('snapshot', name)),
      ]),
      text: names.length === 0 ? [NO_SNAPSHOTS] : names,
    }
  })
}

export const snapshotInfo: Command = async input => {
  const selection = parseSelection(input.words)
  return reportSnapshot(input, 'Snapshot info ', async () => {
    const list = await select(input, selection)
    const { snapshots, volumes } = list
    const [ofVolume] = selection.volume === undefined ? [] : volumes
    const originOf = ({ volume }: SnapshotView): SnapshotAllowance | undefined =>
      ofVolume === undefined ? volumes.find(each => each.volume === volume) : undefined
    const head: Row[] =
      ofVolume === undefined
        ? []
        : [
            ['Volume Name', ofVolume.volume],
            ['Snaps Taken', ofVolume.count],
            ['Snaps Available', remaining(ofVolume)],
          ]
    const text = [
      ...head.map(infoLine),
      ...snapshots.flatMap(snapshot =>
        infoLines(snapshot, originOf(snapshot), ofVolume !== undefined),
      ),
    ]
    return {
      json: list,
      xml: element('snapInfo', [
        ofVolume && originElement(ofVolume),
        element('count', snapshots.length),
        element(
          'snapshots',
          snapshots.map(snapshot => infoElement(snapshot, originOf(snapshot))),
        ),
      ]),
      text: text.length === 0 ? [NO_SNAPSHOTS] : text,
    }
  })
}

export const snapshotStatus: Command = async input => {
  const selection = parseSelection(input.words)
  return reportSnapshot(input, 'Snapshot Status ', async () => {
    const snapshots: SnapshotStatus[] = []
    for (const { name } of (await select(input, selection)).snapshots)
      snapshots.push(await input.api.call('getSnapshotStatus', { snapshot: name }))
    const { volume: name } = selection
    const measures = name !== undefined && snapshots.some(({ state }) => state === 'ready')
    const space = measures ? await input.api.call('getSnapshotSpace', { name }) : undefined
    const lines = [...snapshots.flatMap(statusLines), ...(space ? spaceLines(space) : [])]
    return {
      json: { snapshots, space },
      xml: element('snapStatus', [
        element('snapshots', snapshots.map(statusElement)),
        space && spaceElement(space),
      ]),
      text: snapshots.length === 0 ? [NO_SNAPSHOTS] : lines,
    }
  })
}

async function select(
  { api }: CommandInput,
  { snapshot, volume }: ReturnType<typeof parseSelection>,
): Promise<SnapshotList> {
  const list = await api.call('listSnapshots', { query: { volume } })
  if (snapshot === undefined) return list
  const snapshots = list.snapshots.filter(({ name }) => name === snapshot)
  if (snapshots.length > 0) return { ...list, snapshots }
  const missing = new ManagementError('SNAPSHOT_NOT_FOUND', `Snapshot (${snapshot}) does not exist`)
  throw new RefusedError(missing.body)
}

function infoLines(
  snapshot: SnapshotView,
  origin: SnapshotAllowance | undefined,
  nested: boolean,
): string[] {
  const remark = remarkOf(snapshot)
  const own: Row[] = [
    ['Snapshot', snapshot.name],
    ['Snap UUID', snapshot.id],
    ...(snapshot.description === '' ? [] : [['Description', snapshot.description] as const]),
    ['Created', createTime(snapshot)],
    ...(remark === undefined ? [] : [['State', remark] as const]),
  ]
  const status: Row = ['Status', statusWord(snapshot)]
  const indented = (row: Row): string => `\t${infoLine(row)}`
  if (nested) return [...[...own, status].map(indented), '']
  const ofOrigin: Row[] =
    origin === undefined
      ? []
      : [
          [`Snaps taken for ${origin.volume}`, origin.count],
          [`Snaps available for ${origin.volume}`, remaining(origin)],
        ]
  const ofVolume: Row[] = [
    ['Snap Volume Name', volumeName(snapshot)],
    ['Origin Volume name', snapshot.volume],
    ...ofOrigin,
    status,
  ]
  return [...own.map(infoLine), 'Snap Volumes:', '', ...ofVolume.map(indented), '']
}

function infoLine([label, value]: Row): string {
  return `${label.padEnd(25)} : ${value}`
}

function infoElement(snapshot: SnapshotView, origin: SnapshotAllowance | undefined): XmlElement {
  return element('snapshot', [
    element('name', snapshot.name),
    element('uuid', snapshot.id),
    element('description', snapshot.description),
    element('createTime', createTime(snapshot)),
    element('volCount', 1),
    element('snapVolume', [
      element('name', volumeName(snapshot)),
      element('status', statusWord(snapshot)),
      origin && originElement(origin),
    ]),
    element('state', snapshot.state),
  ])
}

function originElement(origin: SnapshotAllowance): XmlElement {
  return element('originVolume', [
    element('name', origin.volume),
    element('snapCount', origin.count),
    element('snapRemaining', remaining(origin)),
  ])
}

/** GlusterFS's rows about LVM stay, for the scripts that read them. */
function statusLines(snapshot: SnapshotStatus): string[] {
  const remark = remarkOf(snapshot)
  const bricks = snapshot.bricks.flatMap(brick => {
    const rows: Row[] = [
      ['Brick Path', brick.brick],
      ['Volume Group', 'N/A'],
      ['Brick Running', brick.running ? 'Yes' : 'No'],
      ['Brick PID', brick.pid ?? 'N/A'],
      ['Data Percentage', 'N/A'],
      ['LV Size', 'N/A'],
      ['Method', methodText(brick)],
      [
        'Space Held',
        brick.heldBytes === null
          ? 'N/A'
          : `${brick.estimated ? 'about ' : ''}${sizeText(brick.heldBytes)}`,
      ],
    ]
    if (brick.spareBytes !== undefined) rows.push(['Spare Tree', sizeText(brick.spareBytes)])
    return ['', ...rows.map(([label, value]) => `\t${label.padEnd(17)} :   ${value}`)]
  })
  const head = [`Snap Name : ${snapshot.name}`, `Snap UUID : ${snapshot.id}`]
  const omitted =
    snapshot.omitted?.files.map(({ path, reason }) => `Omitted : ${path}: ${reason}`) ?? []
  const jobs = (snapshot.jobs ?? []).map(({ kind, files, bytes, bytesLeft, reason }) =>
    [
      `Job : ${kind}`,
      `${files} files and ${sizeText(bytes)} done`,
      bytesLeft && `${sizeText(bytesLeft)} left`,
      reason,
    ]
      .filter(Boolean)
      .join(', '),
  )
  return [
    '',
    ...head,
    ...(remark === undefined ? [] : [`State : ${remark}`]),
    ...omitted,
    ...jobs,
    ...bricks,
    '',
  ]
}

function statusElement({
  name,
  id,
  bricks,
  complete,
  degraded,
  omitted,
  jobs = [],
}: SnapshotStatus): XmlElement {
  const elements = bricks.map(brick =>
    element('brick', [
      element('path', brick.brick),
      element('volumeGroup', 'N/A'),
      element('brick_running', brick.running ? 'Yes' : 'No'),
      element('pid', brick.pid ?? 'N/A'),
      element('data_percentage', 'N/A'),
      element('lvSize', 'N/A'),
      element('state', brick.state),
      brick.stale === true ? element('stale', 1) : undefined,
      element('method', brick.method ?? 'N/A'),
      element('heldBytes', brick.heldBytes ?? 'N/A'),
      brick.spareBytes === undefined ? undefined : element('spareBytes', brick.spareBytes),
    ]),
  )
  return element('snapshot', [
    element('name', name),
    element('uuid', id),
    element('volCount', 1),
    element('volume', [element('brickCount', bricks.length), ...elements]),
    element('complete', Number(complete)),
    element('degraded', Number(degraded === true)),
    ...(omitted?.files ?? []).map(({ path, reason }) =>
      element('omitted', [element('path', path), element('reason', reason)]),
    ),
    ...jobs.map(job =>
      element(
        'job',
        (['id', 'kind', 'files', 'bytes', 'bytesLeft'] as const).map(key =>
          element(key, job[key] ?? 'N/A'),
        ),
      ),
    ),
  ])
}

function methodText({ state, stale, method }: SnapshotBrickStatus): string {
  if (state === 'missing') return 'none: the brick does not have the snapshot'
  const text = method === null ? 'N/A' : METHODS[method]
  if (state === 'unknown') return `${text} (its server or disk does not reply)`
  return stale === true ? `${text} (some files are stale until it is rebuilt)` : text
}

function remarkOf({ state, complete, degraded, omitted }: SnapshotView): string | undefined {
  if (state !== 'ready') return STATES[state]
  if (omitted !== undefined) return `Incomplete: ${omitted.count} files are not included in full`
  if (!complete) return 'Incomplete: bricks that had some of its files are gone'
  return degraded === true
    ? 'Degraded: a brick lacks it or some of its files until it is rebuilt'
    : undefined
}

function remaining({ count, effectiveHardLimit }: SnapshotAllowance): number {
  return Math.max(0, effectiveHardLimit - count)
}

function statusWord({ active }: SnapshotView): string {
  return active ? 'Started' : 'Stopped'
}

/** GlusterFS names a snapshot's volume after its id. */
function volumeName({ id }: SnapshotView): string {
  return id.replaceAll('-', '')
}

function createTime({ created }: SnapshotView): string {
  return `${created.slice(0, 19).replace('T', ' ')} +0000`
}
