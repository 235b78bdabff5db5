/** Requests and replies of the diagnostic commands: logs, profile, top, statedumps and locks. */

import * as z from 'zod'
import { tagged } from './operation.ts'
import { volumeView } from './volume.ts'

const PATH_BYTES_MAX = 4095
/** Files in one list of `volume top`. */
export const TOP_FILES_MAX = 100
/** Limits of the throughput test of `volume top`, for one block and for all blocks together. */
export const TEST_BLOCK_BYTES_MAX = 128 * 1024 ** 2
export const TEST_BYTES_MAX = 1024 ** 3

const absolutePath = z
  .string()
  .max(PATH_BYTES_MAX)
  .regex(/^\/\P{Cc}*$/u, 'must be an absolute path without control characters')

/** `HOST:/PATH` of one brick. Without it, a request is for every brick of the volume. */
export const brickChoice = z.object({ brick: z.string().optional() })

/** A result for each brick that replied, in the volume's order. The warnings name the others. */
export interface BrickResults<T> {
  volume: string
  bricks: ({ host: string; path: string } & T)[]
  warnings?: string[] | undefined
}

/** The schema of `BrickResults`. */
export function brickResults<S extends z.ZodRawShape>(result: z.ZodObject<S>) {
  return z.object({
    volume: z.string(),
    bricks: z.array(z.object({ host: z.string(), path: z.string(), ...result.shape })),
    warnings: z.array(z.string()).optional(),
  })
}

/** A log file, rotated log file or statedump, on the brick's server. */
export const fileResult = z.object({ file: z.string() })
export type FileResult = z.infer<typeof fileResult>

export const LOG_LINES_MAX = 200

export const logTailQuery = brickChoice.extend({
  lines: z.coerce.number().int().min(1).max(LOG_LINES_MAX).default(40),
})

/** The last lines of a brick's log, oldest first, from at most 64 KiB. */
export const logTail = fileResult.extend({ lines: z.array(z.string()) })
export type LogTail = z.infer<typeof logTail>
export const brickLogTails = brickResults(logTail)

export const emptyResult = z.object({})

export const logFileRequest = brickChoice.extend({ path: absolutePath })

export const profileSwitch = z.object({ enabled: z.boolean() })

/** The fops and the data transfers of one brick over a period. */
export const profilePeriod = z.object({
  seconds: z.number(),
  bytesRead: z.number(),
  bytesWritten: z.number(),
  /** By size in bytes, rounded down to a power of two. */
  blocks: z.array(z.object({ size: z.number(), reads: z.number(), writes: z.number() })),
  fops: z.array(
    z.object({
      name: z.string(),
      calls: z.number(),
      failures: z.number(),
      averageNs: z.number(),
      minNs: z.number(),
      maxNs: z.number(),
    }),
  ),
})
export type ProfilePeriod = z.infer<typeof profilePeriod>

export const profileResult = z.object({
  cumulative: profilePeriod,
  interval: profilePeriod,
  /** Counts from 0. */
  intervalNumber: z.number().int(),
})
export type ProfileResult = z.infer<typeof profileResult>

export const topList = z.enum([
  'open',
  'read',
  'write',
  'opendir',
  'readdir',
  'read-perf',
  'write-perf',
])
export type TopList = z.infer<typeof topList>

export const topQuery = brickChoice.extend({
  list: topList,
  limit: z.coerce.number().int().min(0).max(TOP_FILES_MAX).default(TOP_FILES_MAX),
})

export const topResult = z.object({
  /** `value` is a number of calls, or MB/s in the two `-perf` lists. Times are ISO 8601. */
  files: z.array(z.object({ path: z.string(), value: z.number(), time: z.string().optional() })),
  openFds: z.number(),
  openFdsMax: z.number(),
  openFdsMaxTime: z.string().nullable(),
})
export type TopResult = z.infer<typeof topResult>

export const throughputTest = z.object({
  direction: z.enum(['read', 'write']),
  blockSize: z.number().int().min(1).max(TEST_BLOCK_BYTES_MAX),
  count: z.number().int().min(1),
})
export type ThroughputTest = z.infer<typeof throughputTest>

export const throughputResult = z.object({ megabytesPerSecond: z.number(), seconds: z.number() })
export type ThroughputResult = z.infer<typeof throughputResult>

export const clearLocksRequest = z.object({
  /** From the root of the volume, or `gfid:GFID`. */
  path: z.string().min(1).max(PATH_BYTES_MAX),
  kind: z.enum(['blocked', 'granted', 'all']),
  type: z.enum(['inode', 'entry', 'posix']),
  /** `WHENCE,START-LENGTH` of an inode or posix lock, or the name of an entry lock. */
  only: z.string().min(1).max(255).optional(),
})
export type ClearLocksRequest = z.infer<typeof clearLocksRequest>

