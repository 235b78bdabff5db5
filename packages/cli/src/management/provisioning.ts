/** `gluster storage`, `volume provision` and `volume grow`: volumes by size. */

import {
  admissionAdvice,
  type GrowthPlan,
  movementText,
  type PlanRequest,
  type StorageView,
  type VolumePlan,
} from '@ashlar/contract'
import { RefusedError } from '../api-client.ts'
import { parseBricks } from '../brick-words.ts'
import { type Command, type CommandInput, UsageError } from '../command.ts'
import type { GrammarRow } from '../grammar.ts'
import { exitStatusOf, waitIfAsked } from '../jobs/wait.ts'
import { report, table } from './output.ts'
import { parseSize, sizeText } from '../sizes.ts'
import { countOf, joinUnits, keywords } from './words.ts'

const COUNTS = ['replica', 'arbiter', 'disperse', 'redundancy', 'stripe', 'distribute']
const NOT_A_QUOTA = 'The size guides placement and is not a quota.'
const A_QUOTA = 'The size is a quota.'

const addStorage: Command = input => {
  const [place] = parseBricks(input.words.slice(0, 1))
  if (place === undefined) throw new UsageError('')
  const force = keywords(input.words.slice(1), { flags: ['force'] }).has('force')
  const request = input.api.call('registerStorage', { body: { ...place, force } })
  return report(input, { title: 'storage add', key: 'storage' }, request, storage => [
    `storage add: success: ${sizeText(storage.availableBytes)} available`,
  ])
}

const listStorage: Command = input => {
  keywords(input.words, {})
  const request = input.api.call('listStorage')
  return report(input, { title: 'storage list', key: 'storage' }, request, all =>
    table([
      ['Storage', 'Online', 'Size', 'Allocated', 'Available', 'Bricks'],
      ...all.map(({ host, path, online, capacity, allocatedBytes, availableBytes, bricks }) => [
        `${host}:${path}`,
        online ? 'yes' : 'no',
        ...[capacity?.totalBytes, allocatedBytes, availableBytes].map(sizeText),
        String(bricks),
      ]),
    ]),
  )
}

const removeStorage: Command = input => {
  const [name, ...rest] = input.words
  if (name === undefined || rest.length > 0) throw new UsageError('')
  return report(input, { title: 'storage remove', key: 'storage' }, unregister(input, name), () => [
    'storage remove: success',
  ])
}

async function unregister({ api }: CommandInput, name: string): Promise<StorageView> {
  const all = await api.call('listStorage')
  const found = all.find(({ host, path }) => `${host}:${path}` === name.replace(/(?<!:)\/+$/, ''))
  if (found !== undefined) return api.call('unregisterStorage', { id: found.id })
  const message = `${name} is not registered; see 'gluster storage list'`
  throw new RefusedError({ code: 'STORAGE_NOT_FOUND', message, exitStatus: 1 })
}

const provision: Command = input => {
  const [name = '', type, size, ...rest] = joinUnits(input.words)
  if (size === undefined) throw new UsageError('')
  const given = keywords(rest, { valued: COUNTS, flags: ['limit', 'dry-run'] })
  const limit = given.has('limit')
  const meaning = limit ? A_QUOTA : NOT_A_QUOTA
  const counts = Object.fromEntries(COUNTS.map(count => [count, countOf(given, count)]))
  // glusterd validates the type, and lists the valid ones.
  const body = {
    name,
    type: type as PlanRequest['type'],
    sizeBytes: parseSize(input, size),
    limit,
    ...counts,
  }
  const title = `volume provision: ${name}`
  if (given.has('dry-run')) {
    const plan = input.api.call('planVolume', { body })
    return report(input, { title, key: 'plan' }, plan, reply => planLines(reply, meaning))
  }
  const request = input.api.call('provisionVolume', { body })
  return report(input, { title, key: 'result' }, request, ({ volume }) => [
    `${title}: success. ${meaning}`,
    ...volume.bricks.map(({ host, path }, index) => `Brick${index + 1}: ${host}:${path}`),
    ...[admissionAdvice(volume)].filter(advice => advice !== undefined),
  ])
}

