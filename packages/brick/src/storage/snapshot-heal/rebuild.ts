/** Builds a brick's tree of a snapshot from the other bricks of its set. */

import {
  Crawler,
  forEachConcurrently,
  type Gfid,
  gfidText,
  isBrickEntry,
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
  isZero,
  timesShowChanges,
  UNKNOWN_LOSS,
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
import { gfidFrom, isDirectory, locate, type Located, must, openFile, pagesOf } from '../disk.ts'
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
  publishRebuilt,
  readRecord,
  rebuildPath,
  writeRecord,
} from '../snapshot/layout.ts'
import type { SnapshotMethod } from '../snapshot/protocol.ts'
import { writeReservations } from '../snapshot/reservations.ts'
import { methodOf, NoSpaceError, requireSpace } from '../snapshot/space.ts'
import { currentEntries, doubtfulEntries } from './entries.ts'
import { fillFile, seedFile } from './file-fill.ts'
import { fragmentStateOf, freshAmong, xattrOf } from './freshness.ts'
import { LogFill } from './log-fill.ts'
import { describe, type Description, type ListedEntry, mayBeInFlight } from './reader.ts'
import {
  callHolder,
  describeAll,
  healReserveOf,
  NoSourceError,
  ObjectError,
  requireFresh,
  type SnapshotHeal,
  type Source,
  TornError,
} from './sources.ts'
import { standIn } from './stand-in.ts'

const PARALLEL_FILES = 8
const BATCH_ENTRIES = 128
/** File times come from other clocks than the time of a cut. */
const CLOCK_MARGIN_S = 2

/** The brick's stale tree of the snapshot, or else the rebuilt snapshot that is closest in time. */
interface Neighbour {
  readonly tree: Tree
  /** A file with an earlier mtime was not being written at either cut. */
  readonly restedBefore: number
}

export interface RebuildOutcome {
  readonly method: SnapshotMethod
  /** The objects that the tree has only as placeholders or stale copies, until another attempt. */
  readonly failed: Omitted
  /** Likewise, but no brick of the set has them. */
  readonly lost: Omitted
  /** The number of holders that were down. */
  readonly absent: number
  /** A holder was down, and may still blame this brick for objects that are current now. */
  readonly staysBlamed: boolean
}

/**
 * `cut`: the second of the snapshot. The brick has the snapshot afterwards. If its stale tree is among
 * the holders, the caller stops the readers of that tree, and then calls `publishRebuilt`.
 */
export async function rebuildSnapshot(heal: SnapshotHeal, cut: number): Promise<RebuildOutcome> {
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
  using own = heal.holders.has(brick) ? openTree(completePath(brickPath, id)) : undefined
  using tree = nearest && openTree(completePath(brickPath, nearest.id))
  const restedBefore = Math.min(cut, nearest?.cut ?? 0) - CLOCK_MARGIN_S
  const neighbour = own ? { tree: own, restedBefore: 0 } : tree && { tree, restedBefore }
  const outcome = await new Rebuild(heal, { target, log }, { live, own }, neighbour)
    .run()
    .catch((error: unknown) => {
      // A tree that cannot be completed must not keep the brick full.
      if (error instanceof NoSpaceError) discard(brickPath, path)
      throw error
    })
  log.seal()
  await markSynced(target, env.random)
  writeRecord(path, { method, since: 0, rebuilt: { brick, cut } })
  await syncTree(target)
  if (own === undefined) await publishRebuilt(brickPath, id)
  return { method, absent: heal.absent, ...outcome }
}

class Rebuild {
  readonly #heal: SnapshotHeal
  readonly #target: Tree
  readonly #log: LogFill
  readonly #live: Tree
  /** The brick's stale tree of this snapshot. */
  readonly #own: Tree | undefined
  readonly #neighbour: Neighbour | undefined
  readonly #destination: Destination
  readonly #failed = new Omissions()
  readonly #lost = new Omissions()
  readonly #directories = new Set<string>()
  #wasBlamed = false
  readonly #stamp: string
  #files = 0
  #bytes = 0

  constructor(
    heal: SnapshotHeal,
    { target, log }: { target: Tree; log: LogFill },
    { live, own }: { live: Tree; own: Tree | undefined },
    neighbour: Neighbour | undefined,
  ) {
    this.#heal = heal
    this.#target = target
    this.#log = log
    this.#live = live
    this.#own = own
    this.#neighbour = neighbour
    this.#destination = new Destination(target, heal.env.random, () => this.#step(0))
    this.#stamp = storedStamp(live.root, heal.env.log) ?? ''
  }

