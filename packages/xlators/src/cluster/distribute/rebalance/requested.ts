/**
 * RequestedMigrations: moves a file to its hashed subvolume when root sets `MIGRATE_DATA` on it.
 * Facts: `dht_setxattr`, xlators/cluster/dht/src/dht-common.c.
 *
 * The migrator is a separate client of the bricks, as the rebalance process is. In the caller's graph
 * it would share the eager lock with the caller's writes, and its read fence would not wait for them.
 */

import {
  assert,
  type Ctx,
  type Dict,
  entryLoc,
  Errno,
  failure,
  type Graph,
  type Inode,
  inodeLoc,
  type Loc,
  Mutex,
  type Reply,
  type Subvolume,
  type Timer,
  type Xlator,
} from '@ashlar/core'
import { lookup } from '../lookup.ts'
import { type Distribution, namelessLoc } from '../volume.ts'
import { chooseDestination } from './files.ts'
import { migrate } from './migrate.ts'
import { REBALANCE_CTX } from './rebalancer.ts'
import { JobEnded, Retrier, uncertainSetsOf } from './retry.ts'
import { MigrationError, unlessGone } from './steps.ts'

/** With the value `force`, the file also moves to a subvolume that is fuller than its source. */
export const MIGRATE_DATA = 'trusted.distribute.migrate-data'

/** How long a request waits for the bricks before it fails with ENOTCONN. */
const OUTAGE_MS_MAX = 10_000
/** The migrator stays connected this long, because scripts request one file after another. */
const IDLE_MS = 5000

type DistributionOf = (xlator: Xlator) => Distribution | undefined

interface Migrator {
  readonly graph: Graph
  readonly volume: Distribution
}

export class RequestedMigrations {
  /** The caller's distribute. */
  readonly #client: Distribution
  readonly #distributionOf: DistributionOf
  /** Serializes migrations, and the start and stop of the migrator. */
  readonly #mutex = new Mutex()
  #migrator: Migrator | undefined
  #idle: Timer | undefined

  constructor(client: Distribution, distributionOf: DistributionOf) {
    this.#client = client
    this.#distributionOf = distributionOf
  }

  /** Replies when the file has moved. EEXIST: it already is on its hashed subvolume. */
  async run(ctx: Ctx, file: Inode, xattrs: Dict): Promise<Reply<'setxattr'>> {
    const { self, single, ended } = this.#client
    if (ctx.uid !== 0) return failure(Errno.EPERM)
    if (file.isDirectory) return failure(Errno.EOPNOTSUPP)
    if (single) return failure(Errno.EEXIST)
    const force = xattrs.getString(MIGRATE_DATA) === 'force'
    return this.#mutex.run(async () => {
      if (ended.signal.aborted) return failure(Errno.ENOTCONN)
      this.#idle?.cancel()
      this.#migrator ??= await this.#connect()
      if (this.#migrator === undefined) return failure(Errno.EPERM)
      try {
        return await this.#migrate(this.#migrator, file, force)
      } catch (error) {
        if (!(error instanceof JobEnded || error instanceof MigrationError)) throw error
        self.env.log.warning('migration failed', { path: file.path(), reason: error.message })
        return failure(errnoFor(error))
      } finally {
        this.#idle = self.env.clock.after(IDLE_MS, () => this.disconnect())
      }
    })
  }

  /** Stops the migrator after the pending requests. The next one starts with the current options. */
  disconnect(): void {
    void this.#mutex.run(async () => {
      this.#idle?.cancel()
      await this.#migrator?.graph.stop()
      this.#migrator = undefined
    })
  }

  /**
   * Returns undefined without the volume's password. The bricks would then treat the migrator as a
   * user, and WORM or squashing could stop it after the commit point.
   */
  async #connect(): Promise<Migrator | undefined> {
    const { self } = this.#client
    const role = { name: 'rebalance', clientPid: REBALANCE_CTX.pid }
    const graph = self.graph.separateClient(self.name, role)
    if (!graph.volfile.nodes.some(({ options }) => options.has('password'))) return undefined
    const volume = this.#distributionOf(graph.xlator(self.name) as Xlator)
    assert(volume !== undefined, 'the top of the migrator is distribute')
    await graph.start()
    return { graph, volume }
  }

  /** Throws JobEnded or MigrationError. */
  async #migrate(
    { graph, volume }: Migrator,
    file: Inode,
    force: boolean,
  ): Promise<Reply<'setxattr'>> {
    const { signal } = this.#client.ended
    const retrier = new Retrier(volume, () => uncertainSetsOf(graph), signal, OUTAGE_MS_MAX)
    const result = await retrier.run(async requireStable => {
      const name = await resolve(volume, file)
      if (name === undefined) return failure(Errno.ESTALE)
      using _inode = name.inode
      return await this.#attempt(volume, name, force, requireStable)
    })
    if (result instanceof MigrationError) throw result
    return result
  }

  async #attempt(
    volume: Distribution,
    name: Loc,
    force: boolean,
    requireStable: () => void,
  ): Promise<Reply<'setxattr'>> {
    const source = volume.placed(name.inode)?.cached
    const hashed = volume.hashedChild(name.parent, name.name)
    if (source === undefined || hashed === undefined) return failure(Errno.EINVAL)
    if (source === hashed) return failure(Errno.EEXIST)
    this.#requireStaying(hashed)
    await volume.space.refresh()
    const size = await migrate(volume, REBALANCE_CTX, {
      inode: name.inode,
      source,
      hashed,
      names: [name],
      signal: this.#client.ended.signal,
      requireStable: () => {
        requireStable()
        this.#requireStaying(hashed)
      },
      destinationFor: ({ stat }) =>
        chooseDestination(volume, { kind: 'rebalance', force }, { source, hashed }, stat),
      copied: () => {},
    })
    if (size === undefined)
      throw new MigrationError('retry', 'it was renamed or migrated meanwhile')
    return { ok: true }
  }

  /** A file that arrives after the last pass of remove-brick would be lost with the brick. */
  #requireStaying({ name }: Subvolume): void {
    if (this.#client.decommissioned.has(name))
      throw new MigrationError('skipped', `${name} is being removed`)
  }
}

/**
 * Looks up the caller's `file` and its directory's current layout in the migrator's graph. The inode
 * of the result is referenced. Returns undefined if no cached entry still leads to the file.
 */
async function resolve(volume: Distribution, file: Inode): Promise<Loc | undefined> {
  const { inodes } = volume.self
  for (const { parent, name } of Array.from(file.dentries)) {
    const loc = namelessLoc(inodeLoc(inodes.find(parent.gfid) ?? inodes.create()), parent.gfid)
    const above = await unlessGone('lookup', lookup(volume, REBALANCE_CTX, { loc }))
    if (above === undefined) continue
    const directory = inodes.link(loc.inode, above.stat)
    const entry = entryLoc(directory, name, inodes.find(file.gfid) ?? inodes.create())
    const found = await unlessGone('lookup', lookup(volume, REBALANCE_CTX, { loc: entry }))
    if (found?.stat.gfid !== file.gfid) continue
    return entryLoc(
      directory,
      name,
      inodes.ref(inodes.link(entry.inode, found.stat, directory, name)),
    )
  }
  return undefined
}

function errnoFor(error: JobEnded | MigrationError): number {
  if (!(error instanceof MigrationError)) return Errno.ENOTCONN
  // The caller would take the EEXIST of a failed step to mean that the file is in place.
  if (error.verdict === 'failed' || error.errno === Errno.EEXIST) return Errno.EIO
  return error.errno ?? Errno.EBUSY
}
