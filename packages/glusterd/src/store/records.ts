/**
 * The serialized form of a Definition: JSON records by key. etcd, the local copy and calls between
 * servers all use it. A volume's record holds the lines of its GlusterFS files, so one parser
 * validates both forms.
 *
 *   format        absent in formats 1 and 2
 *   settings      op-version, pool options, keys of detached servers, lineage
 *   peers/UUID    a server
 *   vols/NAME     a volume
 *   ops/NAME      the operation that is running on a volume
 *   jobs/NAME     the latest job that moves a volume's data
 *   work/ID       a job of another kind
 *   sections/NAME the state of a management feature (section.ts)
 */

import { limitKind } from '@ashlar/contract'
import * as z from 'zod'
import {
  type Definition,
  emptyDefinition,
  type Operation,
  type Peer,
} from '../model/definition/definition.ts'
import { FORMAT_MAX } from '../model/definition/format.ts'
import type { Job } from '../model/definition/job.ts'
import type { Lineage } from '../model/definition/lineage.ts'
import type { Volume } from '../model/volume/volume.ts'
import { StoreError } from '../system/files.ts'
import { jobRecord, movementJob, movementRecord, serializeJob } from './job-records.ts'
import { brickFileName, brickLines, volumeFromLines, volumeLines } from './volume-file.ts'

export const serializedDefinition = z.object({
  generation: z.number().int().min(0),
  records: z.record(z.string(), z.string()),
})
export type SerializedDefinition = z.infer<typeof serializedDefinition>

/** The format of state without a `format` record. Format 1 is a subset of it. */
const UNRECORDED_FORMAT = 2

/** Volume names and UUIDs become file names. */
const SAFE_KEY = /^(peers|vols|ops|jobs|work|sections)\/(?!\.\.?$)([^/\0]+)$/

const lines = z.array(z.tuple([z.string(), z.string()]))
const settingsRecord = z.object({
  opVersion: z.number().int(),
  options: lines,
  optionsVersion: z.number().int(),
  detached: z.array(z.string()),
  lineage: z.object({ generation: z.number().int(), ids: z.string() }).optional(),
})
const peerRecord = z.object({
  hostnames: z.array(z.string()).min(1),
  state: z.number().int(),
  joined: z.number().int(),
  fingerprint: z.string().optional(),
})
export const limitRecord = z.object({
  gfid: z.guid(),
  kind: limitKind,
  serial: z.number().int(),
  limit: z.object({ hard: z.number(), softPercent: z.number().nullable() }).nullable(),
})
const volumeRecord = z.object({
  info: lines,
  bricks: z.array(lines),
  offline: z.array(z.string()),
  healGeneration: z.number().int().optional(),
  quota: z.object({ version: z.number().int(), limits: z.array(limitRecord) }).optional(),
})
const operationRecord = z.object({
  id: z.string(),
  owner: z.string(),
  phase: z.enum(['claiming', 'marking', 'starting', 'switching']),
  pauseHeal: z.boolean(),
  pending: z.string(),
})

/** Volumes are immutable, and most of them are the same from one generation to the next. */
const volumeTexts = new WeakMap<Volume, string>()

export function serialize(definition: Definition): SerializedDefinition {
  const { generation, opVersion, options, optionsVersion, detached, lineage } = definition
  const records: Record<string, string> = {
    settings: JSON.stringify({
      opVersion,
      options: [...options],
      optionsVersion,
      detached,
      lineage,
    }),
  }
  if (definition.format > UNRECORDED_FORMAT) records['format'] = String(definition.format)
  for (const { uuid, hostnames, state, joined, fingerprint } of definition.peers.values()) {
    records[`peers/${uuid}`] = JSON.stringify({ hostnames, state, joined, fingerprint })
  }
  for (const [name, volume] of definition.volumes) records[`vols/${name}`] = volumeText(volume)
  for (const [name, { id, owner, phase, pauseHeal, pending }] of definition.operations) {
    const record = { id, owner, phase, pauseHeal, pending: volumeText(pending) }
    records[`ops/${name}`] = JSON.stringify(record)
  }
  for (const [key, text] of [...definition.jobs.values()].map(serializeJob)) records[key] = text
  for (const [name, text] of definition.sections) records[`sections/${name}`] = text
  return { generation, records }
}

