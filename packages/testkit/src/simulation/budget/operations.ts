/** The operations that have a budget. Each runs on a mount of a new volume with default options. */

import { assert, OpenFlag } from '@ashlar/core'
import { Task } from '../../kernel/task.ts'
import { DirectedVolume } from '../directed.ts'
import { makePlan, type Plan } from '../plan.ts'
import type { Meter, Tally } from './meter.ts'

const { CREAT, EXCL, RDWR, WRONLY } = OpenFlag
const PAGE = Buffer.alloc(4096, 'x')
/** The file of random reads and writes is large enough for a record of its changed ranges. */
const IMAGE_PAGES = 4096
const IMAGE_WRITE = Buffer.alloc(256 * PAGE.length, 'i')
/** Within this time, the client has released its eager locks and the bricks have synced. */
const SETTLE_MS = 4000
const LATENCY_MS = 0.1

const REPLICA_3 = { setSize: 3, disperse: undefined }
const DISPERSE_4_2 = { setSize: 6, disperse: { redundancy: 2, undoLog: 'sync' } } as const

interface Operation {
  readonly volume: Pick<Plan, 'setSize' | 'disperse'>
  readonly repeats: number
  /** Runs on another mount, so that the measured one has nothing cached. */
  readonly prepare?: (task: Task, repeats: number) => Promise<void>
  /** Returns the function that runs the operation for the nth time. */
  readonly begin: (task: Task) => Promise<(n: number) => Promise<unknown>>
}

/** No page follows its predecessor. */
const offsetOf = (n: number): number => ((5 + 1237 * n) % IMAGE_PAGES) * PAGE.length

async function createImage(task: Task): Promise<void> {
  const fd = await task.open('/d/image', WRONLY | CREAT)
  for (let at = 0; at < IMAGE_PAGES * PAGE.length; at += IMAGE_WRITE.length)
    await task.write(fd, IMAGE_WRITE, at)
  await task.fsync(fd)
  await task.close(fd)
}

async function create(
  task: Task,
  n: number,
  finish?: (fd: number) => Promise<void>,
): Promise<void> {
  const fd = await task.open(`/d/${n}`, WRONLY | CREAT | EXCL)
  await task.write(fd, PAGE, 0)
  await finish?.(fd)
  await task.close(fd)
}

/** The calls that tar makes as root. */
function unpack(task: Task, n: number): Promise<void> {
  return create(task, n, async fd => {
    await task.utimes(fd, 1_600_000_000)
    await task.chown(fd, 0, 0)
    await task.chmod(fd, 0o644)
  })
}

const repeating =
  (step: (task: Task, n: number) => Promise<void>) =>
  async (task: Task, repeats: number): Promise<void> => {
    for (let n = 0; n < repeats; n++) await step(task, n)
  }

export const OPERATIONS: Readonly<Record<string, Operation>> = {
  'random read': {
    volume: REPLICA_3,
    repeats: 32,
    prepare: createImage,
    async begin(task) {
      const fd = await task.open('/d/image', RDWR)
      // The kernel's model reads ahead up to the next cached page. Backwards, it reads single pages.
      return async n => {
        const data = await task.read(fd, PAGE.length, (IMAGE_PAGES - 1 - n) * PAGE.length)
        assert(data.equals(IMAGE_WRITE.subarray(0, PAGE.length)), 'a read returns its page')
      }
    },
  },
  'random write': {
    volume: REPLICA_3,
    repeats: 128,
    prepare: createImage,
    async begin(task) {
      const fd = await task.open('/d/image', RDWR)
      return n => task.write(fd, PAGE, offsetOf(n))
    },
  },
  'untarred file': { volume: REPLICA_3, repeats: 16, begin: async task => n => unpack(task, n) },
  removal: {
    volume: REPLICA_3,
    repeats: 16,
    prepare: repeating(create),
    async begin(task) {
      await task.readdir('/d')
      return n => task.unlink(`/d/${n}`)
    },
  },
  'dispersed create': {
    volume: DISPERSE_4_2,
    repeats: 16,
    begin: async task => n => create(task, n),
  },
  'dispersed rmdir': {
    volume: DISPERSE_4_2,
    repeats: 16,
    prepare: repeating((task, n) => task.mkdir(`/d/${n}`)),
    async begin(task) {
      await task.readdir('/d')
      return n => task.rmdir(`/d/${n}`)
    },
  },
}

/** Returns the cost of one operation for the client, and for one brick on average. */
export async function costOf(
  meter: Meter,
  { volume, repeats, prepare, begin }: Operation,
): Promise<{ client: Tally; brick: Tally }> {
  const defaults = { volumeOptions: {}, options: {}, timeouts: {}, fileSystem: 'xfs' } as const
  const plan = { ...makePlan(1, { shape: 'replica-3' }), ...defaults, ...volume, clients: 0 }
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  Object.assign(cluster.network.delays, { low: LATENCY_MS, high: LATENCY_MS })

  const other = await rig.mount()
  const preparer = new Task(other.mount.kernel)
  await rig.finish(preparer.mkdir('/d').then(() => prepare?.(preparer, repeats)))
  await rig.pass(SETTLE_MS)
  cluster.stopClient(other, true)

  const measured = await rig.mount()
  const run = await rig.finish(begin(new Task(measured.mount.kernel)))
  const { client, bricks } = await meter.measure(cluster, measured, async () => {
    for (let n = 0; n < repeats; n++) await rig.finish(run(n))
    await rig.pass(SETTLE_MS)
  })
  if (cluster.hosts.bugs.length > 0) throw new Error(cluster.hosts.bugs.join('\n'))
  return { client: divided(client, repeats), brick: divided(bricks, repeats * volume.setSize) }
}

function divided({ counts, functions }: Tally, by: number): Tally {
  const each = <K>([key, count]: [K, number]): [K, number] => [key, Number((count / by).toFixed(2))]
  return {
    counts: Object.fromEntries(Object.entries(counts).map(each)) as Tally['counts'],
    functions: new Map(functions.entries().map(each)),
  }
}
