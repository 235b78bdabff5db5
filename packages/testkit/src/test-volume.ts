/**
 * Path-based operations on a graph, for tests of translators. Like a mount, it looks names up,
 * tracks inodes and fds, and supplies a gfid for each new object. Replies are returned unchanged.
 */

import {
  type AnyXlatorDefinition,
  type Ctx,
  Dict,
  type DirentPlus,
  type Env,
  Errno,
  entryLoc,
  type Failure,
  failure,
  type Fd,
  Graph,
  type GraphEvent,
  Iatt,
  type Inode,
  inodeLoc,
  type Loc,
  offlineNetwork,
  OpenFlag,
  parseVolfile,
  type ProcessInfo,
  type Reply,
  ROOT_CTX,
  silentLog,
  systemClock,
  systemRandom,
} from '@ashlar/core'

const LIST_BYTES = 4096
/** More calls than this for one directory: its listing runs in circles. */
const LIST_CALLS_MAX = 10_000

/** A path, or the entry that it has led to. */
export type Place = string | Loc

export interface TestVolumeOptions {
  readonly volfile: string
  readonly definitions: Iterable<AnyXlatorDefinition>
  readonly env?: Partial<Env>
  /**
   * As below protocol/server: names are not kept in the inode table, and the inode of an entry is
   * provisional.
   */
  readonly brick?: boolean
  readonly lruLimit?: number
  /** Identity of the process; two graphs of one brick need two. */
  readonly uuid?: string
  readonly clientPid?: number | undefined
  /** The directory that a client has as its root. */
  readonly subdirectory?: string | undefined
  /** The latest volfile, as glusterd would return it. */
  readonly newestVolfile?: ProcessInfo['newestVolfile']
  /** For the snapshot daemon's graph. */
  readonly openClient?: ProcessInfo['openClient']
}

/** The reply, or an error that names the errno. */
export function good<R extends object>(reply: R | Failure): Exclude<R, Failure> {
  if ((reply as Failure).ok === false) throw new Error(`errno ${(reply as Failure).errno}`)
  return reply as Exclude<R, Failure>
}

/** The errno of a reply; 0 when all went well. */
export function errnoOf(reply: { readonly ok: boolean }): number {
  return reply.ok ? 0 : (reply as Failure).errno
}

export class TestVolume {
  readonly graph: Graph
  readonly env: Env
  readonly events: GraphEvent[] = []
  /** The default caller. */
  ctx: Ctx = { ...ROOT_CTX, pid: 4711, lkOwner: 'owner' }
  readonly #brick: boolean

  /** Builds and starts the graph. */
  static async start(options: TestVolumeOptions): Promise<TestVolume> {
    const volume = new TestVolume(options)
    await volume.graph.start()
    return volume
  }

  /** Builds a graph, or uses one that is running. */
  constructor(options: TestVolumeOptions | { readonly graph: Graph; readonly env: Env }) {
    if ('graph' in options) {
      this.#brick = false
      this.env = options.env
      this.graph = options.graph
      return
    }
    this.#brick = options.brick ?? false
    this.env = {
      clock: systemClock,
      random: systemRandom(),
      log: silentLog,
      network: offlineNetwork,
      ...options.env,
    }
    this.graph = new Graph({
      volfile: parseVolfile(options.volfile),
      definitions: new Map([...options.definitions].map(each => [each.type, each])),
      env: this.env,
      process: {
        uuid: options.uuid ?? '01234567-89ab-4cde-8f01-23456789abcd',
        name: 'test',
        hostname: 'host',
        pid: 1,
        volfileId: 'test',
        clientPid: options.clientPid,
        newestVolfile: options.newestVolfile,
        openClient: options.openClient,
        ...(options.subdirectory === undefined ? {} : { subdirectory: options.subdirectory }),
      },
      onEvent: event => this.events.push(event),
      ...(options.lruLimit === undefined ? {} : { lruLimit: options.lruLimit }),
    })
  }

  stop(): Promise<void> {
    return this.graph.stop()
  }

  get top(): Graph['top'] {
    return this.graph.top
  }

  /** xdata with the gfid of something new. */
  fresh(): Dict {
    return new Dict().setGfid('gfid-req', this.env.random.uuid())
  }

  /** The inode of a path; throws when it does not exist. */
  async inode(path: string): Promise<Inode> {
    let at = this.graph.inodes.root
    for (const name of path.split('/').filter(part => part !== '')) {
      const { loc, reply } = await this.#look(entryLoc(at, name, this.#known(at, name)))
      at = this.#learn(loc, good(reply).stat)
    }
    return at
  }

  async loc(path: string): Promise<Loc> {
    return inodeLoc(await this.inode(path))
  }

