/**
 * The status of a volume's processes and of the pool's servers.
 */

import * as z from 'zod'
import { liveness } from './access.ts'
import type { ProblemCode } from './health.ts'
import { jobView } from './jobs.ts'
import { tagged } from './operation.ts'
import { callsView, fdTableView, inodesView, memoryView } from './process-state.ts'

/** The file system below a brick. */
export const brickFilesystem = z.object({
  type: z.string(),
  device: z.string(),
  mountOptions: z.string(),
  inodeSize: z.string(),
  blockSize: z.number(),
  bytesTotal: z.number(),
  bytesFree: z.number(),
  inodesTotal: z.number(),
  inodesFree: z.number(),
})
export type BrickFilesystem = z.infer<typeof brickFilesystem>

/** A client connected to a brick. */
export const brickClient = z.object({
  hostname: z.string(),
  bytesRead: z.number(),
  bytesWritten: z.number(),
  opVersion: z.number(),
  name: z.string(),
  /** The directory that it has mounted, unless that is the whole volume. */
  subdirectory: z.string().optional(),
  /** The connection uses TLS. Absent from servers of earlier releases. */
  encrypted: z.boolean().optional(),
  /** The name in the client's verified certificate. */
  certificateName: z.string().optional(),
})
export type BrickClient = z.infer<typeof brickClient>

/** One brick's process. */
export const brickStatus = z.object({
  host: z.string(),
  path: z.string(),
  peer: z.string(),
  online: z.boolean(),
  /** Null when it is not running. */
  port: z.number().int().nullable(),
  pid: z.number().int().nullable(),
  /** Present if its process does not reply. */
  hung: z.boolean().optional(),
  /** Why an offline brick did not start. */
  startFailure: z.string().optional(),
  filesystem: brickFilesystem.optional(),
  // The requested detail, if the brick is online and replies.
  clients: z.array(brickClient).optional(),
  memory: memoryView.optional(),
  inodes: inodesView.optional(),
  fds: z.array(fdTableView).optional(),
  calls: callsView.optional(),
})
export type BrickStatusView = z.infer<typeof brickStatus>

/** The daemons that serve all volumes of a server. `word` selects one in `volume status`. */
export const DAEMONS = {
  selfHeal: {
    title: 'Self-heal Daemon',
    word: 'shd',
    process: 'glustershd',
    down: 'SELF_HEAL_DOWN',
  },
  snapshot: {
    title: 'Snapshot Daemon',
    word: 'snapd',
    process: 'snapd',
    down: 'SNAPSHOT_DAEMON_DOWN',
  },
  /** A part of glusterd, so it is down only with its server. */
  quota: { title: 'Quota Daemon', word: 'quotad', process: 'glusterd', down: 'SERVER_DOWN' },
} as const satisfies Record<
  string,
  { title: string; word: string; process: string; down: ProblemCode }
>

export type DaemonKind = keyof typeof DAEMONS
const daemonKind = z.enum(Object.keys(DAEMONS) as DaemonKind[])

export const daemonStatus = z.object({
  kind: daemonKind,
  /** `localhost`, or the name of the other server. */
  host: z.string(),
  peer: z.string(),
  online: z.boolean(),
  pid: z.number().int().nullable(),
  /** Of a running daemon to which clients connect. */
  port: z.number().int().optional(),
  // The requested detail, if the query names this daemon.
  memory: memoryView.optional(),
  inodes: inodesView.optional(),
  calls: callsView.optional(),
})
export type DaemonStatusView = z.infer<typeof daemonStatus>

/** Processes of a started volume. */
export const volumeProcesses = z.object({
  volume: z.string(),
  bricks: z.array(brickStatus),
  daemons: z.array(daemonStatus),
  /** The latest job. Only in the plain status of the whole volume. */
  job: jobView.optional(),
  /** The servers that did not reply. Their processes are listed as offline. */
  warnings: z.array(z.string()).optional(),
})
export type VolumeProcesses = z.infer<typeof volumeProcesses>

/** The details that `status` can add. A daemon has only memory, inodes and calls. */
export const statusDetail = z.enum(['filesystem', 'clients', 'memory', 'inodes', 'fds', 'calls'])
export type StatusDetail = z.infer<typeof statusDetail>

/** The query of `status`. */
export const statusQuery = z.object({
  detail: statusDetail.optional(),
  /** `HOST:/PATH`: this brick only. */
  brick: z.string().optional(),
  /** This kind of daemon only. */
  daemon: daemonKind.optional(),
})

/** This server. */
export const serverView = z.object({
  uuid: z.string(),
  hostname: z.string(),
  version: z.string(),
  opVersion: z.number().int(),
  maxOpVersion: z.number().int(),
  workDirectory: z.string(),
  logDirectory: z.string(),
  runDirectory: z.string(),
})
export type ServerView = z.infer<typeof serverView>

/** Another server of the pool. */
export const peerView = z.object({
  uuid: z.string(),
  hostnames: z.array(z.string()),
  state: z.number().int(),
  connected: z.boolean(),
  /** Why the peer stays disconnected although it replies, and what to upgrade. */
  refusal: z.string().optional(),
})
export type PeerView = z.infer<typeof peerView>

export const volfileAnswer = z.object({ id: z.string(), text: z.string() })

export const STATUS_OPERATIONS = tagged('volumes', {
  getVolumeStatus: {
    method: 'GET',
    path: '/v1/volumes/:name/status',
    summary: 'The processes of a started volume.',
    access: 'read-only',
    query: statusQuery,
    reply: volumeProcesses,
  },
})

export const SERVER_OPERATIONS = tagged('server', {
  getServer: {
    method: 'GET',
    path: '/v1/server',
    summary: 'This server.',
    access: 'read-only',
    reply: serverView,
  },
  getVolfile: {
    method: 'GET',
    path: '/v1/volfiles/*',
    summary: 'The volfile that a process of this server would get. It holds passwords.',
    reply: volfileAnswer,
  },
  checkLiveness: {
    method: 'GET',
    path: '/healthz',
    summary: 'Succeeds while this glusterd serves requests.',
    access: 'public',
    reply: liveness,
  },
})
