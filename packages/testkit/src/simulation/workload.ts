/** Workload: the sequential operations of a simulated client, recorded in the history. */

import {
  delay,
  type Fd,
  type FopArgs,
  gfidText,
  Iatt,
  inodeLoc,
  type Loc,
  OpenFlag,
  type Reply,
  ROOT_GFID,
  SetAttr,
  stepsOf,
  valueText,
} from '@ashlar/core'
import { errnoOf, type TestVolume } from '../test-volume.ts'
import type { SimulatedClient } from './cluster.ts'
import type { SeededRandom } from '../seeded-random.ts'
import {
  attributeRegister,
  BLOCK_BYTES,
  blockOf,
  blockRegister,
  BLOCKS,
  condensed,
  EMPTY,
  type History,
  nameRegister,
  type Operation,
  UNKNOWN,
  valuesOf,
} from './history.ts'

const DIRECTORIES = ['', '/p', '/q']
const NAMES = ['a', 'b', 'c']
/** Longest pause between two operations. */
const PAUSE_MS = 400
const OPEN_MAX = 3
const XATTR = 'user.mark'
const MODES = [0o600, 0o640, 0o604, 0o660]
const WRITES_PER_CHMOD = 4

const WEIGHTS = {
  create: 8,
  write: 22,
  read: 14,
  truncate: 3,
  rename: 6,
  link: 3,
  unlink: 5,
  mkdir: 4,
  rmdir: 2,
  chmod: 3,
  setxattr: 3,
  getxattr: 2,
  look: 5,
  list: 4,
  fsync: 3,
  close: 3,
} as const
type Kind = keyof typeof WEIGHTS

/** How clients behave. */
interface Manner {
  readonly weights: Readonly<Record<Kind, number>>
  /** Where they work. */
  readonly directories: readonly string[]
  readonly pauseMs: number
  /** Of all renames those of a whole directory. */
  readonly wholes: number
}

const CALM: Manner = {
  weights: WEIGHTS,
  directories: DIRECTORIES,
  pauseMs: PAUSE_MS,
  wholes: 0.2,
}
const MANNERS = {
  calm: CALM,
  hasty: { ...CALM, pauseMs: 5 },
  writing: {
    weights: { ...WEIGHTS, create: 25, write: 70, read: 30, truncate: 8, fsync: 12 },
    directories: [''],
    pauseMs: 5,
    wholes: 0.2,
  },
  crowded: {
    weights: { ...WEIGHTS, create: 60, rename: 120, mkdir: 8, rmdir: 6 },
    directories: [''],
    pauseMs: 5,
    wholes: 0,
  },
} as const satisfies Readonly<Record<string, Manner>>

export class Workload {
  readonly #client: SimulatedClient
  readonly #volume: TestVolume
  readonly #history: History
  readonly #rng: SeededRandom
  readonly #fds: Fd[] = []
  readonly #complete: boolean
  readonly #manner: Manner
  readonly #repeat: number
  readonly #reachesAll: () => boolean
  #serial = 0
  /** Resolves never when the client dies. */
  readonly done: Promise<void>
  finished = false

  constructor(options: {
    client: SimulatedClient
    history: History
    rng: SeededRandom
    operations: number
    /** Listings are complete: an entry that they omit does not exist. */
    complete: boolean
    manner: keyof typeof MANNERS
    /** See `Plan.repeat`. */
    repeat?: number
    /** The client is connected to every brick. */
    reachesAll?: () => boolean
  }) {
    const { client, history, rng, operations, complete, manner } = options
    this.#repeat = options.repeat ?? 1
    this.#reachesAll = options.reachesAll ?? (() => true)
    this.#complete = complete
    this.#manner = MANNERS[manner]
    this.#client = client
    this.#volume = client.volume
    this.#history = history
    this.#rng = rng
    this.done = this.#run(operations)
  }

  async #run(operations: number): Promise<void> {
    const { clock } = this.#volume.env
    // Some wait for all bricks, some begin with those that have come.
    await delay(clock, this.#rng.between(5, 300))
    for (let i = 0; i < operations; i++) {
      const { pauseMs, weights } = this.#manner
      if (this.#rng.chance(0.6)) await delay(clock, this.#rng.between(0, pauseMs))
      const kind = this.#rng.weighted(weights)
      await this.#one(kind)
    }
    while (this.#fds.length > 0) this.#close(0)
    this.finished = true
  }

  #path(): string {
    return `${this.#rng.pick(this.#manner.directories)}/${this.#rng.pick(NAMES)}`
  }

  async #one(kind: Kind): Promise<void> {
    const operation = this.#history.begin(this.#client.name, '')
    operation.degraded = !this.#reachesAll()
    try {
      await this[kind](operation)
    } catch (error) {
      const errno = /^errno (\d+)$/.exec(error instanceof Error ? error.message : '')?.[1]
      if (errno === undefined) throw error
      this.#end(operation, Number(errno))
    }
    operation.degraded ||= !this.#reachesAll()
  }

