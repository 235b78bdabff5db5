/** Builds a brick's tree of a snapshot from the other bricks of its set. */

import {
  Crawler,
  forEachConcurrently,
  type Gfid,
  gfidText,
  ROOT_GFID,
  type Subdirectory,
  type Visit,
  xattrRules,
} from '@ashlar/core'
import {
  AFR_PREFIX,
  ChangeKind,
  decodeCounters,
  EC_DIRTY_KEY,
  EC_VERSION_KEY,
  encodeDelta,
  isZero,
  timesShowChanges,
  UNKNOWN_LOSS,
  ZERO_PAIR,
} from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { closing } from '../../closing.ts'
import {
  BAD_FILE_KEY,
  encodeSignature,
  encodeVersion,
  FIRST_VERSION,
  SIGNATURE_KEY,
  VERSION_KEY,
} from '../bitrot/format.ts'
import { storedStamp } from '../bitrot/state.ts'
import { gfidFrom, isDirectory, locate, type Located, must, openFile } from '../disk.ts'
import { writeAttributes } from '../mirror/attributes.ts'
import { Destination } from '../mirror/destination.ts'
import { Omissions, type Omitted } from '../mirror/omissions.ts'
import { isRegular } from '../posix/brick.ts'
import { MDATA_KEY } from '../posix/mdata.ts'
import { createTree, openTree } from '../posix/setup.ts'
import type { Tree } from '../posix/tree.ts'
import { markSynced, syncTree } from '../snapshot/brick-state.ts'
import {
  completePath,
  createHome,
  discard,
  listSnapshots,
  moveTree,
  readRecord,
  rebuildPath,
  syncHome,
  writeRecord,
} from '../snapshot/layout.ts'
import type { SnapshotMethod } from '../snapshot/protocol.ts'
import { writeReservations } from '../snapshot/reservations.ts'
import { methodOf, NoSpaceError, requireSpace } from '../snapshot/space.ts'
import { fillFile, seedFile } from './file-fill.ts'
import { fragmentStateOf, freshAmong, xattrOf } from './freshness.ts'
import { LogFill } from './log-fill.ts'
import {
  describe,
  type Description,
  type ListedEntry,
  mayBeInFlight,
  type ReadResults,
} from './reader.ts'
import {
  callHolder,
  describeAll,
  healReserveOf,
  ObjectError,
  requireFresh,
  type SnapshotHeal,
  type Source,
  TornError,
} from './sources.ts'

const PARALLEL_FILES = 8
const BATCH_ENTRIES = 128
/** File times come from other clocks than the time of a cut. */
const CLOCK_MARGIN_S = 2

/** The rebuilt snapshot that is closest in time. */
interface Neighbour {
  readonly tree: Tree
  /** A file with an earlier mtime was not being written at either cut. */
  readonly restedBefore: number
}

/** `cut`: the second of the snapshot. The brick has the snapshot afterwards, unless objects have `failed`. */
export async function rebuildSnapshot(
  heal: SnapshotHeal,
  cut: number,
): Promise<{ method: SnapshotMethod; failed: Omitted; torn: Omitted }> {
  const { env, brickPath, id, brick } = heal
  const method = methodOf(brickPath) === 'copy' ? 'copy' : 'reflink'
  const [nearest] = listSnapshots(brickPath)
    .snapshots.flatMap(other => {
      const { rebuilt } = readRecord(completePath(brickPath, other), env.log) ?? {}
      return rebuilt?.brick === brick ? [{ id: other, cut: rebuilt.cut }] : []
    })
    .sort((a, b) => Math.abs(a.cut - cut) - Math.abs(b.cut - cut))
  createHome(brickPath)
  const path = rebuildPath(brickPath, id)
  sys.mkdirSync(path, { mode: 0o700, recursive: true })
  using target = createTree(path)
  using log = new LogFill(path, env)
  using live = openTree(brickPath)
  using tree = nearest && openTree(completePath(brickPath, nearest.id))
  const neighbour = tree && {
    tree,
    restedBefore: Math.min(cut, nearest?.cut ?? 0) - CLOCK_MARGIN_S,
  }
  const { failed, torn } = await new Rebuild(heal, { target, log }, live, neighbour)
    .run()
    .catch((error: unknown) => {
      // A tree that cannot be completed must not keep the brick full.
      if (error instanceof NoSpaceError) discard(brickPath, path)
      throw error
    })
  if (failed.count > 0) return { method, failed, torn }
  log.seal()
  await markSynced(target, env.random)
  writeRecord(path, { method, since: 0, rebuilt: { brick, cut } })
  await syncTree(target)
  // A tree that the pool does not count may be unsettled, or another brick's.
  discard(brickPath, completePath(brickPath, id))
  moveTree(path, completePath(brickPath, id))
  await syncHome(brickPath)
  return { method, failed, torn }
}

