/** `snapshot create`, `activate`, `deactivate`, `restore`, `clone` and `delete`. */

import {
  isUnit,
  ManagementError,
  readDuration,
  SNAPSHOT_DEADLINE_SECONDS_MAX,
  type SnapshotView,
} from '@ashlar/contract'
import { RefusedError } from '../api-client.ts'
import { type Command, type CommandInput, sure, UsageError } from '../command.ts'
import { checkName } from '../commands/create-words.ts'
import { element } from '../xml.ts'
import { identity, NO_SNAPSHOTS, parseSelection, reportSnapshot } from './output.ts'
import { parseCount } from './settings.ts'

export const createSnapshot: Command = async input => {
  const [name, volume, ...rest] = input.words
  if (name === undefined || volume === undefined) throw new UsageError('')
  const take = (word: string): boolean => rest[0] === word && rest.shift() !== undefined
  const timestamp = !take('no-timestamp')
  const description = take('description') ? rest.shift() : ''
  if (description === undefined) throw new UsageError('Please provide a description')
  const deadlineSeconds = takeDeadline(rest)
  const force = take('force')
  if (rest.length > 0) throw new UsageError('Invalid Syntax.')
  return reportSnapshot(input, 'snapshot create', async () => {
    const body = { name, timestamp, description, force, deadlineSeconds }
    const snapshot = await input.api.call('createSnapshot', { name: volume, body })
    return {
      json: { snapshot },
      xml: element('snapCreate', [identity('snapshot', snapshot)]),
      text: [
        snapshot.omitted === undefined
          ? `snapshot create: success: Snap ${snapshot.name} created successfully`
          : `snapshot create: incomplete: Snap ${snapshot.name} lacks files`,
      ],
    }
  })
}

export const activateSnapshot: Command = async input => {
  const force = input.words.length === 2 && input.words[1] === 'force'
  const name = onlyWord(force ? input.words.slice(0, 1) : input.words)
  return reportSnapshot(input, 'snapshot activate', async () => {
    const snapshot = await input.api.call('activateSnapshot', { snapshot: name, body: { force } })
    return {
      json: { snapshot },
      xml: element('snapActivate', [identity('snapshot', snapshot)]),
      text: [`Snapshot activate: ${name}: Snap activated successfully`],
    }
  })
}

export const deactivateSnapshot: Command = async input => {
  const name = onlyWord(input.words)
  const question = 'Deactivating snap will make its data inaccessible. Do you want to continue?'
  if (!sure(input, question)) return 0
  return reportSnapshot(input, 'snapshot deactivate', async () => {
    const snapshot = await input.api.call('deactivateSnapshot', { snapshot: name })
    return {
      json: { snapshot },
      xml: element('snapDeactivate', [identity('snapshot', snapshot)]),
      text: [`Snapshot deactivate: ${name}: Snap deactivated successfully`],
    }
  })
}

export const restoreSnapshot: Command = async input => {
  const force = input.words.length === 2 && input.words[1] === 'force'
  const name = onlyWord(force ? input.words.slice(0, 1) : input.words)
  const question = `Restoring discards every change to the volume since ${name}. Do you still want to continue?`
  if (!sure(input, question)) return 0
  return reportSnapshot(input, 'snapshot restore', async () => {
    const { snapshots } = await input.api.call('listSnapshots')
    const volume = await input.api.call('restoreSnapshot', { snapshot: name, query: { force } })
    const snapshot = snapshots.find(each => each.name === name)
    return {
      json: { volume, snapshot },
      xml: element('snapRestore', [
        identity('volume', volume),
        snapshot && identity('snapshot', snapshot),
      ]),
      text: [`Snapshot restore: ${name}: Snap restored successfully`],
    }
  })
}

