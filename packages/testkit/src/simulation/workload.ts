/**
 * Program: random operations of one application. It ignores their results, because a recorder passes every
 * call to the oracle.
 */

import { constants, type Session } from '@ashlar/client'
import { delay, Errno, KEEP_SIZE, LockType, Seek } from '@ashlar/core'
import type { SeededRandom } from '../seeded-random.ts'
import { type Access, type Handle, type Paths, unlessFsError } from './access.ts'
import { libraryOf } from './library-access.ts'
import { type Cells, CELLS_MAX } from './oracle/cells.ts'
import { MIGRATE_DATA, XATTR } from './oracle/claims.ts'
import type { Pace } from './pace.ts'
import type { Scenario } from './scenario.ts'
import { type HabitName, OPERATION_NAMES, type OperationName } from './vocabulary.ts'

const { O_APPEND, O_CREAT, O_DSYNC, O_EXCL, O_RDONLY, O_RDWR, O_TRUNC } = constants
/** A file with one of these names is a log: it is only appended to. */
const LOGS = ['log', 'log.1']
const MODES = [0o600, 0o640, 0o604, 0o664]
const DIRECTORY_MODES = [0o700, 0o750, 0o775]
const PATHINFO = 'trusted.glusterfs.pathinfo'
const IDS = [0, 1000, 1001]
/** The one name of symbolic links. No operation follows them. */
const SYMLINK = 'sym'
/** A directory of the second group contains no others, so no rename moves one into itself. */
const DIRECTORIES = [
  ['/p', '/q'],
  ['/p/r', '/q/r'],
]
const OPEN_MAX = 3
/** The files that one program adds to the archive. */
const ARCHIVED_MAX = 8
/** The files that one `scan` reads. */
const SCANNED_MAX = 6
/** More than any file has. */
const READ_CELLS = 60
const HOLD_MS_MAX = 20_000
const HOLD_STEP_MS = 1000
/** More than a brick's history keeps, in the longest steps that it counts (features/index/history.ts). */
const AGE_MS = 155_000
const AGE_STEP_MS = 5000

/** The weight of the operations that a seed does not favour; the default is 1. */
const USUAL: Partial<Record<OperationName, number>> = {
  create: 5,
  write: 6,
  read: 6,
  stat: 3,
  fsync: 2,
  mkdir: 3,
  chown: 0.5,
  removexattr: 0.5,
  symlink: 0.5,
  readlink: 0.5,
  allocate: 0.5,
  seek: 0.3,
  statfs: 0.3,
  migrate: 0.3,
  archive: 0.5,
  overwrite: 0,
  scan: 0,
  copy: 0,
  scratch: 0.3,
}
const FAVOURED = { usual: 12, narrow: 50 }
/** Files that no operation changes. Migrations and heals must keep them intact all the same. */
const ARCHIVES = ['/old.1', '/old.2', '/old.3']

/** Files that only `overwrite` changes. */
const TABLES = Array.from({ length: 12 }, (_, n) => `/table.${n}`)

/** The sparse files of a seed that is `isSpread`. */
const IMAGES = Array.from({ length: 10 }, (_, n) => `/image.${n}`)

/** What all programs share. */
export interface Focus {
  /** The path that any has used last. Most faults need several calls on one file in a row. */
  path?: string
  /** Counts the starts and ends of faults. */
  phase: number
}

export interface ProgramOptions {
  /** Unique in the simulation. It begins the labels of the program's data. */
  readonly name: string
  readonly access: Access
  readonly scenario: Scenario
  readonly cells: Cells
  readonly rng: SeededRandom
  readonly focus: Focus
}

interface OpenFile {
  readonly handle: Handle
  readonly isLog: boolean
}

export class Program implements Record<OperationName, () => Promise<unknown>> {
  /** An operation is running. */
  isBusy = false
  readonly #options: ProgramOptions
  readonly #access: Access
  readonly #volume: Paths
  readonly #rng: SeededRandom
  readonly #files: OpenFile[] = []
  /** The paths of all files that it has kept open. */
  readonly #opened = new Set<string>()
  #labels = 0
  #archived = 0

  constructor(options: ProgramOptions) {
    this.#options = options
    this.#access = options.access
    this.#volume = options.access.paths
    this.#rng = options.rng
  }

