/** Workloads on the contents of files: overwrites, appends, saving by rename, and files at rest. */

import { TORN, ZEROS } from '../agent/stamps.ts'
import { type Client, MOUNT } from '../client.ts'
import type { Facts } from '../history.ts'
import { checkRead, numbers, type Workload } from './workload.ts'

const SHARD_BYTES = 4 * 1024 ** 2
const BLOCK_BYTES = 4096
const IMAGES = numbers(4).map(n => `blocks/image${n}`)
/** The later blocks start as holes, in other stripes. The last one extends the file by a shard. */
const offsetsOf = (image: string): number[] => [
  0,
  BLOCK_BYTES,
  33 * BLOCK_BYTES,
  image === IMAGES[0] ? SHARD_BYTES : 70 * BLOCK_BYTES,
]
const LOG = 'appends/log'
/** Not a multiple of a page or a stripe. */
const RECORD_BYTES = 700
const DOCUMENTS = numbers(8).map(n => `saves/document${n}`)
export const ARCHIVED = numbers(8).map(n => `archive/file${n}`)
/** One for each client. */
export const DRAFTS = numbers(2).map(n => `drafts/file${n}`)
export const DRAFT_BYTES = 5000

async function createAll(client: Client, paths: readonly string[], bytes: number): Promise<Facts> {
  for (const path of paths) await client.call('create', `${MOUNT}/${path}`, { stamp: path, bytes })
  return Object.fromEntries(paths.map(path => [path, path]))
}

async function readAll(client: Client, root: string, paths: readonly string[]): Promise<Facts> {
  const facts: Facts = {}
  for (const path of paths) facts[path] = await client.call('readStamp', `${root}/${path}`)
  return facts
}

/** Synced overwrites, as of a database or a VM. */
export const blocks: Workload = {
  async prepare(client) {
    await createAll(client, IMAGES, BLOCK_BYTES)
    return Object.fromEntries(
      IMAGES.flatMap(image =>
        offsetsOf(image).map(at => [`${image} at ${at}`, at === 0 ? image : ZEROS]),
      ),
    )
  },
  async actors(context) {
    const { history, random, clients, syncMethod, newStamp } = context
    return clients.map((client, index) => ({
      client,
      async step() {
        const image = random.pick(IMAGES.filter((_, n) => n % clients.length === index))
        const [path, stamp] = [`${MOUNT}/${image}`, newStamp()]
        const [written, read] = [random.pick(offsetsOf(image)), random.pick(offsetsOf(image))]
        const write = { value: stamp, partial: TORN, isSynced: true }
        await history.record({ [`${image} at ${written}`]: write }, () =>
          client.call('overwrite', path, written, { stamp, bytes: BLOCK_BYTES }, syncMethod),
        )
        await checkRead(context, client, `${image} at ${read}`, async reader =>
          (await reader.call('readBlocks', path, [read], BLOCK_BYTES)).join(),
        )
      },
    }))
  },
  async observe(client, root) {
    const facts: Facts = {}
    for (const image of IMAGES) {
      const offsets = offsetsOf(image)
      const stamps = await client.call('readBlocks', `${root}/${image}`, offsets, BLOCK_BYTES)
      for (const [n, stamp] of stamps.entries()) facts[`${image} at ${offsets[n]}`] = stamp
    }
    return facts
  },
}

/** Synced appends of numbered records. The fact is the number of intact records. */
export const appends: Workload = {
  async prepare(client) {
    await client.call('truncate', `${MOUNT}/${LOG}`, 0)
    return { [LOG]: '0' }
  },
  async actors({ history, random, clients, facts, syncMethod }) {
    const [client, path] = [random.pick(clients), `${MOUNT}/${LOG}`]
    let count = Number.parseInt(facts[LOG] ?? '', 10)
    if (facts[LOG] !== String(count)) {
      const write = { value: String(count), isSynced: false }
      await history.record({ [LOG]: write }, () =>
        client.call('truncate', path, count * RECORD_BYTES),
      )
    }
    const step = (): Promise<void> => {
      const record = { stamp: String(count), bytes: RECORD_BYTES }
      const write = { partial: `${count} and 1 damaged`, value: String(++count), isSynced: true }
      return history.record({ [LOG]: write }, () => client.call('append', path, record, syncMethod))
    }
    return [{ client, step }]
  },
  async observe(client, root) {
    const stamps = await client.call('readRecords', `${root}/${LOG}`, RECORD_BYTES)
    const intact = stamps.findIndex((stamp, n) => stamp !== String(n))
    return {
      [LOG]: intact < 0 ? String(stamps.length) : `${intact} and ${stamps.length - intact} damaged`,
    }
  },
}

/** Write, fsync and rename. A document is always whole, whether or not its directory was synced. */
export const saves: Workload = {
  prepare: client => createAll(client, DOCUMENTS, 100),
  async actors(context) {
    const { history, random, clients, isQuiet, newStamp } = context
    const client = random.pick(clients)
    const step = async (): Promise<void> => {
      const batch = DOCUMENTS.filter(() => random.chance(0.3)).map(key => ({
        key,
        stamp: newStamp(),
      }))
      for (const { key, stamp } of batch) {
        const holeBytes = key === DOCUMENTS[0] ? SHARD_BYTES - 50 : 0
        const bytes = random.pick([100, 5000, 200_000])
        await client.call('create', `${MOUNT}/saves/${stamp}`, { stamp, bytes, holeBytes })
      }
      for (const { key, stamp } of batch) {
        const isSynced = !isQuiet && random.chance(0.5)
        await history.record({ [key]: { value: stamp, isSynced } }, async () => {
          await client.call('rename', `${MOUNT}/saves/${stamp}`, `${MOUNT}/${key}`)
          if (isSynced) await client.call('fsync', `${MOUNT}/saves`)
        })
      }
      // On another client, the open of a name that was just replaced may fail with ESTALE.
      const key = random.pick(DOCUMENTS)
      await checkRead({ ...context, clients: [client] }, client, key, () =>
        client.call('readStamp', `${MOUNT}/${key}`),
      )
    }
    return [{ client, step }]
  },
  observe: (client, root) => readAll(client, root, DOCUMENTS),
}

/** Files that never change. They get signatures, and can rot. */
export const archive: Workload = {
  prepare: client => createAll(client, ARCHIVED, 20_000),
  actors: async () => [],
  observe: (client, root) => readAll(client, root, ARCHIVED),
}

/** Files that `Survivors` overwrites just before a blackout, and syncs after it. */
export const drafts: Workload = {
  prepare: client => createAll(client, DRAFTS, DRAFT_BYTES),
  actors: async () => [],
  observe: (client, root) => readAll(client, root, DRAFTS),
}