const grow: Command = async input => {
  const [name = '', size, ...rest] = joinUnits(input.words)
  if (size === undefined) throw new UsageError('')
  const given = keywords(rest, { valued: ['distribute'], flags: ['no-rebalance', 'dry-run'] })
  const body = {
    bySizeBytes: parseSize(input, size),
    distribute: countOf(given, 'distribute'),
    rebalance: !given.has('no-rebalance'),
  }
  const title = `volume grow: ${name}`
  const preview = (): Promise<GrowthPlan> => input.api.call('planGrowth', { name, body })
  if (given.has('dry-run')) {
    return report(input, { title, key: 'plan' }, preview(), plan => [
      `New size: ${sizeText(plan.sizeBytes)}`,
      ...plan.bricks.map(({ host, path }) => `New brick: ${host}:${path}`),
      ...(plan.limitBytes === undefined ? [] : [`New quota: ${sizeText(plan.limitBytes)}`]),
      growthText(plan),
    ])
  }
  const announce = async (): Promise<void> => {
    if (input.options.format !== 'text') return
    try {
      const plan = await preview()
      if (plan.bricks.length > 0) input.terminal.out(growthText(plan))
    } catch (error) {
      // The growth itself reports the cause.
      if (!(error instanceof RefusedError)) throw error
    }
  }
  const request = announce().then(() => input.api.call('growVolume', { name, body }))
  let jobStatus = 0
  const ended = request.then(async result => {
    const job = { ...result.job, ...(await waitIfAsked(input, result.job)) }
    jobStatus = exitStatusOf(input, { ...job, kind: 'rebalance' })
    return { ...result, job }
  })
  const status = await report(input, { title, key: 'result' }, ended, ({ sizeBytes, job }) => [
    `${title}: success: ${sizeText(sizeBytes)}, ${job.created.brickIds.length} new bricks`,
    ...(job.state === 'running'
      ? [`Follow it with 'gluster volume rebalance ${name} status'.`]
      : []),
    ...(jobStatus === 0
      ? []
      : [`Its rebalance is incomplete. See 'gluster volume rebalance ${name} status'.`]),
  ])
  return status || jobStatus
}

function growthText({ bricks, expectedMove }: GrowthPlan): string {
  if (bricks.length === 0) return 'The present bricks have room, so no data moves.'
  return movementText(expectedMove)
}

function planLines({ type, usableBytes, summary, bricks }: VolumePlan, meaning: string): string[] {
  return [
    `Type: ${type}`,
    `Usable space: ${sizeText(usableBytes)}. ${meaning}`,
    summary,
    '',
    ...table([
      ['Set', 'Brick', 'Free'],
      ...bricks.map(({ set, host, path, arbiter, freeBytes }) => [
        String(set),
        `${host}:${path}${arbiter ? ' (arbiter)' : ''}`,
        sizeText(freeBytes),
      ]),
    ]),
  ]
}

export const PROVISIONING_ROWS: readonly GrammarRow[] = [
  {
    words: 'storage add',
    pattern: 'storage add <HOSTNAME>:<DIRECTORY> [force]',
    help: 'let the pool create bricks in a directory; force accepts the root file system',
    helpClass: 'storage',
    run: addStorage,
  },
  {
    words: 'storage list',
    pattern: 'storage list',
    help: 'show the registered directories and their space',
    helpClass: 'storage',
    run: listStorage,
  },
  {
    words: 'storage remove',
    pattern: 'storage remove <HOSTNAME>:<DIRECTORY>',
    help: 'create no further bricks in a directory',
    helpClass: 'storage',
    run: removeStorage,
  },
  {
    words: 'volume provision',
    pattern: `volume provision <NEW-VOLNAME> <TYPE> <SIZE> [{${COUNTS.join('|')}} <COUNT>]... [limit] [dry-run]`,
    help: 'create and start a volume on registered storage; the size guides placement, and with limit it is a quota',
    helpClass: 'storage',
    spelledOut: true,
    run: provision,
  },
  {
    words: 'volume grow',
    pattern: 'volume grow <VOLNAME> <SIZE> [distribute <COUNT>] [no-rebalance] [dry-run]',
    help: 'raise the size of a volume by SIZE, adding bricks if the present ones lack the room; dry-run shows them, and how much data would move',
    helpClass: 'storage',
    run: grow,
  },
]
