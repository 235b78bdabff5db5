/**
 * The status of a volume's processes and of the pool's servers.
 */

import { z } from 'zod'
import { jobView } from './jobs.ts'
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
  filesystem: brickFilesystem.optional(),
  // The requested detail, if the brick is online and replies.
  clients: z.array(brickClient).optional(),
  memory: memoryView.optional(),
  inodes: inodesView.optional(),
  fds: z.array(fdTableView).optional(),
  calls: callsView.optional(),
})
export type BrickStatusView = z.infer<typeof brickStatus>

/** A daemon that serves all volumes of a server. */
export const daemonStatus = z.object({
  kind: z.literal('selfHeal'),
  /** `localhost`, or the name of the other server. */
  host: z.string(),
  peer: z.string(),
  online: z.boolean(),
  pid: z.number().int().nullable(),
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
  daemon: z.literal('selfHeal').optional(),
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
})
export type PeerView = z.infer<typeof peerView>

export const volfileAnswer = z.object({ id: z.string(), text: z.string() })