  #say(operation: Operation, text: string): void {
    operation.text = text
  }

  #end(operation: Operation, errno: number, result = ''): void {
    if (errno === 0 || operation.errno === UNKNOWN) this.#history.end(operation, errno, result)
  }

  /**
   * Looks up the parent of a path, as programs do before they work in it. This is not recorded as a
   * read: the next walk may reach a directory that another client has put there.
   */
  async #visit(path: string): Promise<void> {
    const cut = path.lastIndexOf('/')
    if (cut > 0) await this.#volume.inode(path.slice(0, cut))
  }

  /** An open file: one that is open already, or one opened now. */
  async #file(operation: Operation, doing: string): Promise<Fd> {
    if (this.#fds.length > 0 && this.#rng.chance(0.7)) {
      const fd = this.#rng.pick(this.#fds)
      this.#say(operation, `${doing} ${short(fd)}`)
      operation.file = gfidText(fd.inode.gfid)
      return fd
    }
    const path = this.#path()
    this.#say(operation, `${doing} ${path}`)
    const fd = await this.#volume.open(path)
    this.#keep(fd)
    this.#say(operation, `${doing} ${path} ${short(fd)}`)
    operation.file = gfidText(fd.inode.gfid)
    return fd
  }

  #keep(fd: Fd): void {
    this.#fds.push(fd)
    if (this.#fds.length > OPEN_MAX) this.#close(0)
  }

  #close(index: number): void {
    this.#fds.splice(index, 1)[0]?.unref()
  }

  #fresh(): string {
    return `${this.#client.name.replace('client-', 'c')}.${++this.#serial}`
  }

  async create(operation: Operation): Promise<void> {
    const path = this.#path()
    this.#say(operation, `create ${path}`)
    await this.#visit(path)
    const xdata = this.#volume.fresh()
    const gfid = gfidText(xdata.getGfid('gfid-req') as never)
    const loc = await this.#volume.free(path)
    operation.writes.set(registerOf(loc), gfid)
    this.#history.initial.set(attributeRegister(gfid, 'mode'), '644')
    const flags = OpenFlag.RDWR | OpenFlag.CREAT | OpenFlag.EXCL
    const { reply, fd } = await this.#volume.create(loc, { flags, xdata })
    this.#end(operation, errnoOf(reply), gfid.slice(0, 8))
    if (reply.ok) this.#keep(fd)
    else fd.unref()
  }

  async write(operation: Operation): Promise<void> {
    const first = this.#rng.integer(BLOCKS)
    const count = 1 + this.#rng.integer(BLOCKS - first)
    const value = this.#fresh()
    const fd = await this.#file(operation, `write ${value} to ${first}+${count} of`)
    for (let block = first; block < first + count; block++)
      operation.writes.set(blockRegister(gfidText(fd.inode.gfid), block), value)
    const data = Buffer.concat(Array.from({ length: count * this.#repeat }, () => blockOf(value)))
    const offset = first * BLOCK_BYTES * this.#repeat
    const args = { fd, data, offset, flags: 0 }
    const { top, ctx } = this.#volume
    const reply =
      this.#serial % WRITES_PER_CHMOD === 0
        ? await this.#writeThenChmod(operation, args)
        : await top.writev(ctx, args)
    const short = reply.ok && reply.written < data.length
    this.#end(operation, short ? 5 : errnoOf(reply))
  }

  /** The compound that write-behind sends for a new file. Fails if either step does. */
  async #writeThenChmod(operation: Operation, args: FopArgs['writev']): Promise<Reply<'writev'>> {
    const { top, ctx } = this.#volume
    const { fd } = args
    const mode = this.#rng.pick(MODES)
    operation.writes.set(attributeRegister(gfidText(fd.inode.gfid), 'mode'), mode.toString(8))
    const stat = Object.assign(new Iatt(), { mode })
    const setattr = { ctx, args: { fd, stat, valid: SetAttr.MODE } }
    const answer = await top.compound(ctx, { steps: stepsOf({ write: { ctx, args }, setattr }) })
    if (!answer.ok) return answer
    return (answer.replies.find(({ ok }) => !ok) ?? answer.replies[0]) as Reply<'writev'>
  }

  async read(operation: Operation): Promise<void> {
    const fd = await this.#file(operation, 'read')
    const args = { fd, size: BLOCKS * BLOCK_BYTES * this.#repeat, offset: 0, flags: 0 }
    const reply = await this.#volume.top.readv(this.#volume.ctx, args)
    if (!reply.ok) return this.#end(operation, reply.errno)
    const values = valuesOf(condensed(reply.data, this.#repeat))
    const gfid = gfidText(fd.inode.gfid)
    for (const [block, value] of values.entries())
      operation.reads.set(blockRegister(gfid, block), value)
    this.#end(operation, 0, values.join(' '))
  }

  async truncate(operation: Operation): Promise<void> {
    const blocks = this.#rng.integer(BLOCKS + 1)
    const fd = await this.#file(operation, `truncate to ${blocks}`)
    for (let block = blocks; block < BLOCKS; block++)
      operation.writes.set(blockRegister(gfidText(fd.inode.gfid), block), EMPTY)
    const offset = blocks * BLOCK_BYTES * this.#repeat
    this.#end(
      operation,
      errnoOf(await this.#volume.top.ftruncate(this.#volume.ctx, { fd, offset })),
    )
  }

  async fsync(operation: Operation): Promise<void> {
    const fd = await this.#file(operation, 'fsync')
    this.#end(
      operation,
      errnoOf(await this.#volume.top.fsync(this.#volume.ctx, { fd, datasync: true })),
    )
  }

  async close(operation: Operation): Promise<void> {
    this.#say(operation, 'close')
    if (this.#fds.length > 0) this.#close(this.#rng.integer(this.#fds.length))
    this.#end(operation, 0)
  }

  async rename(operation: Operation): Promise<void> {
    const whole = this.#rng.chance(this.#manner.wholes)
    const [from, to] = whole
      ? this.#rng.pick([
          ['/p', '/q'],
          ['/q', '/p'],
        ] as const)
      : [this.#path(), this.#path()]
    this.#say(operation, `rename ${from} ${to}`)
    await this.#visit(from)
    await this.#visit(to)
    const inode = await this.#volume.inode(from)
    const gfid = gfidText(inode.gfid)
    const oldloc = await this.#volume.present(from)
    const newloc = await this.#volume.present(to)
    const [source, target] = [registerOf(oldloc), registerOf(newloc)]
    if (source !== target) {
      operation.writes.set(source, EMPTY)
      operation.writes.set(target, gfid)
    }
    const reply = await this.#volume.rename(oldloc, newloc)
    if (reply.ok && gfidText(reply.stat.gfid) !== gfid)
      operation.writes.set(target, gfidText(reply.stat.gfid))
    // If both are links of one file nothing is renamed, and the reply does not show that.
    operation.unsure = reply.ok && !reply.stat.isDirectory && reply.stat.nlink !== 1
    this.#end(operation, errnoOf(reply), gfid.slice(0, 8))
  }

  async link(operation: Operation): Promise<void> {
    const [from, to] = [this.#path(), this.#path()]
    this.#say(operation, `link ${from} ${to}`)
    await this.#visit(to)
    const inode = await this.#volume.inode(from)
    const gfid = gfidText(inode.gfid)
    const newloc = { ...(await this.#volume.entry(to)), inode, gfid: inode.gfid }
    operation.writes.set(registerOf(newloc), gfid)
    const oldloc = inodeLoc(inode)
    const reply = await this.#volume.top.link(this.#volume.ctx, { oldloc, newloc })
    this.#end(operation, errnoOf(reply), gfid.slice(0, 8))
  }

  async unlink(operation: Operation): Promise<void> {
    const path = this.#path()
    this.#say(operation, `unlink ${path}`)
    await this.#visit(path)
    const loc = await this.#volume.present(path)
    operation.writes.set(registerOf(loc), EMPTY)
    this.#end(operation, errnoOf(await this.#volume.unlink(loc)))
  }

  async mkdir(operation: Operation): Promise<void> {
    const path = this.#rng.pick(DIRECTORIES.slice(1))
    this.#say(operation, `mkdir ${path}`)
    const xdata = this.#volume.fresh()
    const gfid = gfidText(xdata.getGfid('gfid-req') as never)
    operation.writes.set(nameRegister(gfidText(ROOT_GFID), path.slice(1)), gfid)
    const reply = await this.#volume.mkdir(path, 0o755, xdata)
    this.#end(operation, errnoOf(reply), gfid.slice(0, 8))
  }

  async rmdir(operation: Operation): Promise<void> {
    const path = this.#rng.pick(DIRECTORIES.slice(1))
    this.#say(operation, `rmdir ${path}`)
    operation.writes.set(nameRegister(gfidText(ROOT_GFID), path.slice(1)), EMPTY)
    this.#end(operation, errnoOf(await this.#volume.rmdir(path)))
  }

  async chmod(operation: Operation): Promise<void> {
    const path = this.#path()
    const mode = this.#rng.pick(MODES)
    this.#say(operation, `chmod ${mode.toString(8)} ${path}`)
    const loc = await this.#volume.loc(path)
    operation.writes.set(attributeRegister(gfidText(loc.inode.gfid), 'mode'), mode.toString(8))
    const stat = Object.assign(new Iatt(), { mode })
    const reply = await this.#volume.top.setattr(this.#volume.ctx, {
      loc,
      stat,
      valid: SetAttr.MODE,
    })
    this.#end(operation, errnoOf(reply))
  }

  async setxattr(operation: Operation): Promise<void> {
    const path = this.#path()
    const value = this.#fresh()
    this.#say(operation, `setxattr ${value} ${path}`)
    const loc = await this.#volume.loc(path)
    operation.writes.set(attributeRegister(gfidText(loc.inode.gfid), XATTR), value)
    const dict = this.#volume.fresh()
    dict.delete('gfid-req')
    dict.setBytes(XATTR, Buffer.from(value))
    const reply = await this.#volume.top.setxattr(this.#volume.ctx, { loc, dict, flags: 0 })
    this.#end(operation, errnoOf(reply))
  }

  async getxattr(operation: Operation): Promise<void> {
    const path = this.#path()
    this.#say(operation, `getxattr ${path}`)
    const loc = await this.#volume.loc(path)
    const reply = await this.#volume.top.getxattr(this.#volume.ctx, { loc, name: XATTR })
    const absent = !reply.ok && reply.errno === 61
    if (!reply.ok && !absent) return this.#end(operation, reply.errno)
    const entry = reply.ok ? reply.dict.get(XATTR) : undefined
    const value = entry === undefined ? EMPTY : (valueText(entry) ?? EMPTY)
    operation.reads.set(attributeRegister(gfidText(loc.inode.gfid), XATTR), value)
    this.#end(operation, 0, value)
  }

  async look(operation: Operation): Promise<void> {
    const path = this.#path()
    this.#say(operation, `lookup ${path}`)
    await this.#visit(path)
    const loc = await this.#volume.entry(path)
    const reply = await this.#volume.lookup(loc)
    const absent = !reply.ok && reply.errno === 2
    if (!reply.ok && !absent) return this.#end(operation, reply.errno)
    const gfid = reply.ok ? gfidText(reply.stat.gfid) : EMPTY
    operation.reads.set(registerOf(loc), gfid)
    if (reply.ok) {
      const mode = (reply.stat.mode & 0o777).toString(8)
      operation.reads.set(attributeRegister(gfid, 'mode'), mode)
    }
    this.#end(operation, 0, gfid.slice(0, 8))
  }

  async list(operation: Operation): Promise<void> {
    const path = this.#rng.pick(DIRECTORIES)
    this.#say(operation, `list ${path}/`)
    await this.#volume.inode(path)
    const loc = await this.#volume.loc(path)
    const directory = gfidText(loc.inode.gfid)
    const entries = await this.#volume.list(loc)
    for (const name of NAMES) {
      const entry = entries.find(each => each.name === name)
      // As in GlusterFS, a listing shows the entries of the reachable sets, and those of a stale
      // replica if it is the only reachable data brick.
      const register = nameRegister(directory, name)
      if (entry === undefined) {
        if (this.#complete) operation.reads.set(register, EMPTY)
      } else if (!entry.stat.isEmpty) {
        operation.reads.set(register, gfidText(entry.stat.gfid))
      }
    }
    const shown = entries.map(entry => entry.name).filter(name => !name.startsWith('.'))
    this.#end(operation, 0, shown.join(' '))
  }
}

/** Where the name of an entry stands. */
function registerOf({ pargfid, name }: Loc): string {
  return nameRegister(gfidText(pargfid), name)
}

function short(fd: Fd): string {
  return gfidText(fd.inode.gfid).slice(0, 8)
}