  async run(): Promise<Omit<RebuildOutcome, 'method' | 'absent'>> {
    const { namespace, handlers } = this.#destination
    namespace.open()
    await handlers.clearIndices({}, undefined)
    await new Crawler<Gfid>({ visit: gfid => this.#visit(gfid) }).run(ROOT_GFID)
    while (!namespace.purge());
    namespace.close()
    this.#step(0)
    const staysBlamed = this.#wasBlamed && this.#heal.absent > 0
    return { failed: this.#failed.report(), lost: this.#lost.report(), staysBlamed }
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
      // A holder that is down may have the object.
      const isLost = error instanceof NoSourceError && this.#heal.absent === 0
      const list = isLost ? this.#lost : this.#failed
      list.add({ parent, name, path, reason: error.message })
      this.#heal.env.log.warning('a file of a snapshot cannot be rebuilt', {
        path,
        reason: error.message,
      })
      return undefined
    }
  }

  async #visit(gfid: Gfid): Promise<Visit<Gfid>> {
    const heal = this.#heal
    const current = await this.#attempt(gfid, '', async () => {
      const all = await describeAll(heal, gfidText(gfid))
      const fresh = requireFresh(heal, all, ChangeKind.ENTRY)
      return { all, content: fresh[0], entries: await currentEntries(heal, gfid, fresh) }
    })
    // A doubtful entry must not take a directory from its place below a current one.
    const entries =
      current?.entries ??
      (await doubtfulEntries(heal, gfid)).filter(
        ({ object }) => !this.#directories.has(object.gfid),
      )
    const { subdirectories, isComplete } = await this.#place(gfid, entries)
    const finished =
      current &&
      (await this.#attempt(gfid, '', async () => {
        if (!isComplete) throw new ObjectError('the bricks disagree on the place of a directory')
        await this.#finish(gfid, current.all, current.content, undefined)
        return true
      }))
    if (finished !== true) await this.#standIn(gfid, current === undefined && isComplete)
    return { subdirectories }
  }

  /** Gives a directory these entries, and copies their files. */
  async #place(
    gfid: Gfid,
    entries: readonly ListedEntry[],
  ): Promise<{ subdirectories: Subdirectory<Gfid>[]; isComplete: boolean }> {
    const { namespace } = this.#destination
    const wanted = new Set(entries.map(({ name }) => name))
    // An interrupted attempt may have had other sources.
    const surplus = [...pagesOf(this.#target, (locate(this.#target, gfid) as Located).path)]
      .flat()
      .filter(name => !wanted.has(name) && !isBrickEntry(gfid, name))
    namespace.apply(
      gfid,
      surplus.map(name => ({ name })),
    )
    const subdirectories: Subdirectory<Gfid>[] = []
    let isComplete = true
    for (let at = 0; at < entries.length; at += BATCH_ENTRIES) {
      const batch = entries.slice(at, at + BATCH_ENTRIES)
      this.#step(0)
      const results = namespace.apply(gfid, batch)
      // Two hard links must not be filled concurrently.
      const files = new Map<Gfid, string>()
      for (const [n, { name, object }] of batch.entries()) {
        if ((results?.[n]?.outcome ?? 'retry') === 'retry') isComplete = false
        else if (!isDirectory(object.mode)) files.set(gfidFrom(object.gfid), name)
        else {
          this.#directories.add(object.gfid)
          subdirectories.push([name, gfidFrom(object.gfid)])
        }
      }
      const errors: unknown[] = []
      await forEachConcurrently([...files], PARALLEL_FILES, async ([file, name]) => {
        if (errors.length === 0) await this.#copyFile(file, gfid, name).catch(e => errors.push(e))
      })
      if (errors.length > 0) throw errors[0]
    }
    return { subdirectories, isComplete }
  }

  async #copyFile(gfid: Gfid, parent: Gfid, name: string): Promise<void> {
    const copied = await this.#attempt(parent, name, async () => {
      const all = await describeAll(this.#heal, gfidText(gfid))
      await this.#copyObject(gfid, locate(this.#target, gfid) as Located, all)
      return true
    })
    if (copied !== true) await this.#standIn(gfid, true)
  }

  /** For an object without a usable source. `mayKeep`: the stale tree's copy is preferred. */
  async #standIn(gfid: Gfid, mayKeep: boolean): Promise<void> {
    const index = this.#destination.index('xattrop')
    const own = mayKeep ? this.#own : undefined
    await standIn({ heal: this.#heal, target: this.#target, own, index, step: this.#step }, gfid)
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
      isZero(decodeCounters(xattrOf(other, AFR_PREFIX + this.#heal.brick))) &&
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
    for (const source of all) {
      // The stale tree is served until it is replaced, and needs its self-blame.
      if (source.brick === heal.brick || isZero(decodeCounters(xattrOf(source, blame)))) continue
      this.#wasBlamed = true
      const request = { action: 'absolve', gfid: gfidText(gfid), brick: heal.brick } as const
      await callHolder(heal, source.brick, request)
    }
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
