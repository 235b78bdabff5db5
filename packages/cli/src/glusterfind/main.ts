/** The entry point behind bin/glusterfind: lists what has changed in a volume since the last backup. */

import { keepProcessAlive, processEnv } from '@ashlar/host'
import { apiClient, ConnectionError } from '../api-client.ts'
import { localServer } from '../local-server.ts'
import { openProgramLog } from '../program-log.ts'
import { type FindArguments, parseFindArguments, USAGE } from './arguments.ts'
import {
  completeBackup,
  createSession,
  deleteSession,
  listSessions,
  prepareBackup,
  queryVolume,
} from './commands.ts'

const COMMANDS = {
  create: createSession,
  pre: prepareBackup,
  post: completeBackup,
  delete: deleteSession,
  query: queryVolume,
  list: listSessions,
}
/** As GlusterFS's program exits for a wrong command line. */
const USAGE_STATUS = 2

/** Resolves with the exit status. */
export async function runGlusterfind(argv: readonly string[]): Promise<number> {
  let args: FindArguments
  try {
    args = parseFindArguments(argv)
  } catch (error) {
    return say(process.stderr, `glusterfind: ${(error as Error).message}\n\n${USAGE}`, USAGE_STATUS)
  }
  if (args.verb === 'help') return say(process.stdout, USAGE, 0)
  using _alive = keepProcessAlive()
  const server = localServer()
  try {
    const file = `${server.logDirectory}/glusterfind.log`
    const level = args.flags.debug === true ? 'debug' : 'info'
    const env = processEnv(openProgramLog({ area: 'glusterfind', level, file }))
    const warn = (warning: string): void => void process.stderr.write(`Warning: ${warning}\n`)
    const api = apiClient(server.apiSocket, undefined, warn)
    return await say(
      process.stdout,
      `${await COMMANDS[args.verb]({ ...args, env, server, api, warn })}\n`,
      0,
    )
  } catch (error) {
    const cause =
      error instanceof ConnectionError
        ? (server.problem ?? 'glusterd does not run on this machine')
        : (error as Error).message
    return await say(process.stderr, `${cause}\n`, 1)
  }
}

function say(stream: NodeJS.WriteStream, text: string, status: number): Promise<number> {
  return new Promise(resolve => {
    stream.write(text, () => resolve(status))
  })
}