export const cloneSnapshot: Command = async input => {
  const [name, snapshot, ...rest] = input.words
  const deadlineSeconds = takeDeadline(rest)
  if (name === undefined || snapshot === undefined || rest.length > 0) throw new UsageError('')
  checkName(name)
  return reportSnapshot(input, 'snapshot clone', async () => {
    const volume = await input.api.call('cloneSnapshot', {
      snapshot,
      body: { name, deadlineSeconds },
    })
    return {
      json: { volume },
      xml: element('CloneCreate', [identity('volume', volume)]),
      text: [`snapshot clone: success: Clone ${name} created successfully`],
    }
  })
}

export const deleteSnapshots: Command = async input => {
  const { api, options, terminal } = input
  const { scope, names } = deletionOf(input)
  if (!sure(input, `This deletes ${scope} for good. Do you still want to continue?`)) return 0
  return reportSnapshot(input, 'snapshot delete', async () => {
    const snapshots: SnapshotView[] = []
    const removed = (): string[] =>
      snapshots.slice(-1).map(({ name }) => `snapshot delete: ${name}: snap removed successfully`)
    for (const snapshot of await names()) {
      // Each line appears before the next deletion, which may fail.
      if (options.format === 'text') for (const line of removed()) terminal.out(line)
      snapshots.push(await api.call('deleteSnapshot', { snapshot }))
    }
    const elements = snapshots.map(({ name, id }) =>
      element('snapshot', [
        element('status', 'Success'),
        element('name', name),
        element('uuid', id),
      ]),
    )
    return {
      json: { snapshots },
      xml: element('snapDelete', [element('snapshots', elements)]),
      text: snapshots.length === 0 ? [NO_SNAPSHOTS] : removed(),
    }
  })
}

/** `scope` describes the snapshots that `snapshot delete` names. `names` lists them, oldest first. */
function deletionOf({ api, words }: CommandInput): {
  scope: string
  names: () => Promise<string[]>
} {
  const own = async (volume?: string): Promise<SnapshotView[]> => {
    const { snapshots } = await api.call('listSnapshots', { query: { volume } })
    return snapshots.filter(({ state }) => state !== 'foreign')
  }
  const [first = '', keyword, last = ''] = words
  if (words.length === 3 && keyword === 'through') {
    const scope = `${first}, ${last} and all snapshots of their volume between them`
    return { scope, names: async () => between(await own(), first, last) }
  }
  const { snapshot, volume } = parseSelection(words)
  if (snapshot === undefined && volume === undefined) throw new UsageError('')
  if (snapshot !== undefined && snapshot !== 'all')
    return { scope: snapshot, names: async () => [snapshot] }
  const scope = `all snapshots of ${volume ?? 'the pool'}`
  return { scope, names: async () => (await own(volume)).map(({ name }) => name) }
}

function between(all: readonly SnapshotView[], first: string, last: string): string[] {
  const missing = [first, last].find(name => !all.some(each => each.name === name))
  if (missing !== undefined) {
    const message = `Snapshot (${missing}) does not exist`
    throw new RefusedError(new ManagementError('SNAPSHOT_NOT_FOUND', message).body)
  }
  const volume = all.find(({ name }) => name === first)?.volume
  const names = all.filter(each => each.volume === volume).map(({ name }) => name)
  if (names.indexOf(last) >= names.indexOf(first))
    return names.slice(names.indexOf(first), names.indexOf(last) + 1)
  const message = `${last} is not a later snapshot of volume ${volume} than ${first}`
  throw new RefusedError(new ManagementError('REQUEST_INVALID', message).body)
}

function takeDeadline(words: string[]): number | undefined {
  if (words[0] !== 'deadline') return undefined
  const [, ...value] = words.splice(0, isUnit(words[2] ?? '') ? 3 : 2)
  return parseCount('deadline', value.join(' '), SNAPSHOT_DEADLINE_SECONDS_MAX, readDuration)
}

function onlyWord(words: readonly string[]): string {
  const [word] = words
  if (word === undefined || words.length > 1) throw new UsageError('')
  return word
}