  /** The entry a path names, whether it exists or not. */
  async entry(path: string): Promise<Loc> {
    const { parent, name } = await this.#parentOf(path)
    return entryLoc(parent, name, this.#known(parent, name))
  }

  /** A loc for a create: the name with a fresh inode. */
  async free(path: string): Promise<Loc> {
    const { parent, name } = await this.#parentOf(path)
    return entryLoc(parent, name, this.graph.inodes.create())
  }

  /** For something that is there, perhaps: looked up first, as the kernel does. */
  async present(path: string): Promise<Loc> {
    if (this.#brick) return this.entry(path)
    await this.lookup(path)
    return this.entry(path)
  }

  async lookup(place: Place, xdata?: Dict): Promise<Reply<'lookup'>> {
    if (place === '/') {
      const loc = inodeLoc(this.graph.inodes.root)
      return this.top.lookup(this.ctx, { loc, xdata })
    }
    const entry = typeof place === 'string' ? await this.entry(place) : place
    const { loc, reply } = await this.#look(entry, xdata)
    if (reply.ok) this.#learn(loc, reply.stat)
    return reply
  }

  async stat(path: string): Promise<Iatt> {
    return good(await this.top.stat(this.ctx, { loc: await this.loc(path) })).stat
  }

  async mkdir(path: string, mode = 0o755, xdata = this.fresh()): Promise<Reply<'mkdir'>> {
    const loc = await this.free(path)
    const reply = await this.top.mkdir(this.ctx, { loc, mode, umask: 0, xdata })
    if (reply.ok) this.#learn(loc, reply.stat)
    return reply
  }

  async mknod(path: string, mode = 0o100644, xdata = this.fresh()): Promise<Reply<'mknod'>> {
    const loc = await this.free(path)
    const reply = await this.top.mknod(this.ctx, { loc, mode, rdev: 0, umask: 0, xdata })
    if (reply.ok) this.#learn(loc, reply.stat)
    return reply
  }

  async symlink(path: string, target: string): Promise<Reply<'symlink'>> {
    const loc = await this.free(path)
    const reply = await this.top.symlink(this.ctx, { loc, target, umask: 0, xdata: this.fresh() })
    if (reply.ok) this.#learn(loc, reply.stat)
    return reply
  }

  /** Creates a file and gives its reply, with the fd when it is open. */
  async create(
    place: Place,
    options: { mode?: number; umask?: number; flags?: number; xdata?: Dict } = {},
  ): Promise<{ reply: Reply<'create'>; fd: Fd }> {
    const loc = typeof place === 'string' ? await this.free(place) : place
    const flags = options.flags ?? OpenFlag.RDWR | OpenFlag.CREAT
    const fd = this.graph.openFd(loc.inode, { flags, pid: this.ctx.pid })
    const reply = await this.top.create(this.ctx, {
      loc,
      fd,
      flags,
      mode: options.mode ?? 0o644,
      umask: options.umask ?? 0,
      xdata: options.xdata ?? this.fresh(),
    })
    if (reply.ok) fd.moveTo(this.#learn(loc, reply.stat)).bind()
    return { reply, fd }
  }

  /** Creates a file with this content and closes it. */
  async write(path: string, content: string, mode = 0o644): Promise<Iatt> {
    const { reply, fd } = await this.create(path, { mode })
    const { stat } = good(reply)
    good(await this.writeFd(fd, content))
    fd.unref()
    return stat
  }

  writeFd(fd: Fd, content: string, offset = 0): Promise<Reply<'writev'>> {
    return this.top.writev(this.ctx, { fd, data: Buffer.from(content), offset, flags: 0 })
  }

  async open(path: string, flags: number = OpenFlag.RDWR): Promise<Fd> {
    const loc = await this.loc(path)
    const fd = this.graph.openFd(loc.inode, { flags, pid: this.ctx.pid })
    good(await this.top.open(this.ctx, { loc, fd, flags }))
    return fd.bind()
  }

  async read(path: string): Promise<string> {
    const fd = await this.open(path, OpenFlag.RDONLY)
    const reply = await this.top.readv(this.ctx, { fd, size: 65_536, offset: 0, flags: 0 })
    fd.unref()
    return good(reply).data.toString()
  }

  async link(from: string, to: string): Promise<Reply<'link'>> {
    const old = await this.loc(from)
    const { parent, name } = await this.#parentOf(to)
    const newloc = entryLoc(parent, name, old.inode)
    const reply = await this.top.link(this.ctx, { oldloc: old, newloc })
    if (reply.ok && !this.#brick) this.graph.inodes.link(old.inode, old.inode, parent, name)
    return reply
  }

  async unlink(place: Place, xdata?: Dict): Promise<Reply<'unlink'>> {
    const loc = typeof place === 'string' ? await this.present(place) : place
    const reply = await this.top.unlink(this.ctx, { loc, xflags: 0, xdata })
    if (reply.ok && loc.parent !== undefined) this.graph.inodes.unlink(loc.parent, loc.name)
    return reply
  }

  async rmdir(path: string, xflags = 0): Promise<Reply<'rmdir'>> {
    const loc = await this.present(path)
    const reply = await this.top.rmdir(this.ctx, { loc, xflags })
    if (reply.ok && loc.parent !== undefined) this.graph.inodes.unlink(loc.parent, loc.name)
    return reply
  }

  async rename(from: Place, to: Place): Promise<Reply<'rename'>> {
    const oldloc = typeof from === 'string' ? await this.present(from) : from
    const newloc = typeof to === 'string' ? await this.present(to) : to
    const reply = await this.top.rename(this.ctx, { oldloc, newloc })
    if (reply.ok && oldloc.parent !== undefined && newloc.parent !== undefined)
      this.graph.inodes.rename(oldloc.parent, oldloc.name, newloc.parent, newloc.name)
    return reply
  }

  async setattr(path: string, valid: number, change: Partial<Iatt>): Promise<Reply<'setattr'>> {
    const stat = Object.assign(new Iatt(), change)
    return this.top.setattr(this.ctx, { loc: await this.loc(path), stat, valid })
  }

  async setxattr(path: string, values: Record<string, Buffer>): Promise<Reply<'setxattr'>> {
    const loc = await this.loc(path)
    return this.top.setxattr(this.ctx, { loc, dict: Dict.from(values), flags: 0 })
  }

  async getxattr(path: string, name: string): Promise<Reply<'getxattr'>> {
    return this.top.getxattr(this.ctx, { loc: await this.loc(path), name })
  }

  /** Everything in a directory, in pieces of `size` bytes. */
  async list(place: Place, size = LIST_BYTES): Promise<DirentPlus[]> {
    const { entries, errno } = await this.listUntilError(place, size)
    if (errno !== 0) good(failure(errno))
    return entries
  }

  /** The entries that a listing returns, and the errno with which it ends, or 0. */
  async listUntilError(
    place: Place,
    size = LIST_BYTES,
  ): Promise<{ entries: DirentPlus[]; errno: number }> {
    const loc = typeof place === 'string' ? await this.loc(place) : place
    using fd = this.graph.openFd(loc.inode, { flags: OpenFlag.DIRECTORY, pid: 1 })
    good(await this.top.opendir(this.ctx, { loc, fd }))
    fd.bind()
    const entries: DirentPlus[] = []
    let offset = 0n
    for (let calls = 0; ; calls++) {
      if (calls === LIST_CALLS_MAX) throw new Error('a listing does not end')
      const reply = await this.top.readdirp(this.ctx, { fd, size, offset })
      if (!reply.ok) return { entries, errno: reply.errno }
      entries.push(...reply.entries)
      const last = reply.entries.at(-1)
      if (last === undefined) break
      offset = last.offset
      if (reply.eof) break
    }
    return { entries, errno: 0 }
  }

  /** Names in a directory, sorted, without `.` and `..`. */
  async names(path: string, size = LIST_BYTES): Promise<string[]> {
    const entries = await this.list(path, size)
    return entries
      .map(entry => entry.name)
      .filter(name => name !== '.' && name !== '..')
      .sort()
  }

  async #parentOf(path: string): Promise<{ parent: Inode; name: string }> {
    const cut = path.lastIndexOf('/')
    return { parent: await this.inode(path.slice(0, cut)), name: path.slice(cut + 1) }
  }

  /**
   * Looks a name up as a mount does. If another client has replaced the entry, the cached inode is
   * dropped; the next operation would otherwise act on the previous file.
   */
  async #look(loc: Loc, xdata?: Dict): Promise<{ loc: Loc; reply: Reply<'lookup'> }> {
    const reply = await this.top.lookup(this.ctx, { loc, xdata })
    const { parent } = loc
    if (reply.ok || !loc.inode.linked || parent === undefined) return { loc, reply }
    if (reply.errno === Errno.ENOENT) this.graph.inodes.unlink(parent, loc.name)
    if (reply.errno !== Errno.ESTALE) return { loc, reply }
    const fresh = entryLoc(parent, loc.name, this.graph.inodes.create())
    return { loc: fresh, reply: await this.top.lookup(this.ctx, { loc: fresh, xdata }) }
  }

  #known(parent: Inode, name: string): Inode {
    const known = this.#brick ? undefined : this.graph.inodes.child(parent, name)
    return known ?? this.graph.inodes.create()
  }

  #learn(loc: Loc, stat: Iatt): Inode {
    const { inodes } = this.graph
    const identity = { gfid: stat.gfid, type: stat.type }
    const linked = this.#brick
      ? inodes.link(loc.inode, identity)
      : inodes.link(loc.inode, identity, loc.parent, loc.name)
    inodes.lookup(linked)
    return linked
  }
}
