/** Logs, profiles, top lists, activity, statedumps, locks and `get-state`. */

import { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { diagnosticHandlers } from './agent.ts'
import { DiagnosticCommands } from './commands.ts'
import { writeStateFile } from './state-file.ts'

export function diagnosticsFeature(context: CommandContext): Feature {
  const commands = new DiagnosticCommands(context)
  return {
    routes: {
      getBrickLogs: ({ name, query }) => commands.locateLogs(name, query.brick),
      getBrickLogTails: ({ name, query }) => commands.tailLogs(name, query.lines, query.brick),
      setBrickLogs: ({ name, body }) => commands.setLogFile(name, body.path, body.brick),
      rotateBrickLogs: ({ name, body }) => commands.rotateLogs(name, body.brick),
      setProfiling: ({ name, body }) => commands.switchProfile(name, body.enabled),
      getProfile: ({ name }) => commands.profile(name, false),
      startProfileInterval: ({ name }) => commands.profile(name, true),
      clearProfile: ({ name }) => commands.clearProfile(name),
      getTop: ({ name, query }) => commands.top(name, query.list, query.limit, query.brick),
      clearTop: ({ name, query }) => commands.clearTop(name, query.brick),
      testBrickThroughput: ({ name, body: { brick, ...test } }) =>
        commands.testThroughput(name, test, brick),
      getVolumeActivity: ({ name, query }) => commands.activity(name, query.seconds),
      writeStatedumps: ({ name }) => commands.statedump(name),
      clearLocks: ({ name, body }) => commands.clearLocks(name, body),
      writeStateFile: ({ body }) => writeStateFile(context, body),
    },
    procedures: diagnosticHandlers(context),
  }
}