class Rebuild {
  readonly #heal: SnapshotHeal
  readonly #target: Tree
  readonly #log: LogFill
  readonly #live: Tree
  readonly #neighbour: Neighbour | undefined
  readonly #destination: Destination
  readonly #failed = new Omissions()
  /** The files that have a placeholder instead of a fragment. */
  readonly #torn = new Omissions()
  readonly #stamp: string
  #files = 0
  #bytes = 0

  constructor(
    heal: SnapshotHeal,
    { target, log }: { target: Tree; log: LogFill },
    live: Tree,
    neighbour: Neighbour | undefined,
  ) {
    this.#heal = heal
    this.#target = target
    this.#log = log
    this.#live = live
    this.#neighbour = neighbour
    this.#destination = new Destination(target, heal.env.random, () => this.#step(0))
    this.#stamp = storedStamp(live.root, heal.env.log) ?? ''
  }

  async run(): Promise<{ failed: Omitted; torn: Omitted }> {
    const { namespace, handlers } = this.#destination
    namespace.open()
    await handlers.clearIndices({}, undefined)
    await new Crawler<Gfid>({
      visit: gfid => this.#attempt(gfid, '', () => this.#visit(gfid)),
    }).run(ROOT_GFID)
    while (!namespace.purge());
    namespace.close()
    this.#step(0)
    return { failed: this.#failed.report(), torn: this.#torn.report() }
  }

  readonly #step = (bytes: number): void => {
    requireSpace(this.#target.root, bytes, healReserveOf)
    this.#heal.onProgress({ files: this.#files, bytes: this.#bytes })
  }

  async #attempt<T>(parent: Gfid, name: string, work: () => Promise<T>): Promise<T | undefined> {
    try {
      return await work()
    } catch (error) {
      if (!(error instanceof ObjectError)) throw error
      const path = `${this.#target.handles.pathOf(parent)?.replace(/\/$/, '')}/${name}`
      // A holder that is down may have the missing fragment.
      const list = error instanceof TornError && this.#heal.absent === 0 ? this.#torn : this.#failed
      list.add({ parent, name, path, reason: error.message })
      this.#heal.env.log.warning('a file of a snapshot cannot be rebuilt', {
        path,
        reason: error.message,
      })
      return undefined
    }
  }

  async #visit(gfid: Gfid): Promise<Visit<Gfid>> {
    const all = await describeAll(this.#heal, gfidText(gfid))
    const fresh = requireFresh(this.#heal, all, ChangeKind.ENTRY)
    const entries = await this.#entriesOf(gfid, fresh)
    const subdirectories: Subdirectory<Gfid>[] = []
    for (let at = 0; at < entries.length; at += BATCH_ENTRIES) {
      const batch = entries.slice(at, at + BATCH_ENTRIES)
      this.#step(0)
      const results = this.#destination.namespace.apply(gfid, batch)
      if (results?.every(({ outcome }) => outcome !== 'retry') !== true)
        throw new ObjectError('the bricks disagree on the place of a directory')
      // Two hard links must not be filled concurrently.
      const files = new Map<Gfid, string>()
      for (const { name, object } of batch) {
        if (isDirectory(object.mode)) subdirectories.push([name, gfidFrom(object.gfid)])
        else files.set(gfidFrom(object.gfid), name)
      }
      const errors: unknown[] = []
      await forEachConcurrently([...files], PARALLEL_FILES, async ([file, name]) => {
        if (errors.length === 0)
          await this.#attempt(gfid, name, () => this.#copyFile(file)).catch(error =>
            errors.push(error),
          )
      })
      if (errors.length > 0) throw errors[0]
    }
    await this.#finish(gfid, all, fresh[0], undefined)
    return { subdirectories }
  }

  /** An entry on fewer bricks than a read needs is the remnant of an interrupted change. */
  async #entriesOf(gfid: Gfid, fresh: readonly Source[]): Promise<ListedEntry[]> {
    const votes = new Map<string, { entry: ListedEntry; count: number }>()
    for (const { brick } of fresh) {
      for (let offset: number | null = 0; offset !== null;) {
        const { value }: { value: ReadResults['list'] } = await callHolder(this.#heal, brick, {
          action: 'list',
          gfid: gfidText(gfid),
          offset,
        })
        for (const entry of value.entries) {
          const key = entry.object.gfid + entry.name
          votes.set(key, { entry, count: (votes.get(key)?.count ?? 0) + 1 })
        }
        offset = value.next
      }
    }
    const {
      absent,
      set: { fragments = 1 },
    } = this.#heal
    if ([...votes.values()].some(({ count }) => count < fragments && count + absent >= fragments))
      throw new ObjectError('an entry of it depends on a brick that is down')
    const entries = [...votes.values()]
      .filter(({ count }) => count >= fragments)
      .map(({ entry }) => entry)
    if (new Set(entries.map(({ name }) => name)).size < entries.length)
      throw new ObjectError('an entry of it is in split-brain')
    return entries
  }

  async #copyFile(gfid: Gfid): Promise<void> {
    const heal = this.#heal
    const all = await describeAll(heal, gfidText(gfid))
    const object = locate(this.#target, gfid) as Located
    try {
      await this.#copyObject(gfid, object, all)
    } catch (error) {
      if (error instanceof TornError) this.#leavePlaceholder(gfid, object, all[0] as Source)
      throw error
    }
  }

  /** An empty fragment with the healing bit. No client reads it, and self-heal fills it after a restore. */
  #leavePlaceholder(gfid: Gfid, object: Located, source: Source): void {
    const fd = openFile(this.#target, object.path, sys.O.RDWR)
    const emptied = sys.ftruncate(fd, 0)
    sys.close(fd)
    must(emptied, 'empty a file')
    const xattrs = new Map(source.xattrs)
    for (const name of [BAD_FILE_KEY, SIGNATURE_KEY, VERSION_KEY]) xattrs.delete(name)
    const state = encodeDelta({ version: ZERO_PAIR, healing: 1, size: 0 })
    for (const name of state.keys())
      xattrs.set(name, (state.getBytes(name) as Buffer).toString('base64'))
    writeAttributes(this.#target, object, { ...source, xattrs: [...xattrs] })
    must(this.#destination.index('xattrop').add(gfidText(gfid)), 'add to a heal index')
  }

  async #copyObject(gfid: Gfid, object: Located, all: readonly Source[]): Promise<void> {
    const heal = this.#heal
    const regular = isRegular(object.stat.mode)
    if (regular && hasTornState(heal, all)) throw new TornError()
    const fresh = requireFresh(heal, all, regular ? ChangeKind.DATA : ChangeKind.METADATA)
    const hasData = regular && heal.brick !== heal.set.arbiter
    const hash = hasData ? await this.#copyData(gfid, object, fresh) : undefined
    if (hasData) writeReservations(this.#target, gfid, fresh[0].reserved ?? [])
    await this.#finish(gfid, all, fresh[0], hash)
    this.#files += 1
    if (hasData) this.#bytes += fresh[0].size
  }

  /** Returns the hash for the file's signature. */
  async #copyData(
    gfid: Gfid,
    { path, stat }: Located,
    fresh: [Source, ...Source[]],
  ): Promise<string | undefined> {
    const [source] = fresh
    const fd = openFile(this.#target, path, sys.O.RDWR)
    using _fd = closing(fd)
    const fill = { heal: this.#heal, gfid: gfidText(gfid), fd, step: this.#step }
    const fillData = async (): Promise<string | undefined> =>
      (await this.#log.fill(fill, fresh)) ? undefined : fillFile(fill, fresh)
    if (stat.size > 0) return await fillData()
    const neighbour = this.#neighbour
    const object = neighbour && locate(neighbour.tree, gfid)
    const other = neighbour && object && describe(neighbour.tree, object)
    const seeded = await seedFile(fill, other ? neighbour.tree : this.#live, gfid, source.size)
    const unchanged =
      seeded &&
      other &&
      source.mtime < neighbour.restedBefore &&
      timesShowChanges(neighbour.restedBefore, source.timesLostAt ?? UNKNOWN_LOSS) &&
      isSameVersion(source, other)
    return unchanged && !fresh.some(mayBeInFlight) ? other.signed : await fillData()
  }

  /** `content`: the source of the data or the entries, which also has the times and a sharded file's size. */
  async #finish(
    gfid: Gfid,
    all: readonly Source[],
    content: Source,
    hash: string | undefined,
  ): Promise<void> {
    const heal = this.#heal
    const fresh = requireFresh(heal, all, ChangeKind.METADATA)
    const { mode, uid, gid, xattrs: stored } = fresh.includes(content) ? content : fresh[0]
    const xattrs = new Map([
      ...stored,
      ...content.xattrs.filter(([name]) => xattrRules(name).describesData),
    ])
    const blame = AFR_PREFIX + heal.brick
    for (const name of [blame, BAD_FILE_KEY, SIGNATURE_KEY, VERSION_KEY]) xattrs.delete(name)
    if (hash !== undefined) {
      xattrs.set(VERSION_KEY, encodeVersion(FIRST_VERSION, this.#stamp).toString('base64'))
      xattrs.set(SIGNATURE_KEY, encodeSignature(FIRST_VERSION, hash).toString('base64'))
    }
    writeAttributes(this.#target, locate(this.#target, gfid) as Located, {
      ...content,
      mode,
      uid,
      gid,
      xattrs: [...xattrs],
    })
    const isPending = [...xattrs].some(
      ([name, value]) =>
        (name.startsWith(AFR_PREFIX) || name === EC_DIRTY_KEY) &&
        Buffer.from(value, 'base64').some(Boolean),
    )
    if (isPending)
      must(this.#destination.index('xattrop').add(gfidText(gfid)), 'add to a heal index')
    for (const source of all)
      if (!isZero(decodeCounters(xattrOf(source, blame))))
        await callHolder(heal, source.brick, {
          action: 'absolve',
          gfid: gfidText(gfid),
          brick: heal.brick,
        })
  }
}

/** True if too few fragments match because of an earlier placeholder. */
function hasTornState({ set }: SnapshotHeal, all: readonly Source[]): boolean {
  if (set.fragments === undefined || freshAmong(set, all, ChangeKind.DATA).length > 0) return false
  const states = all.map(fragmentStateOf).filter(({ healing }) => !healing)
  return (
    all.length >= set.fragments &&
    states.every(({ dirty, version }) => dirty[0] !== 0 && version[0] === states[0]?.version[0])
  )
}

/** An application can set the mtime back, but not the ctime in `mdata`. */
function isSameVersion(source: Description, other: Description): boolean {
  const versionOf = (file: Description): string =>
    [
      file.size,
      file.mtime,
      file.mtimeNsec,
      ...[MDATA_KEY, EC_VERSION_KEY].map(name => xattrOf(file, name)?.toString('hex')),
    ].join()
  return (
    xattrOf(source, MDATA_KEY) !== undefined &&
    xattrOf(other, BAD_FILE_KEY) === undefined &&
    versionOf(source) === versionOf(other)
  )
}
