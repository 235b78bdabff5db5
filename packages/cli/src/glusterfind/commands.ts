/** The commands of `glusterfind`. Each resolves with its output, or throws an Error that names the cause. */

import { resolve } from 'node:path'
import type { FindSessionView, VolumeView } from '@ashlar/contract'
import { type Env, type Graph, SpecialPid } from '@ashlar/core'
import { ToolGraph } from '@ashlar/host'
import { Cursors, type Finder, listByCrawl, listChanges } from '@ashlar/services'
import type { ApiClient } from '../api-client.ts'
import type { LocalServer } from '../local-server.ts'
import type { FindArguments } from './arguments.ts'
import { writeList } from './output.ts'

const COLUMN_WIDTH = 25

export interface FindCommand extends FindArguments {
  readonly env: Env
  readonly server: LocalServer
  readonly api: ApiClient
  readonly warn: (warning: string) => void
}

export async function createSession(command: FindCommand): Promise<string> {
  const { api, session: name, volume, flags } = command
  const created = `Session ${name} created with volume ${volume}`
  const exists = (await sessionsOf(command)).length > 0
  if (exists && flags.force === true && flags['reset-session-time'] !== true) return created
  await withGraph(command, async graph => {
    const session =
      exists && flags.force === true
        ? await sessionOf(command)
        : await api.call('createFindSession', { name: volume, body: { name } })
    try {
      const cursors = new Cursors(graph, session)
      const pending = { time: command.env.clock.wall().sec, positions: await cursors.open() }
      await commit(command, cursors, { ...session, pending })
    } catch (error) {
      if (!exists) await api.call('deleteFindSession', { name: volume, session: name })
      throw error
    }
  })
  return created
}

export async function prepareBackup(command: FindCommand): Promise<string> {
  const { api, env, flags, volume } = command
  const session = await sessionOf(command)
  if (session.pending !== null && flags['regenerate-outfile'] !== true)
    throw new Error('Post command is not run after last pre, use --regenerate-outfile')
  return withList(command, async (finder, graph) => {
    const cursors = new Cursors(graph, session)
    const pending = { time: env.clock.wall().sec, positions: await cursors.open() }
    const down = cursors.unreachable.join(', ')
    if (down !== '' && flags['disable-partial'] === true)
      throw new Error(`These bricks are down: ${down}`)
    await (flags.full === true ? listByCrawl(finder) : listChanges(finder, cursors))
    // Only a list that has been written may be committed.
    const body = { serial: session.serial, pending }
    return () => api.call('updateFindSession', { name: volume, session: session.name, body })
  })
}

export async function completeBackup(command: FindCommand): Promise<string> {
  const session = await sessionOf(command)
  const { pending } = session
  if (pending === null) throw new Error('Pre script is not run')
  await withGraph(command, graph =>
    commit(command, new Cursors(graph, session), { ...session, pending }),
  )
  return `Session ${session.name} with volume ${session.volume} updated`
}

export function queryVolume(command: FindCommand): Promise<string> {
  const { flags } = command
  const since = flags['since-time']
  if (since === undefined) return withList(command, finder => listByCrawl(finder))
  command.warn(
    'The list is made from change times, and has no renames or deletions. A session has them.',
  )
  const range = { since: Number(since), end: Number(flags['end-time'] ?? Infinity) }
  return withList(command, finder => listByCrawl(finder, range))
}

export async function deleteSession({ api, session, volume }: FindCommand): Promise<string> {
  await api.call('deleteFindSession', { name: volume, session })
  return `Session ${session} with volume ${volume} deleted`
}

export async function listSessions(command: FindCommand): Promise<string> {
  const sessions = await sessionsOf(command)
  if (command.flags.json === true) return JSON.stringify({ sessions })
  if (sessions.length === 0 && command.session + command.volume !== '')
    throw new Error('Invalid Session')
  if (sessions.length === 0) return 'No sessions found.'
  const row = (cells: readonly string[]): string =>
    cells.map(cell => cell.padEnd(COLUMN_WIDTH)).join(' ')
  const localTime = (seconds: number): string => new Date(seconds * 1000).toLocaleString('sv')
  return [
    row(['SESSION', 'VOLUME', 'SESSION TIME']),
    '-'.repeat(3 * COLUMN_WIDTH),
    ...sessions.map(({ name, volume, time }) => row([name, volume, localTime(time)])),
  ].join('\n')
}

async function sessionsOf({ api, session, volume }: FindCommand): Promise<FindSessionView[]> {
  return (await api.call('listFindSessions')).filter(
    each => [each.name, ''].includes(session) && [each.volume, ''].includes(volume),
  )
}

async function sessionOf(command: FindCommand): Promise<FindSessionView> {
  const found = (await sessionsOf(command)).find(
    ({ name, volume }) => name === command.session && volume === command.volume,
  )
  if (found === undefined) throw new Error(`Invalid session ${command.session}`)
  return found
}

async function commit(
  { api }: FindCommand,
  cursors: Cursors,
  { volume, name, serial, pending }: FindSessionView & { pending: object },
): Promise<void> {
  await cursors.commit(pending.positions)
  await api.call('updateFindSession', {
    name: volume,
    session: name,
    body: { serial, pending, commit: true },
  })
}

/** `produce` may return a step that runs when the file is complete. */
async function withList(
  command: FindCommand,
  produce: (finder: Finder, graph: Graph) => Promise<(() => Promise<unknown>) | void>,
): Promise<string> {
  const file = resolve(command.file)
  let last = async (): Promise<unknown> => undefined
  await withGraph(command, (graph, { options }) => {
    const separator = options.find(({ key }) => key === 'storage.gfid2path-separator')?.value ?? ':'
    return writeList(file, command.flags, async write => {
      last = (await produce({ graph, clock: command.env.clock, separator, write }, graph)) ?? last
    })
  })
  await last()
  return `Generated output file ${file}`
}

async function withGraph(
  { api, env, server, volume: name }: FindCommand,
  work: (graph: Graph, volume: VolumeView) => Promise<void>,
): Promise<void> {
  const volume = await api.call('getVolume', { name })
  if (volume.status !== 'started') throw new Error(`Volume ${name} is not online`)
  // glusterd may listen on one address only, and that of a local brick is among its own.
  const { uuid } = await api.call('getServer')
  const own = volume.bricks.find(({ peer }) => peer === uuid)?.host
  const volfileServers = [server.host, ...(own === undefined ? [] : [own])].map(host => ({
    host,
    port: server.port,
  }))
  const tool = new ToolGraph(
    { env, volume: name, volfileServers },
    { name: 'glusterfind', clientPid: SpecialPid.GSYNCD, graph: 'uncached' },
  )
  try {
    await tool.start()
    await work(tool.graph as Graph, volume)
  } finally {
    await tool.stop()
  }
}
