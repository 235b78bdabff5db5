/**
 * features/snapview-server: the bottom of the snapshot daemon's graph. It serves the entry points
 * itself, and passes every other read to a client graph of the snapshot (README.md beside this file).
 * Facts: xlators/features/snapview-server/src/snapview-server.c.
 */

import {
  ACL_ACCESS_KEY,
  ACL_DEFAULT_KEY,
  type ContextKey,
  type Ctx,
  defineOptions,
  defineXlator,
  Dict,
  direntType,
  type DirentPlus,
  EMPTY_IATT,
  Errno,
  failure,
  type Failure,
  type Fd,
  type FopArgs,
  type Gfid,
  gfidInode,
  Iatt,
  IATT_FLAGS_STAT,
  type Inode,
  inodeLoc,
  isSnapshotGfid,
  type Loc,
  MODIFYING_FOPS,
  onBug,
  OpenFlag,
  type Reply,
  ROOT_GFID,
  S_IFDIR,
  SpecialPid,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import { Ancestors } from './ancestors.ts'
import { Listing } from './listing.ts'
import { entryPointGfid, type Node, Nodes, type SnapshotObject, Tree } from './nodes.ts'
import { type View, Views } from './views.ts'

const options = defineOptions({
  snapshots: {
    kind: 'list',
    default: '',
    doc: 'The active snapshots, each as NAME=VOLFILE-ID. The id must be unique to the snapshot.',
  },
  'live-volfile-id': {
    kind: 'string',
    doc: 'Of the live volume, in which the root of a subdirectory mount is looked up.',
  },
})

type Self = XlatorSelf<typeof options>

const STALE = failure(Errno.ESTALE)
const READ_ONLY = failure(Errno.EROFS)
const DT_DIR = direntType(S_IFDIR)
const W_OK = 2
/** GlusterFS's client evaluates ACLs from lookups and listings. No other key reaches a snapshot. */
const ACL_KEYS = [ACL_ACCESS_KEY, ACL_DEFAULT_KEY]
/** The most that one entry of an entry point takes in a reply. */
const ENTRY_BYTES = 512

interface OpenObject {
  readonly view: View
  readonly tree: Tree
  readonly fd: Fd
  readonly listing: Listing
}

class SnapviewServer implements Xlator {
  readonly #self: Self
  readonly #views: Views
  readonly #ancestors: Ancestors
  readonly #nodes = new Nodes()
  readonly #opened: ContextKey<OpenObject>
  /** Of an open entry point. It stays the same until the listing starts again. */
  readonly #listed: ContextKey<DirentPlus[]>
  /** Volfile ids by name. */
  #snapshots = new Map<string, string>()
  #active = new Set<string>()
  /** The time of the entry points, in seconds. */
  #changedAt = 0

  constructor(self: Self) {
    const { openClient } = self.graph.process
    if (openClient === undefined) throw new Error(`${self.type} runs only in the snapshot daemon`)
    this.#self = self
    this.#views = new Views(self.env, openClient)
    this.#ancestors = new Ancestors(this.#views)
    this.#opened = self.contextKey<OpenObject>()
    this.#listed = self.contextKey<DirentPlus[]>()
  }

  start(): void {
    this.reconfigure()
    this.#self.notify({ kind: 'child-up' })
  }

  stop(): Promise<void> {
    this.#active.clear()
    return this.#views.keepOnly([])
  }

  reconfigure(): void {
    const { options, env } = this.#self
    this.#snapshots = new Map(options.snapshots.map(each => each.split('=') as [string, string]))
    this.#active = new Set(this.#snapshots.values())
    this.#ancestors.forget()
    this.#changedAt = env.clock.wall().sec
    this.#views.keepOnly([...this.#active]).catch(onBug(env, 'closing a snapshot'))
  }

  dump(): Record<string, unknown> {
    return { snapshots: [...this.#snapshots.keys()], graphs: this.#views.size }
  }

  async lookup(ctx: Ctx, { loc, xdata }: FopArgs['lookup']): Promise<Reply<'lookup'>> {
    const keys = aclKeys(xdata)
    if (loc.name === '') {
      if (loc.gfid === ROOT_GFID) return this.#foundDirectory(ROOT_GFID)
      const node = this.#nodes.find(loc.gfid)
      if (node === undefined) return STALE
      return node.tree === undefined
        ? this.#foundDirectory(loc.gfid)
        : this.#find(ctx, node, '', keys)
    }
    if (!isSnapshotGfid(loc.pargfid)) {
      // Only protocol/server itself has no client. A client sends no other live name than the entry point's.
      if (ctx.client === '') return this.#findLive(ctx, loc)
      return this.#foundDirectory(this.#nodes.enter(loc.pargfid))
    }
    const parent = this.#nodes.find(loc.pargfid)
    if (parent === undefined) return STALE
    if (parent.tree !== undefined) return this.#find(ctx, parent, loc.name, keys)
    const snapshot = this.#snapshots.get(loc.name)
    if (snapshot === undefined) return failure(Errno.ENOENT)
    return this.#findTop(ctx, new Tree(snapshot, parent.directory), keys)
  }

  stat(ctx: Ctx, { loc }: FopArgs['stat']): Promise<Reply<'stat'>> {
    return this.#onNode(
      ctx,
      loc.inode,
      () => ({ ok: true, stat: this.#directoryStat(loc.gfid) }),
      async ({ graph }, inner, tree) =>
        this.#shown(tree, await graph.top.stat(ctx, { loc: inner })),
    )
  }

  async fstat(ctx: Ctx, { fd }: FopArgs['fstat']): Promise<Reply<'fstat'>> {
    if (this.#opened.get(fd) === undefined) return this.stat(ctx, { loc: inodeLoc(fd.inode) })
    return this.#onFd(ctx, fd, async open =>
      this.#shown(open.tree, await open.view.graph.top.fstat(ctx, { fd: open.fd })),
    )
  }

  async access(ctx: Ctx, { loc, mask }: FopArgs['access']): Promise<Reply<'access'>> {
    if ((mask & W_OK) !== 0) return READ_ONLY
    return this.#onNode<Reply<'access'>>(
      ctx,
      loc.inode,
      () => ({ ok: true }),
      ({ graph }, inner) => graph.top.access(ctx, { loc: inner, mask }),
    )
  }

  readlink(ctx: Ctx, { loc, size }: FopArgs['readlink']): Promise<Reply<'readlink'>> {
    return this.#onNode(
      ctx,
      loc.inode,
      () => failure(Errno.EINVAL),
      async (view, inner, tree) =>
        (await this.#refusal(ctx, view, tree)) ??
        this.#shown(tree, await view.graph.top.readlink(ctx, { loc: inner, size })),
    )
  }

  getxattr(ctx: Ctx, { loc, name }: FopArgs['getxattr']): Promise<Reply<'getxattr'>> {
    return this.#onNode<Reply<'getxattr'>>(
      ctx,
      loc.inode,
      () => (name === '' ? { ok: true, dict: new Dict() } : failure(Errno.ENODATA)),
      async (view, inner, tree) =>
        (await this.#refusal(ctx, view, tree)) ??
        view.graph.top.getxattr(ctx, { loc: inner, name }),
    )
  }

  fgetxattr(ctx: Ctx, { fd, name }: FopArgs['fgetxattr']): Promise<Reply<'fgetxattr'>> {
    return this.getxattr(ctx, { loc: inodeLoc(fd.inode), name })
  }

  /** Clients take the figures of an entry point from the live volume. */
  statfs(ctx: Ctx, { loc }: FopArgs['statfs']): Promise<Reply<'statfs'>> {
    return this.#onNode(
      ctx,
      loc.inode,
      () => failure(Errno.EOPNOTSUPP),
      ({ graph }, inner) => graph.top.statfs(ctx, { loc: inner }),
    )
  }

  async open(ctx: Ctx, { loc, fd, flags }: FopArgs['open']): Promise<Reply<'open'>> {
    if ((flags & (OpenFlag.ACCMODE | OpenFlag.TRUNC)) !== 0) return READ_ONLY
    return this.#open(
      ctx,
      loc,
      fd,
      async (view, args, tree) =>
        (await this.#refusal(ctx, view, tree)) ?? view.graph.top.open(ctx, { flags, ...args }),
    )
  }

  opendir(ctx: Ctx, { loc, fd }: FopArgs['opendir']): Promise<Reply<'opendir'>> {
    return this.#open(
      ctx,
      loc,
      fd,
      async (view, args, tree) =>
        (await this.#refusal(ctx, view, tree)) ?? view.graph.top.opendir(ctx, args),
    )
  }

  release(fd: Fd): void {
    const open = this.#opened.get(fd)
    if (open === undefined) return
    open.view.users -= 1
    open.fd.unref()
  }

  readv(ctx: Ctx, { fd, size, offset, flags }: FopArgs['readv']): Promise<Reply<'readv'>> {
    return this.#onFd(ctx, fd, async open =>
      this.#shown(
        open.tree,
        await open.view.graph.top.readv(ctx, { fd: open.fd, size, offset, flags }),
      ),
    )
  }

  seek(ctx: Ctx, { fd, offset, what }: FopArgs['seek']): Promise<Reply<'seek'>> {
    return this.#onFd(ctx, fd, open => open.view.graph.top.seek(ctx, { fd: open.fd, offset, what }))
  }

  readdir(ctx: Ctx, args: FopArgs['readdir']): Promise<Reply<'readdir'>> {
    return this.readdirp(ctx, args)
  }

  async readdirp(ctx: Ctx, args: FopArgs['readdirp']): Promise<Reply<'readdirp'>> {
    const { fd, size, offset } = args
    if (offset < 0n) return failure(Errno.EINVAL)
    const node = this.#opened.get(fd) ?? this.#nodes.find(fd.inode.gfid)
    if (node !== undefined && node.tree === undefined)
      return this.#listSnapshots(ctx, node.directory, args)
    const xdata = aclKeys(args.xdata)
    return this.#onFd(ctx, fd, async ({ view, tree, fd: inner, listing }) => {
      const page = await listing.read(offset, at =>
        view.graph.top.readdirp(ctx, { fd: inner, size, offset: at, xdata }),
      )
      if (!page.ok) return page
      return {
        ...page,
        entries: page.entries.map(entry => this.#shownEntry(tree, inner.inode, entry)),
      }
    })
  }

  async flush(): Promise<Reply<'flush'>> {
    return { ok: true }
  }

  async fsync(): Promise<Reply<'fsync'>> {
    return { ok: true, prestat: EMPTY_IATT, poststat: EMPTY_IATT }
  }

  async fsyncdir(): Promise<Reply<'fsyncdir'>> {
    return { ok: true }
  }

  /** Lists the snapshots that have the directory, and those that cannot be asked. */
  async #listSnapshots(
    ctx: Ctx,
    directory: Gfid,
    { fd, size, offset }: FopArgs['readdirp'],
  ): Promise<Reply<'readdirp'>> {
    let all = this.#listed.get(fd)
    if (all === undefined || offset === 0n) {
      const found = await Promise.all(
        [...this.#snapshots].map(async ([name, snapshot]): Promise<[string, Gfid][]> => {
          const tree = new Tree(snapshot, directory)
          const top =
            directory === ROOT_GFID ? undefined : await this.#findTop(ctx, tree, undefined)
          return top?.ok === false && top.errno === Errno.ENOENT
            ? []
            : [[name, tree.gfid(directory, true)]]
        }),
      )
      const dots: [string, Gfid][] = [
        ['.', entryPointGfid(directory)],
        ['..', directory],
      ]
      all = [...dots, ...found.flat()].map(([name, gfid], n) => ({
        name,
        ino: gfidInode(gfid),
        offset: BigInt(n + 1),
        type: DT_DIR,
        stat: EMPTY_IATT,
      }))
      this.#listed.set(fd, all)
    }
    const end = Number(offset) + Math.max(1, Math.floor(size / ENTRY_BYTES))
    return { ok: true, entries: all.slice(Number(offset), end), eof: end >= all.length }
  }

  #shownEntry(tree: Tree, directory: Inode, entry: DirentPlus): DirentPlus {
    const { name, offset, type, dict } = entry
    const leaves = name === '..' && directory.gfid === tree.top
    const ino = leaves ? gfidInode(entryPointGfid(tree.top)) : tree.ino(entry.ino, type === DT_DIR)
    const stat = name === '.' || name === '..' ? EMPTY_IATT : this.#nodes.show(tree, entry.stat)
    return { name, ino, offset, type, stat, dict: aclKeys(dict) }
  }

  #shown<R extends { readonly ok: true; readonly stat: Iatt }>(
    tree: Tree,
    reply: R | Failure,
  ): R | Failure {
    return reply.ok
      ? { ...reply, stat: this.#nodes.show(tree, reply.stat), xdata: undefined }
      : reply
  }

  /** Looks up an entry of `node`, or `node` itself if `name` is empty. */
  #find(
    ctx: Ctx,
    { tree, gfid }: SnapshotObject,
    name: string,
    keys: Dict | undefined,
  ): Promise<Reply<'lookup'>> {
    return this.#onView(tree, async view => {
      const refusal = name === '' ? undefined : await this.#refusal(ctx, view, tree)
      if (refusal !== undefined) return refusal
      const found = await (name === ''
        ? view.lookupGfid(ctx, gfid, keys)
        : view.lookupEntry(ctx, gfid, name, keys))
      if (!found.ok) return failure(found.errno)
      const stat = this.#nodes.show(tree, found.stat)
      return { ok: true, stat, postparent: EMPTY_IATT, xdata: aclKeys(found.xdata) }
    })
  }

  /** For each lookup and listing, because the users of a mount share the entries that lead here. */
  async #refusal(ctx: Ctx, view: View, tree: Tree): Promise<Failure | undefined> {
    if (ctx.uid === 0) return undefined
    return this.#ancestors.refusal(ctx, view, tree, this.#self.options['live-volfile-id'])
  }

  /** ENOENT if the live directory did not exist at the time of the snapshot. */
  async #findTop(ctx: Ctx, tree: Tree, keys: Dict | undefined): Promise<Reply<'lookup'>> {
    const found = await this.#find(ctx, { tree, gfid: tree.top }, '', keys)
    const absent = found.ok ? !found.stat.isDirectory : found.errno === Errno.ESTALE
    return absent ? failure(Errno.ENOENT) : found
  }

  async #findLive(ctx: Ctx, { pargfid, name }: Loc): Promise<Reply<'lookup'>> {
    const live = this.#self.options['live-volfile-id']
    if (live === undefined) return failure(Errno.ENOENT)
    return this.#views.use(live, view =>
      view.lookupEntry({ ...ctx, pid: SpecialPid.NO_ROOT_SQUASH }, pargfid, name),
    )
  }

  #foundDirectory(gfid: Gfid): Reply<'lookup'> {
    return { ok: true, stat: this.#directoryStat(gfid), postparent: EMPTY_IATT }
  }

  #directoryStat(gfid: Gfid): Iatt {
    const stat = new Iatt()
    stat.gfid = gfid
    stat.flags = IATT_FLAGS_STAT
    stat.mode = S_IFDIR | 0o755
    stat.nlink = 2 + this.#snapshots.size
    stat.size = stat.blksize = 4096
    stat.atime = stat.mtime = stat.ctime = this.#changedAt
    return stat
  }

  #open(
    ctx: Ctx,
    loc: Loc,
    fd: Fd,
    open: (view: View, args: { loc: Loc; fd: Fd }, tree: Tree) => Promise<Reply<'open'>>,
  ): Promise<Reply<'open'>> {
    return this.#onNode<Reply<'open'>>(
      ctx,
      loc.inode,
      () => ({ ok: true }),
      async (view, inner, tree) => {
        const own = view.graph.openFd(inner.inode, fd)
        const reply = await open(view, { loc: inner, fd: own }, tree)
        if (!reply.ok) {
          own.unref()
          return reply
        }
        view.users += 1
        this.#opened.set(fd, { view, tree, fd: own.bind(), listing: new Listing() })
        return { ok: true }
      },
    )
  }

  async #onView<R>({ snapshot }: Tree, use: (view: View) => Promise<R>): Promise<R | Failure> {
    return this.#active.has(snapshot) ? this.#views.use(snapshot, use) : STALE
  }

  async #onNode<R>(
    ctx: Ctx,
    inode: Inode,
    onEntryPoint: () => R | Failure,
    onObject: (view: View, loc: Loc, tree: Tree) => Promise<R | Failure>,
  ): Promise<R | Failure> {
    const node: Node | undefined = this.#nodes.find(inode.gfid)
    if (node === undefined) return STALE
    const { tree } = node
    if (tree === undefined) return onEntryPoint()
    return this.#onView(tree, view =>
      view.withInode(ctx, node.gfid, inner => onObject(view, inodeLoc(inner), tree)),
    )
  }

  /** An anonymous fd stays anonymous, so that the snapshot's bricks check each of its requests. */
  async #onFd<R>(
    ctx: Ctx,
    fd: Fd,
    use: (open: OpenObject) => Promise<R | Failure>,
  ): Promise<R | Failure> {
    const open = this.#opened.get(fd)
    if (open !== undefined) return open.view.closed ? STALE : use(open)
    return this.#onNode(
      ctx,
      fd.inode,
      () => failure(Errno.EISDIR),
      async (view, { inode }, tree) => {
        using own = view.graph.anonymousFd(inode, OpenFlag.RDONLY).bind()
        return await use({ view, tree, fd: own, listing: new Listing() })
      },
    )
  }
}

function aclKeys(dict: Dict | undefined): Dict | undefined {
  if (dict === undefined || !ACL_KEYS.some(key => dict.has(key))) return undefined
  const kept = dict.clone()
  for (const key of dict.keys()) if (!ACL_KEYS.includes(key)) kept.delete(key)
  return kept
}

export const snapviewServer = defineXlator({
  type: 'features/snapview-server',
  options,
  create: self =>
    Object.assign(
      new SnapviewServer(self),
      Object.fromEntries([...MODIFYING_FOPS].map(fop => [fop, async () => READ_ONLY])),
    ),
})
