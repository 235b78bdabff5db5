/** HTTP routes of the diagnostic commands. */

import {
  brickChoice,
  brickClearedLocks,
  brickFiles,
  brickList,
  brickProfiles,
  brickThroughputs,
  brickTopLists,
  clearLocksRequest,
  logFileRequest,
  profileSwitch,
  stateFileRequest,
  stateFileResult,
  throughputRequest,
  topQuery,
  volumeView,
} from '@ashlar/contract'
import { z } from 'zod'
import { failures } from '../../daemon/api/failures.ts'
import { type Api, readOnly } from '../shared/route.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { DiagnosticCommands } from './commands.ts'
import { writeStateFile } from './state-file.ts'

const named = z.object({ name: z.string() })
const tags = ['diagnostics']

export function diagnosticRoutes(api: Api, context: CommandContext): void {
  const commands = new DiagnosticCommands(context)
  logRoutes(api, commands)
  profileRoutes(api, commands)
  topRoutes(api, commands)
  lockAndDumpRoutes(api, commands)
  api.post(
    '/server/state-files',
    {
      schema: {
        operationId: 'writeStateFile',
        tags,
        summary: 'Writes the state of the pool to a file on this server.',
        body: stateFileRequest,
        response: { 200: stateFileResult, ...failures },
      },
    },
    ({ body }) => writeStateFile(context, body),
  )
}

function logRoutes(api: Api, commands: DiagnosticCommands): void {
  api.get(
    '/volumes/:name/logs',
    {
      config: readOnly,
      schema: {
        operationId: 'getBrickLogs',
        tags,
        summary: 'The log file of each brick.',
        params: named,
        querystring: brickChoice,
        response: { 200: brickFiles, ...failures },
      },
    },
    ({ params, query }) => commands.locateLogs(params.name, query.brick),
  )
  api.patch(
    '/volumes/:name/logs',
    {
      schema: {
        operationId: 'setBrickLogs',
        tags,
        summary: 'Moves the logs of bricks to another file or directory, also after restarts.',
        params: named,
        body: logFileRequest,
        response: { 200: brickFiles, ...failures },
      },
    },
    ({ params, body }) => commands.setLogFile(params.name, body.path, body.brick),
  )
  api.post(
    '/volumes/:name/logs/rotate',
    {
      schema: {
        operationId: 'rotateBrickLogs',
        tags,
        summary: 'Renames the logs of bricks and starts new ones. Returns the renamed files.',
        params: named,
        body: brickChoice,
        response: { 200: brickFiles, ...failures },
      },
    },
    ({ params, body }) => commands.rotateLogs(params.name, body.brick),
  )
}

function profileRoutes(api: Api, commands: DiagnosticCommands): void {
  api.patch(
    '/volumes/:name/profile',
    {
      schema: {
        operationId: 'setProfiling',
        tags,
        summary: 'Starts or stops profiling.',
        params: named,
        body: profileSwitch,
        response: { 200: volumeView, ...failures },
      },
    },
    ({ params, body }) => commands.switchProfile(params.name, body.enabled),
  )
  api.get(
    '/volumes/:name/profile',
    {
      config: readOnly,
      schema: {
        operationId: 'getProfile',
        tags,
        summary: 'The fop statistics of each brick. The current interval continues.',
        params: named,
        response: { 200: brickProfiles, ...failures },
      },
    },
    ({ params }) => commands.profile(params.name, false),
  )
  api.post(
    '/volumes/:name/profile/intervals',
    {
      schema: {
        operationId: 'startProfileInterval',
        tags,
        summary: 'Returns the fop statistics of each brick, and begins a new interval.',
        params: named,
        response: { 200: brickProfiles, ...failures },
      },
    },
    ({ params }) => commands.profile(params.name, true),
  )
  api.delete(
    '/volumes/:name/profile',
    {
      schema: {
        operationId: 'clearProfile',
        tags,
        summary: 'Resets the fop statistics.',
        params: named,
        response: { 200: brickList, ...failures },
      },
    },
    ({ params }) => commands.clearProfile(params.name),
  )
}

function topRoutes(api: Api, commands: DiagnosticCommands): void {
  api.get(
    '/volumes/:name/top',
    {
      config: readOnly,
      schema: {
        operationId: 'getTop',
        tags,
        summary: 'The busiest files of each brick.',
        params: named,
        querystring: topQuery,
        response: { 200: brickTopLists, ...failures },
      },
    },
    ({ params, query }) => commands.top(params.name, query.list, query.limit, query.brick),
  )
  api.delete(
    '/volumes/:name/top',
    {
      schema: {
        operationId: 'clearTop',
        tags,
        summary: 'Resets the lists of the busiest files.',
        params: named,
        querystring: brickChoice,
        response: { 200: brickList, ...failures },
      },
    },
    ({ params, query }) => commands.clearTop(params.name, query.brick),
  )
  api.post(
    '/volumes/:name/top/throughput',
    {
      schema: {
        operationId: 'testBrickThroughput',
        tags,
        summary: 'Measures the throughput of each brick with a temporary file.',
        params: named,
        body: throughputRequest,
        response: { 200: brickThroughputs, ...failures },
      },
    },
    ({ params, body: { brick, ...test } }) => commands.testThroughput(params.name, test, brick),
  )
}

function lockAndDumpRoutes(api: Api, commands: DiagnosticCommands): void {
  api.post(
    '/volumes/:name/statedumps',
    {
      schema: {
        operationId: 'writeStatedumps',
        tags,
        summary: 'Writes a statedump of each brick, on its server.',
        params: named,
        response: { 200: brickFiles, ...failures },
      },
    },
    ({ params }) => commands.statedump(params.name),
  )
  api.post(
    '/volumes/:name/clear-locks',
    {
      schema: {
        operationId: 'clearLocks',
        tags,
        summary: 'Removes locks of a file or directory on all bricks that have it.',
        params: named,
        body: clearLocksRequest,
        response: { 200: brickClearedLocks, ...failures },
      },
    },
    ({ params, body }) => commands.clearLocks(params.name, body),
  )
}