  /** Runs until its client dies. */
  async run(pace: Pace, isAlive: () => boolean): Promise<void> {
    for (await pace.turn(); isAlive(); await pace.turn()) {
      this.isBusy = true
      await this[this.#rng.weighted(this.#weights())]().catch(unlessFsError)
      if (this.#does('closing', 0, 0.4)) await this.closeAll()
      if (this.#does('verifying', 0, 0.5))
        await (this.#rng.chance(0.7) ? this.stat() : this.read()).catch(unlessFsError)
      if (this.#access.survives !== undefined && !(await this.#access.survives()))
        this.#files.length = 0
      this.isBusy = false
    }
  }

  /** Creates the directories and some synced files, so that the first operations have something to work on. */
  async populate(): Promise<void> {
    const { directories, names, commands, operations, isAged, isSpread, isYoung } =
      this.#options.scenario
    const parents = DIRECTORIES.flat().filter(path =>
      directories.some(each => each.startsWith(path)),
    )
    for (const path of parents) await this.#volume.mkdir(path)
    const paths = directories.flatMap(directory => names.map(name => `${directory}/${name}`))
    const some = this.#rng.shuffled(paths).slice(0, OPEN_MAX)
    for (const path of [...some, ...(commands.length > 0 || isAged ? ARCHIVES : [])]) {
      await using handle = await this.#volume.open(path, O_RDWR | O_CREAT)
      if (isYoung !== true && this.#rng.chance(0.7)) await this.#writeTo(handle)
      await handle.sync()
    }
    for (const path of operations.includes('overwrite') ? TABLES : []) {
      await using handle = await this.#volume.open(path, O_RDWR | O_CREAT)
      await this.#writeTo(handle, 0)
      await handle.sync()
    }
    for (const path of isSpread ? IMAGES : []) {
      await using handle = await this.#volume.open(path, O_RDWR | O_CREAT)
      await handle.truncate(CELLS_MAX * this.#options.cells.bytes)
      await handle.sync()
    }
    if (isAged) await this.#age()
  }

  /** A brick's history ages only while changes arrive, and a change of the root reaches every brick. */
  async #age(): Promise<void> {
    for (let ms = 0; ms < AGE_MS; ms += AGE_STEP_MS) {
      await delay(this.#access.clock, AGE_STEP_MS)
      await this.#volume.chmod('/', 0o755)
    }
  }

  /** As a database's checkpointer does, through new descriptors. Each success vouches for the client's earlier writes. */
  async checkpoint(): Promise<void> {
    const sync = async (path: string): Promise<void> => {
      await using handle = await this.#volume.open(path, O_RDWR)
      await handle.sync()
    }
    for (const path of this.#opened) await sync(path).catch(unlessFsError)
  }

  /** Shows whether the faults have left each open file usable. */
  async readOpenFiles(): Promise<void> {
    for (const { handle } of [...this.#files])
      await readCells(handle, this.#options.cells, 0).catch(unlessFsError)
  }

  async closeAll(): Promise<void> {
    while (this.#files.length > 0) await this.close().catch(unlessFsError)
  }

  async removeFiles(directory = ''): Promise<void> {
    for (const name of (await this.#volume.readdir(`${directory}/`).catch(unlessFsError)) ?? []) {
      const path = `${directory}/${name}`
      if (DIRECTORIES.flat().includes(path)) await this.removeFiles(path)
      else await this.#volume.unlink(path).catch(unlessFsError)
    }
  }

  async create(): Promise<void> {
    const handle = await this.#open(this.#path(), O_CREAT | (this.#rng.chance(0.8) ? O_EXCL : 0))
    if (this.#rng.chance(0.7)) await this.#writeTo(handle)
    if (this.#rng.chance(0.15)) await handle.chmod(this.#rng.pick(MODES))
    else if (this.#rng.chance(0.2))
      await this.#access.chmodAsCreator(handle, this.#rng.pick([0o644, 0o664]))
    if (this.#rng.chance(0.4)) await handle.sync()
  }

  /** As tar does it: the file has a new name, and no operation changes it again. */
  async archive(): Promise<void> {
    if (this.#archived++ >= ARCHIVED_MAX) return this.list()
    const path = `${this.#directory()}/${this.#label()}`
    await using handle = await this.#volume.open(path, O_RDWR | O_CREAT | O_EXCL)
    // A marker stays empty, and is open while its program works.
    if (this.#rng.chance(0.25)) return await delay(this.#access.clock, this.#rng.between(0, 100))
    await this.#writeTo(handle, 0)
    if (this.#rng.chance(0.5)) await handle.sync()
  }

  async write(): Promise<void> {
    const handle = await this.#file()
    await this.#writeTo(handle)
    if (this.#does('syncing', 0, 0.6)) await handle.datasync()
  }

  /** As a database does it. The first bytes of an old file are replaced in place, and only the data is synced. */
  async overwrite(): Promise<void> {
    await using handle = await this.#volume.open(this.#rng.pick(TABLES), O_RDWR)
    await handle.write(this.#options.cells.encode(this.#label(), 0, 1), 0, undefined, 0)
    await handle.datasync()
  }

  /** Copies a range between two files, of which the source is often at rest. */
  async copy(): Promise<void> {
    const { cells } = this.#options
    const path = this.#rng.chance(0.5) ? this.#rng.pick(TABLES) : this.#pathIn(this.#directory())
    await using source = await this.#volume.open(path, O_RDONLY)
    const target = await this.#file()
    const from = this.#rng.chance(0.7) ? 0 : this.#rng.integer(CELLS_MAX)
    const to = this.#rng.chance(0.5) ? from : this.#rng.integer(CELLS_MAX)
    const count = 1 + this.#rng.integer(CELLS_MAX - Math.max(from, to))
    await this.#access.copy(source, target, {
      sourceOffset: from * cells.bytes,
      targetOffset: to * cells.bytes,
      length: count * cells.bytes,
    })
    if (this.#does('syncing', 0.1, 0.6)) await target.datasync()
  }

  /** A temporary file, which only its descriptor keeps alive. */
  async scratch(): Promise<void> {
    const path = `${this.#directory()}/${this.#label()}`
    const handle = await this.#open(path, O_CREAT | O_EXCL)
    await this.#volume.unlink(path)
    await this.#writeTo(handle)
  }

  async read(): Promise<void> {
    if (this.#files.length > 0 && this.#rng.chance(0.5))
      return this.#readFrom(this.#rng.pick(this.#files).handle)
    const handle = await this.#volume.open(this.#anyPath(), O_RDONLY)
    await this.#readFrom(handle).catch(unlessFsError)
    await handle.close()
  }

  async append(): Promise<void> {
    const open = this.#rng.chance(0.8) ? this.#files.find(({ isLog }) => isLog) : undefined
    const handle = open?.handle ?? (await this.#open(`/${LOGS[0]}`, O_CREAT | O_APPEND))
    await handle.write(this.#options.cells.encode(this.#label(), 0, 1))
    if (this.#rng.chance(0.5)) await handle.datasync()
  }

  async truncate(): Promise<void> {
    const size = this.#rng.integer(CELLS_MAX) * this.#options.cells.bytes
    const by = this.#rng.weighted({ descriptor: 4, path: 1, open: 1 })
    if (by === 'path') await this.#volume.truncate(this.#path(), size)
    else if (by === 'open') await this.#open(this.#path(), O_TRUNC)
    else await (await this.#file()).truncate(size)
  }

  async allocate(): Promise<void> {
    const { cells } = this.#options
    const first = this.#rng.integer(CELLS_MAX)
    const count = 1 + this.#rng.integer(CELLS_MAX - first)
    const range = { offset: first * cells.bytes, length: count * cells.bytes }
    const fop = this.#rng.pick(['fallocate', 'discard', 'zerofill'] as const)
    const flags = this.#rng.pick([0, KEEP_SIZE])
    await this.#access.allocate(await this.#file(), { fop, flags, ...range })
  }

  async seek(): Promise<void> {
    const { cells } = this.#options
    const offset = this.#rng.integer(CELLS_MAX) * cells.bytes
    const what = this.#rng.pick([Seek.DATA, Seek.HOLE])
    await this.#access.seek(await this.#file(), offset, what)
  }

  async fsync(): Promise<void> {
    if (this.#rng.chance(0.2)) return this.#syncDirectory(this.#directory())
    const handle = await this.#file()
    await (this.#rng.chance(0.5) ? handle.sync() : handle.datasync())
  }

  async close(): Promise<void> {
    await this.#files.splice(this.#rng.integer(this.#files.length), 1)[0]?.handle.close()
  }

  /** As an editor saves a file. */
  async replace(): Promise<void> {
    const directory = this.#directory()
    const temporary = `${directory}/tmp`
    const handle = await this.#volume.open(temporary, O_RDWR | O_CREAT)
    try {
      await this.#writeTo(handle)
      await handle.sync()
    } finally {
      await handle.close()
    }
    await this.#volume.rename(temporary, this.#pathIn(directory))
    if (this.#does('syncing', 0.2, 0.7)) await this.#syncDirectory(directory)
  }

  rename(): Promise<void> {
    const kind = this.#rng.weighted({ file: 8, directory: 2, log: 0.5, symlink: 0.5 })
    const pair = {
      file: [this.#path(), this.#pathIn(this.#directory())],
      directory: this.#someDirectories(),
      log: LOGS,
      symlink: [this.#symlink(), this.#symlink()],
    }[kind]
    const [from = '', to = ''] = this.#rng.shuffled(pair)
    return this.#volume.rename(from, to)
  }

  link(): Promise<void> {
    return this.#volume.link(this.#path(), this.#pathIn(this.#directory()))
  }

  unlink(): Promise<void> {
    return this.#volume.unlink(this.#rng.chance(0.95) ? this.#path() : this.#anyPath())
  }

  mkdir(): Promise<unknown> {
    return this.#volume.mkdir(this.#rng.pick(this.#someDirectories()))
  }

  rmdir(): Promise<void> {
    return this.#volume.rmdir(this.#rng.pick(this.#someDirectories()))
  }

  chmod(): Promise<void> {
    return this.#rng.chance(0.15)
      ? this.#volume.chmod(`${this.#directory()}/`, this.#rng.pick(DIRECTORY_MODES))
      : this.#volume.chmod(this.#path(), this.#rng.pick(MODES))
  }

  chown(): Promise<void> {
    return this.#volume.chown(this.#object(), this.#rng.pick(IDS), this.#rng.pick(IDS))
  }

  async symlink(): Promise<void> {
    const path = this.#symlink()
    await this.#volume.unlink(path).catch(unlessFsError)
    await this.#volume.symlink(this.#label(), path)
  }

  readlink(): Promise<unknown> {
    return this.#volume.readlink(this.#symlink())
  }

  async statfs(): Promise<void> {
    await this.#volume.statfs(`${this.#directory()}/`)
    await this.#volume.access(this.#path(), constants.R_OK)
    await this.#volume.xattrs.get(this.#object(), PATHINFO)
  }

  /** Moves a file to its hashed subvolume, if a rename has left it on another. */
  migrate(): Promise<void> {
    return this.#volume.xattrs.set(this.#path(), MIGRATE_DATA, 'force')
  }

  async removexattr(): Promise<void> {
    if (this.#rng.chance(0.7)) return this.#volume.xattrs.remove(this.#object(), XATTR)
    await this.#access.removexattr(await this.#file(), XATTR)
  }

  async setxattr(): Promise<void> {
    if (this.#rng.chance(0.7)) return this.#volume.xattrs.set(this.#object(), XATTR, this.#label())
    const value = this.#label()
    await this.#access.setxattr(await this.#file(), XATTR, value)
  }

  async getxattr(): Promise<unknown> {
    const { xattrs } = this.#volume
    if (this.#rng.chance(0.2)) return this.#access.getxattr(await this.#file(), XATTR)
    return this.#rng.chance(0.2) ? xattrs.list(this.#object()) : xattrs.get(this.#object(), XATTR)
  }

  stat(): Promise<unknown> {
    if (this.#rng.chance(0.1)) return this.#statDirectory()
    const useOpen = this.#files.length > 0 && this.#rng.chance(0.3)
    if (!useOpen) return this.#volume.stat(this.#anyPath())
    return this.#access.statFile(this.#rng.pick(this.#files).handle)
  }

  /** Sometimes as `ls -l`, which makes md-cache prefetch. */
  async list(): Promise<void> {
    const directory = this.#directory()
    const names = await this.#volume.readdir(`${directory}/`)
    if (this.#rng.chance(0.5))
      for (const name of names) await this.#volume.lstat(`${directory}/${name}`)
  }

  /** As `grep -r`, which makes quick-read request contents with lookups and listings. */
  async scan(): Promise<void> {
    const directory = this.#rng.chance(0.5) ? '' : this.#directory()
    const names = (await this.#volume.readdir(`${directory}/`)).filter(name => name !== SYMLINK)
    const files = names
      .map(name => `${directory}/${name}`)
      .filter(path => !DIRECTORIES.flat().includes(path))
    for (const path of this.#rng.shuffled(files).slice(0, SCANNED_MAX)) {
      await using handle = await this.#volume.open(path, O_RDONLY)
      await readCells(handle, this.#options.cells, 0)
    }
  }

  /** Locks a range, reads it, perhaps upgrades the lock or queries for rivals, and writes if it has none. */
  async lock(): Promise<void> {
    const { cells, scenario } = this.#options
    const [rng, handle, owner] = [this.#rng, await this.#file(), this.#label()]
    const longHoldMs = Math.min(Math.max(...scenario.durationsMs), HOLD_MS_MAX)
    const [first, count] = rng.pick([
      [0, CELLS_MAX],
      [0, 4],
      [2, 4],
    ] as const)
    const range = { offset: first * cells.bytes, size: count * cells.bytes, owner }
    await this.#access.withLocker(handle, range, async locker => {
      const queries = this.#does('querying', 0.05, 0.9)
      const isShared = queries || this.#does('upgrading', 0.3, 0.8)
      const upgrades = async (): Promise<boolean> =>
        rng.chance(0.7) &&
        (await locker.request(LockType.WRLCK, this.#does('upgrading', 0.3, 0.7))) === 0
      const errno = await locker.request(
        isShared ? LockType.RDLCK : LockType.WRLCK,
        rng.chance(0.5),
      )
      // An unlock would cover up what a refused request has left on the bricks.
      if (errno === Errno.EAGAIN) return
      if (errno === 0) {
        const mayWrite = !isShared || (queries && (await locker.isAlone()))
        if (rng.chance(0.5)) await locker.stat()
        await locker.read()
        // QEMU exits if it has a rival.
        const isLong = (mayWrite || !queries) && this.#does('holding', 0.03, 0.4)
        if (isLong && rng.chance(queries ? 0.8 : 0.2)) await this.#outlastFault()
        await delay(this.#access.clock, rng.between(0, isLong ? longHoldMs : 10))
        if (mayWrite || (!queries && (await upgrades())))
          await locker.write(cells.encode(owner, first, count))
        if (rng.chance(isLong ? 0.9 : 0.3)) await locker.datasync()
      }
      await locker.release()
    })
  }

  /** Waits until the current or next fault has ended, or for a while if there is none. */
  async #outlastFault(): Promise<void> {
    const { focus } = this.#options
    const ended = focus.phase + 2 - (focus.phase % 2)
    for (let ms = 0; ms < HOLD_MS_MAX && focus.phase < ended; ms += HOLD_STEP_MS)
      await delay(this.#access.clock, HOLD_STEP_MS)
  }

  #weights(): Record<OperationName, number> {
    const { scenario, focus } = this.#options
    const { operations, habits } = scenario
    const weights = Object.fromEntries(
      OPERATION_NAMES.map(name => [name, USUAL[name] ?? 1]),
    ) as Record<OperationName, number>
    for (const index of operations.keys()) {
      const at = habits.includes('phased') ? focus.phase % operations.length : index
      weights[operations[at] as OperationName] +=
        FAVOURED[habits.includes('narrow') ? 'narrow' : 'usual']
    }
    return weights
  }

  /** True with the probability `usual`, or `habitual` if the seed has the habit. */
  #does(habit: HabitName, usual: number, habitual: number): boolean {
    return this.#rng.chance(this.#options.scenario.habits.includes(habit) ? habitual : usual)
  }

  async #syncDirectory(path: string): Promise<void> {
    await using directory = await this.#volume.open(`${path}/`, O_RDONLY)
    await this.#access.syncDirectory(directory)
  }

  async #statDirectory(): Promise<void> {
    await using directory = await this.#volume.open(`${this.#directory()}/`, O_RDONLY)
    await this.#access.statDirectory(directory)
  }

  /** A file that is no log: one that is open already, or one opened now. */
  async #file(): Promise<Handle> {
    const open = this.#files.filter(({ isLog }) => !isLog)
    const movesOn = this.#options.scenario.isSpread && this.#rng.chance(0.7)
    if (open.length > 0 && !movesOn && !this.#does('focused', 0.3, 0.5))
      return (this.#rng.chance(0.6) ? (open.at(-1) as OpenFile) : this.#rng.pick(open)).handle
    return this.#open(this.#path(), 0)
  }

  async #open(path: string, flags: number): Promise<Handle> {
    if (this.#files.length >= OPEN_MAX) await this.close()
    const handle = await this.#volume.open(
      path,
      O_RDWR | flags | (this.#rng.chance(0.1) ? O_DSYNC : 0),
    )
    this.#opened.add(path)
    this.#files.push({ handle, isLog: (flags & O_APPEND) !== 0 })
    return handle
  }

  async #writeTo(handle: Handle, from?: number): Promise<void> {
    const { cells } = this.#options
    const first = from ?? (this.#rng.chance(0.3) ? 0 : this.#rng.integer(CELLS_MAX))
    const count = 1 + this.#rng.integer(Math.min(CELLS_MAX - first, this.#rng.pick([3, CELLS_MAX])))
    const data = cells.encode(this.#label(), first, count)
    await handle.write(data, 0, data.length, first * cells.bytes)
  }

  #readFrom(handle: Handle): Promise<void> {
    const first = this.#rng.chance(0.8) ? 0 : this.#rng.integer(CELLS_MAX)
    return readCells(handle, this.#options.cells, first)
  }

  #directory(): string {
    return this.#rng.pick(this.#options.scenario.directories)
  }

  #path(): string {
    const { focus, scenario } = this.#options
    if (scenario.isSpread && this.#rng.chance(0.8)) return this.#rng.pick(IMAGES)
    if (focus.path === undefined || !this.#does('focused', 0.5, 0.9))
      focus.path = this.#pathIn(this.#directory())
    return focus.path
  }

  #pathIn(directory: string): string {
    return `${directory}/${this.#rng.pick(this.#options.scenario.names)}`
  }

  /** The names among which directories are created, renamed and removed. */
  #someDirectories(): string[] {
    const isNested = this.#options.scenario.directories.includes('/p/r') && this.#rng.chance(0.5)
    return DIRECTORIES[Number(isNested)] as string[]
  }

  /** A file, or sometimes a directory. */
  #object(): string {
    return this.#rng.chance(0.15) ? `${this.#directory()}/` : this.#path()
  }

  #symlink(): string {
    return `${this.#directory()}/${SYMLINK}`
  }

  #anyPath(): string {
    const logs = this.#options.scenario.operations.includes('append') ? 0.4 : 0.05
    return this.#rng.chance(logs) ? `/${this.#rng.pick(LOGS)}` : this.#path()
  }

  #label(): string {
    return `${this.#options.name}.${++this.#labels}`
  }
}

/** Reads every file and attribute below a directory. */
export async function readTree(session: Session, cells: Cells, directory = ''): Promise<void> {
  const volume = libraryOf(session)
  const entries = await volume
    .readdir(`${directory}/`, { withFileTypes: true })
    .catch(unlessFsError)
  await volume.xattrs.get(`${directory}/`, XATTR).catch(unlessFsError)
  for (const entry of entries ?? []) {
    const path = `${directory}/${entry.name}`
    if (entry.isDirectory()) await readTree(session, cells, path)
    else if (entry.isSymbolicLink()) await volume.readlink(path).catch(unlessFsError)
    else {
      await readPath(session, cells, path)
      await volume.xattrs.get(path, XATTR).catch(unlessFsError)
    }
  }
}

export async function readPath(session: Session, cells: Cells, path: string): Promise<void> {
  const handle = await libraryOf(session).open(path, O_RDONLY).catch(unlessFsError)
  if (handle !== undefined) await readCells(handle, cells, 0).catch(unlessFsError)
  await handle?.close()
}

async function readCells(handle: Handle, cells: Cells, first: number): Promise<void> {
  const buffer = Buffer.allocUnsafe(READ_CELLS * cells.bytes)
  await handle.read(buffer, 0, buffer.length, first * cells.bytes)
}