/**
 * Throws StoreError for a damaged record. A volume that is unchanged since `previous` keeps its
 * object identity, which lets callers skip it.
 */
export function deserialize(serialized: SerializedDefinition, previous?: Definition): Definition {
  const { generation, records } = serialized
  const format = formatOf(records)
  const peers = new Map<string, Peer>()
  const volumes = new Map<string, Volume>()
  const operations = new Map<string, Operation>()
  const jobs = new Map<string, Job>()
  const sections = new Map<string, string>()
  for (const [key, text] of Object.entries(records)) {
    if (key === 'settings' || key === 'format') continue
    const [, kind, name = ''] = SAFE_KEY.exec(key) ?? []
    if (kind === 'peers') peers.set(name, { uuid: name, ...parse(peerRecord, key, text) })
    else if (kind === 'vols') {
      const known = previous?.volumes.get(name)
      const unchanged = known !== undefined && volumeText(known) === text
      volumes.set(name, unchanged ? known : parseVolume(name, text))
    } else if (kind === 'ops') {
      const record = parse(operationRecord, key, text)
      operations.set(name, { ...record, pending: parseVolume(name, record.pending) })
    } else if (kind === 'jobs') {
      const job = movementJob(name, parse(movementRecord, key, text))
      jobs.set(job.id, job)
    } else if (kind === 'work') jobs.set(name, { id: name, ...parse(jobRecord, key, text) } as Job)
    else if (kind === 'sections') sections.set(name, text)
    else throw new StoreError(`the pool's record '${key}' is unknown to this release`)
  }
  const settings = parse(settingsRecord, 'settings', records['settings'] ?? '')
  return {
    ...emptyDefinition(settings.opVersion),
    ...settings,
    options: new Map(settings.options),
    generation,
    format,
    peers,
    volumes,
    operations,
    jobs,
    sections,
  }
}

export function lineageIn(settings: string): Lineage | undefined {
  return parse(settingsRecord, 'settings', settings).lineage
}

/** The size of the volume's record. */
export function volumeBytes(volume: Volume): number {
  return Buffer.byteLength(volumeText(volume))
}

function formatOf(records: SerializedDefinition['records']): number {
  if (records['format'] === undefined) return UNRECORDED_FORMAT
  const format = parse(z.number().int(), 'format', records['format'])
  if (format <= FORMAT_MAX) return format
  throw new StoreError(
    `the pool's state has format ${format}, and this release reads up to ${FORMAT_MAX}. Upgrade it`,
  )
}

function volumeText(volume: Volume): string {
  return volumeTexts.getOrInsertComputed(volume, () =>
    JSON.stringify({
      info: volumeLines(volume),
      bricks: volume.bricks.map(brick => brickLines({ ...brick, port: 0, fsid: '0' })),
      offline: volume.bricks.filter(brick => brick.offline === true).map(brick => brick.id),
      healGeneration: volume.healGeneration,
      quota: volume.quota,
    }),
  )
}

function parseVolume(name: string, text: string): Volume {
  const record = parse(volumeRecord, `vols/${name}`, text)
  const volume = volumeFromLines(name, record.info, (_file, index) => record.bricks[index] ?? [])
  if (record.healGeneration !== undefined) volume.healGeneration = record.healGeneration
  if (record.quota !== undefined) volume.quota = record.quota
  for (const brick of volume.bricks) {
    if (brickFileName(brick).includes('/')) throw new StoreError(`volume ${name}: bad host name`)
    if (record.offline.includes(brick.id)) brick.offline = true
  }
  return volume
}

function parse<T>(schema: z.ZodType<T>, key: string, text: string): T {
  try {
    return schema.parse(JSON.parse(text))
  } catch (error) {
    throw new StoreError(`the pool's record '${key}' is damaged`, { cause: error })
  }
}
