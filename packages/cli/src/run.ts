/**
 * Runs one command line and returns its exit status.
 */

import { ValueError } from '@ashlar/contract'
import { VERSION } from '@ashlar/core'
import { apiClient, ConnectionError, TIMEOUT_MS, TimeoutError } from './api-client.ts'
import { UsageError } from './command.ts'
import { type GlobalOptions, type Immediate, parseLine } from './global-options.ts'
import { matchLine } from './grammar.ts'
import { localServer } from './local-server.ts'
import { GRAMMAR } from './table.ts'
import type { Terminal } from './terminal.ts'
import { XmlTerminal } from './xml-terminal.ts'

type Environment = Readonly<Record<string, string | undefined>>

/** The usage text of GlusterFS's CLI. */
const USAGE = [
  '',
  ' Usage: gluster [options] <help> <peer> <pool> <volume>',
  ' Options:',
  ' --help  Shows the help information',
  ' --version  Shows the version',
  ' --print-logdir  Shows the log directory',
  ' --print-statedumpdir Shows the state dump directory',
  '',
].join('\n')

const REMOTE_COMMANDS: ReadonlySet<string> = new Set(['volume info', 'volume list'])

/** Exit status of an option that is not known. */
const BAD_OPTION = 255

/** The release of GlusterFS that this one stands in for comes first: scripts look for it. */
const VERSION_TEXT = [
  'glusterfs 10.3',
  `Ashlar ${VERSION}, compatible with GlusterFS 10.3.`,
  'Licensed under the Apache License 2.0; it comes with ABSOLUTELY NO WARRANTY.',
].join('\n')

/** Runs a command line as the shell gives it, without the program's name. */
export async function runLine(
  argv: readonly string[],
  terminal: Terminal,
  environment: Environment,
  forced: Partial<GlobalOptions> = {},
): Promise<number> {
  const line = parseLine(argv)
  if (line.problem !== undefined) {
    const { text, usage, status } = line.problem
    if (status === undefined) terminal.out(text)
    else terminal.err(text)
    if (usage) terminal.out(USAGE)
    return status ?? (usage ? BAD_OPTION : 1)
  }
  if (line.immediate !== undefined) return immediately(line.immediate, terminal, environment)
  const options = { ...line.options, ...forced }
  using xml = options.format === 'xml' ? new XmlTerminal(terminal) : undefined
  return await runWords(line.words, options, xml ?? terminal, environment)
}

async function immediately(
  what: Immediate,
  terminal: Terminal,
  environment: Environment,
): Promise<number> {
  switch (what) {
    case 'version':
      terminal.out(VERSION_TEXT)
      return 0
    case 'logdir':
      terminal.out(localServer(environment).logDirectory)
      return 0
    case 'statedumpdir':
      terminal.out(localServer(environment).runDirectory)
      return 0
    case 'help':
      return runLine(['help'], terminal, environment)
  }
}

async function runWords(
  words: readonly string[],
  options: GlobalOptions,
  terminal: Terminal,
  environment: Environment,
): Promise<number> {
  const match = matchLine(GRAMMAR, words)
  if (match.kind !== 'found') {
    terminal.out(
      match.kind === 'unknown'
        ? `unrecognized word: ${match.word} (position ${match.position})`
        : 'unrecognized command',
    )
    terminal.out(USAGE)
    return 1
  }
  const { row, rest } = match
  if (row.run === undefined) {
    terminal.err(`gluster ${row.words}: not supported. ${row.help}`)
    return 1
  }
  const { remoteHost } = options
  if (remoteHost !== undefined && !REMOTE_COMMANDS.has(row.words)) {
    terminal.err(`gluster ${row.words}: --remote-host is only for volume info and volume list`)
    return 1
  }
  const server = localServer(environment)
  const socket = options.socket ?? server.apiSocket
  const seconds = options.timeoutSeconds ?? row.timeoutSeconds
  const timeoutMs = seconds === undefined ? TIMEOUT_MS : seconds * 1000
  const warned = new Set<string>()
  let api = apiClient(socket, timeoutMs, warning => {
    if (!warned.has(warning)) terminal.err(`Warning: ${warning}`)
    warned.add(warning)
  })
  if (remoteHost !== undefined) {
    // Loaded on demand: the RPC stack would slow the start of every other command.
    const { remoteApi } = await import('./diagnostics/remote-host.ts')
    api = remoteApi(remoteHost, server.port, timeoutMs)
  }
  try {
    return await row.run({ words: rest, options, terminal, api })
  } catch (error) {
    if (error instanceof UsageError || error instanceof ValueError) {
      if (error.message !== '') terminal.err(error.message)
      terminal.err(`\nUsage:\n${row.pattern}\n`)
      return 1
    }
    if (error instanceof ConnectionError) {
      terminal.out('Connection failed. Please check if gluster daemon is operational.')
      if (server.problem !== undefined) terminal.err(server.problem)
      return 1
    }
    if (error instanceof TimeoutError) {
      terminal.out('Error : Request timed out')
      return 1
    }
    throw error
  }
}