/** The locks that a brick has removed. */
export const clearedLocks = z.object({ blocked: z.number(), granted: z.number() })
export type ClearedLocks = z.infer<typeof clearedLocks>

export const stateFileRequest = z.object({
  /** Default: the run directory. */
  directory: absolutePath.optional(),
  /** Default: `glusterd_state_DATE_TIME`. */
  name: z
    .string()
    .regex(/^[^/\p{Cc}]{1,255}$/u, 'must be a file name without a slash')
    .optional(),
  content: z.enum(['summary', 'detail', 'volumeoptions']).default('summary'),
})
export type StateFileRequest = z.infer<typeof stateFileRequest>

export const stateFileResult = fileResult.extend({ warnings: z.array(z.string()).optional() })

export const throughputRequest = throughputTest.extend(brickChoice.shape)

export const brickList = brickResults(emptyResult)
export const brickFiles = brickResults(fileResult)
export const brickProfiles = brickResults(profileResult)
export const brickTopLists = brickResults(topResult)
export const brickThroughputs = brickResults(throughputResult)
export const brickClearedLocks = brickResults(clearedLocks)

export const DIAGNOSTIC_OPERATIONS = tagged('diagnostics', {
  writeStateFile: {
    method: 'POST',
    path: '/v1/server/state-files',
    summary: 'Writes the state of the pool to a file on this server.',
    body: stateFileRequest,
    reply: stateFileResult,
  },
  getBrickLogs: {
    method: 'GET',
    path: '/v1/volumes/:name/logs',
    summary: 'The log file of each brick.',
    access: 'read-only',
    query: brickChoice,
    reply: brickFiles,
  },
  // For administrators only: a log can contain anything that a brick has handled.
  getBrickLogTails: {
    method: 'GET',
    path: '/v1/volumes/:name/logs/tail',
    summary: 'The last lines of the log of each brick, also of one that is not running.',
    query: logTailQuery,
    reply: brickLogTails,
  },
  setBrickLogs: {
    method: 'PATCH',
    path: '/v1/volumes/:name/logs',
    summary: 'Moves the logs of bricks to another file or directory, also after restarts.',
    body: logFileRequest,
    reply: brickFiles,
  },
  rotateBrickLogs: {
    method: 'POST',
    path: '/v1/volumes/:name/logs/rotate',
    summary: 'Renames the logs of bricks and starts new ones. Returns the renamed files.',
    body: brickChoice,
    reply: brickFiles,
  },
  setProfiling: {
    method: 'PATCH',
    path: '/v1/volumes/:name/profile',
    summary: 'Starts or stops profiling.',
    body: profileSwitch,
    reply: volumeView,
  },
  getProfile: {
    method: 'GET',
    path: '/v1/volumes/:name/profile',
    summary: 'The fop statistics of each brick. The current interval continues.',
    access: 'read-only',
    reply: brickProfiles,
  },
  startProfileInterval: {
    method: 'POST',
    path: '/v1/volumes/:name/profile/intervals',
    summary: 'Returns the fop statistics of each brick, and begins a new interval.',
    reply: brickProfiles,
  },
  clearProfile: {
    method: 'DELETE',
    path: '/v1/volumes/:name/profile',
    summary: 'Resets the fop statistics.',
    reply: brickList,
  },
  getTop: {
    method: 'GET',
    path: '/v1/volumes/:name/top',
    summary: 'The busiest files of each brick.',
    access: 'read-only',
    query: topQuery,
    reply: brickTopLists,
  },
  clearTop: {
    method: 'DELETE',
    path: '/v1/volumes/:name/top',
    summary: 'Resets the lists of the busiest files.',
    query: brickChoice,
    reply: brickList,
  },
  testBrickThroughput: {
    method: 'POST',
    path: '/v1/volumes/:name/top/throughput',
    summary: 'Measures the throughput of each brick with a temporary file.',
    body: throughputRequest,
    reply: brickThroughputs,
  },
  writeStatedumps: {
    method: 'POST',
    path: '/v1/volumes/:name/statedumps',
    summary: 'Writes a statedump of each brick, on its server.',
    reply: brickFiles,
  },
  clearLocks: {
    method: 'POST',
    path: '/v1/volumes/:name/clear-locks',
    summary: 'Removes locks of a file or directory on all bricks that have it.',
    body: clearLocksRequest,
    reply: brickClearedLocks,
  },
})
