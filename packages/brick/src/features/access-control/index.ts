/**
 * features/access-control (GlusterFS's system/posix-acl): checks permissions on a brick by mode
 * bits and ACLs, and applies the umask to new inodes. Root always passes, and other callers as far
 * as their privileges reach. Permissions are cached with each inode, which is safe because every
 * change to them passes through here. Facts: posix-acl.c.
 */

import {
  ACL_ACCESS_KEY,
  ACL_DEFAULT_KEY,
  BrickRules,
  CAPABILITY_KEY,
  type ChangeReply,
  type Ctx,
  type ContextKey,
  defineOptions,
  defineXlator,
  Dict,
  Errno,
  failure,
  type Failure,
  type FopArgs,
  hasPrivilege,
  type Iatt,
  type Inode,
  type InodeTable,
  inodeLoc,
  KERNEL_XATTR_KEYS,
  KernelXattrs,
  type Loc,
  OpenFlag,
  Privilege,
  type Reply,
  ROOT_CTX,
  S_IFBLK,
  S_IFCHR,
  S_IFMT,
  SetAttr,
  type Subvolume,
  xattrRules,
  type Xlator,
  type XlatorSelf,
  SpecialPid,
} from '@ashlar/core'
import { isSquashed, LAYOUT_KEY } from '@ashlar/formats'
import { actsAsOwner, allows, type Guarded, isInGroup, parseAcl, printAcl } from './acl.ts'
import {
  ACL_ACCESS_TEXT_KEY,
  ACL_DEFAULT_TEXT_KEY,
  aclOfMode,
  parseAclText,
  printAclText,
} from './acl-text.ts'
import {
  createsLinkto,
  isLinkto,
  LINKTO_KEY,
  onlyClearsSetId,
  ownsMigrationTarget,
} from './squashed.ts'

const READ = 4
const WRITE = 2
const EXECUTE = 1
const S_ISVTX = 0o1000
const S_ISGID = 0o2000
const NOT_PERMITTED = Promise.resolve(failure(Errno.EPERM))
/** Open flag of execve (FMODE_EXEC). */
const FOR_EXECUTION = 0o40

const options = defineOptions({})
type Self = XlatorSelf<typeof options>

/** An inode's cached permissions; each field is loaded on first use. */
interface Known {
  guarded?: Guarded
  /** Directories: new entries inherit an ACL, and the umask is not applied. */
  hasDefaultAcl?: boolean
}

/** A create with flags 0 is exclusive too (`posix_create`, posix-entry-ops.c). */
function mustBeNew({ flags }: FopArgs['create']): boolean {
  return flags === 0 || (flags & OpenFlag.EXCL) !== 0
}

class AccessControl implements Xlator {
  readonly #self: Self
  readonly #child: Subvolume
  readonly #inodes: InodeTable
  readonly #known: ContextKey<Known>

  constructor(self: Self) {
    this.#self = self
    this.#child = self.child
    this.#inodes = self.inodes
    this.#known = self.contextKey<Known>()
  }

  /** storage.owner-uid changes the root's owner below this translator. */
  reconfigure(): void {
    this.#known.set(this.#inodes.root, undefined)
  }

  lookup(ctx: Ctx, args: FopArgs['lookup']): Promise<Reply<'lookup'>> {
    const { parent, name } = args.loc
    if (name === '' || parent === undefined) return this.#child.lookup(ctx, args)
    // Other users share the dentries that root's lookups create, so an ACL must be reported for those too.
    if (isRoot(ctx) && this.#known.get(parent)?.guarded === undefined)
      return this.#guarded(parent).then(() => this.#child.lookup(ctx, args))
    if (this.#knownToAllow(ctx, parent, EXECUTE)) return this.#child.lookup(ctx, args)
    return this.#check(ctx, parent, EXECUTE).then(
      refused => refused ?? this.#child.lookup(ctx, args),
    )
  }

  async mknod(ctx: Ctx, args: FopArgs['mknod']): Promise<Reply<'mknod'>> {
    if (setsCapability(ctx, args.xdata) || (isSquashed(ctx) && isDevice(args))) return NOT_PERMITTED
    const refused = await this.#mayCreate(ctx, args.loc)
    if (refused !== undefined) {
      if (!isSquashed(ctx) || !createsLinkto(args)) return refused
      // Owned by root and without further xattrs, so that the caller cannot turn it into a file.
      const xdata = args.xdata?.clone() ?? new Dict()
      for (const key of [...xdata.keys()])
        if (/^(security|system|user)\./.test(key)) xdata.delete(key)
      return this.#child.mknod({ ...ctx, uid: 0, gid: 0 }, { ...args, umask: 0, xdata })
    }
    return this.#child.mknod(ctx, {
      ...args,
      mode: await this.#maskedMode(args.loc, args),
      umask: 0,
    })
  }

  mkdir(ctx: Ctx, args: FopArgs['mkdir']): Promise<Reply<'mkdir'>> {
    const mode = this.#knownMode(ctx, args)
    const made =
      mode === undefined
        ? this.#mkdir(ctx, args)
        : this.#child.mkdir(ctx, { ...args, mode, umask: 0 })
    return made.then(reply => this.#markNew(args, reply))
  }

  async #mkdir(ctx: Ctx, args: FopArgs['mkdir']): Promise<Reply<'mkdir'>> {
    const refused = await this.#mayCreate(ctx, args.loc)
    if (refused !== undefined) return refused
    return this.#child.mkdir(ctx, {
      ...args,
      mode: await this.#maskedMode(args.loc, args),
      umask: 0,
    })
  }

  create(ctx: Ctx, args: FopArgs['create']): Promise<Reply<'create'>> {
    if (setsCapability(ctx, args.xdata)) return NOT_PERMITTED
    const mode = mustBeNew(args) || isRoot(ctx) ? this.#knownMode(ctx, args) : undefined
    const made =
      mode === undefined
        ? this.#create(ctx, args)
        : this.#child.create(ctx, { ...args, mode, umask: 0 })
    return made.then(reply => this.#markNew(args, reply))
  }

  /** Reports that a new object has inherited no ACL, which takes no system call here. See `KernelXattrs`. */
  #markNew<R extends Reply<'mkdir' | 'create'>>({ loc, xdata }: FopArgs['mkdir'], reply: R): R {
    if (!reply.ok || loc.parent === undefined || xdata === undefined) return reply
    const isNew = reply.stat.gfid === xdata.getGfid('gfid-req')
    const isGiven = KERNEL_XATTR_KEYS.some(key => xdata.has(key))
    if (isNew && !isGiven && this.#known.get(loc.parent)?.hasDefaultAcl === false)
      reply.stat.flags |= KernelXattrs.ABSENT
    return reply
  }

  async #create(ctx: Ctx, args: FopArgs['create']): Promise<Reply<'create'>> {
    const refused = await this.#mayChange(ctx, args.loc)
    const mode = await this.#maskedMode(args.loc, args)
    if (mustBeNew(args) || isRoot(ctx))
      return refused ?? this.#child.create(ctx, { ...args, mode, umask: 0 })
    if (refused === undefined) {
      // Try O_EXCL first: the right to create does not imply the right to open an existing file.
      const flags = args.flags | OpenFlag.EXCL
      const made = await this.#child.create(ctx, { ...args, mode, umask: 0, flags })
      if (made.ok || made.errno !== Errno.EEXIST) return made
    }
    return this.#openExisting(ctx, args, refused)
  }

  /** Opening an existing file needs permission on the file, not on the directory. */
  async #openExisting(
    ctx: Ctx,
    args: FopArgs['create'],
    refused: Failure | undefined,
  ): Promise<Reply<'create'>> {
    const found = await this.#child.lookup(ROOT_CTX, { loc: args.loc })
    if (!found.ok) return refused ?? found
    if (found.stat.isDirectory) return failure(Errno.EISDIR)
    const inode = this.#inodes.obtain(found.stat.gfid)
    const opened = await this.open(ctx, {
      loc: inodeLoc(inode),
      fd: args.fd,
      flags: args.flags & ~OpenFlag.CREAT,
    })
    if (!opened.ok) return opened
    const { stat, postparent } = found
    return { ok: true, stat, preparent: postparent, postparent: postparent.clone() }
  }

  async symlink(ctx: Ctx, args: FopArgs['symlink']): Promise<Reply<'symlink'>> {
    return (await this.#mayCreate(ctx, args.loc)) ?? this.#child.symlink(ctx, args)
  }

  async link(ctx: Ctx, args: FopArgs['link']): Promise<Reply<'link'>> {
    return (await this.#mayChange(ctx, args.newloc)) ?? this.#child.link(ctx, args)
  }

  unlink(ctx: Ctx, args: FopArgs['unlink']): Promise<Reply<'unlink'>> {
    if (this.#knownToRemove(ctx, args.loc)) return this.#child.unlink(ctx, args)
    return this.#mayUnlink(ctx, args.loc).then(refused => refused ?? this.#child.unlink(ctx, args))
  }

  rmdir(ctx: Ctx, args: FopArgs['rmdir']): Promise<Reply<'rmdir'>> {
    if (this.#knownToRemove(ctx, args.loc)) return this.#child.rmdir(ctx, args)
    return this.#mayRemove(ctx, args.loc).then(refused => refused ?? this.#child.rmdir(ctx, args))
  }

  rename(ctx: Ctx, args: FopArgs['rename']): Promise<Reply<'rename'>> {
    const may = this.#knownToRemove(ctx, args.oldloc) && this.#knownToRemove(ctx, args.newloc)
    return may ? this.#child.rename(ctx, args) : this.#rename(ctx, args)
  }

  async #rename(ctx: Ctx, args: FopArgs['rename']): Promise<Reply<'rename'>> {
    const refused =
      (await this.#mayRemove(ctx, args.oldloc)) ?? (await this.#mayRemove(ctx, args.newloc))
    return refused ?? this.#child.rename(ctx, args)
  }

  async open(ctx: Ctx, args: FopArgs['open']): Promise<Reply<'open'>> {
    if (!isRoot(ctx)) {
      const refused = await this.#check(ctx, args.loc.inode, wantedBy(args.flags))
      if (refused !== undefined && !ownsMigrationTarget(ctx, await this.#guarded(args.loc.inode)))
        return refused
    }
    return this.#child.open(ctx, args)
  }

  async opendir(ctx: Ctx, args: FopArgs['opendir']): Promise<Reply<'opendir'>> {
    if (isRoot(ctx)) return this.#child.opendir(ctx, args)
    return (await this.#check(ctx, args.loc.inode, READ)) ?? this.#child.opendir(ctx, args)
  }

  /** Reports the directory's ACL, as `lookup` does. */
  readdirp(ctx: Ctx, args: FopArgs['readdirp']): Promise<Reply<'readdirp'>> {
    const { inode } = args.fd
    if (this.#known.get(inode)?.guarded !== undefined) return this.#child.readdirp(ctx, args)
    return this.#guarded(inode).then(() => this.#child.readdirp(ctx, args))
  }

  async truncate(ctx: Ctx, args: FopArgs['truncate']): Promise<Reply<'truncate'>> {
    if (isRoot(ctx)) return this.#child.truncate(ctx, args)
    return (await this.#check(ctx, args.loc.inode, WRITE)) ?? this.#child.truncate(ctx, args)
  }

  async access(ctx: Ctx, args: FopArgs['access']): Promise<Reply<'access'>> {
    if (isRoot(ctx)) return this.#child.access(ctx, args)
    return (await this.#check(ctx, args.loc.inode, args.mask & 7)) ?? { ok: true }
  }

  readv(ctx: Ctx, args: FopArgs['readv']): Promise<Reply<'readv'>> {
    if (!args.fd.anonymous || !isSquashed(ctx)) return this.#child.readv(ctx, args)
    return this.#mayUse(ctx, args.fd.inode, READ).then(no => no ?? this.#child.readv(ctx, args))
  }

  async copy_file_range(
    ctx: Ctx,
    args: FopArgs['copy_file_range'],
  ): Promise<Reply<'copy_file_range'>> {
    for (const [fd, wanted] of [
      [args.source, READ],
      [args.target, WRITE],
    ] as const) {
      const refused =
        fd.anonymous && isSquashed(ctx) ? await this.#mayUse(ctx, fd.inode, wanted) : undefined
      if (refused !== undefined) return refused
    }
    return this.#child.copy_file_range(ctx, args)
  }

  readonly writev = this.#modifying('writev')
  readonly ftruncate = this.#modifying('ftruncate')
  readonly fallocate = this.#modifying('fallocate')
  readonly discard = this.#modifying('discard')
  readonly zerofill = this.#modifying('zerofill')

  #modifying<F extends 'writev' | 'ftruncate' | 'fallocate' | 'discard' | 'zerofill'>(fop: F) {
    return (ctx: Ctx, args: FopArgs[F]): Promise<Reply<F>> => {
      const call = this.#child[fop] as (ctx: Ctx, args: FopArgs[F]) => Promise<Reply<F>>
      if (!args.fd.anonymous || !isSquashed(ctx)) return call(ctx, args)
      return this.#mayUse(ctx, args.fd.inode, WRITE).then(refused => refused ?? call(ctx, args))
    }
  }

  /**
   * An anonymous fd passed no open on this brick, and the client's kernel lets root do anything.
   * The owner always passes, as with NFS: the mode may have changed since the file was opened.
   */
  async #mayUse(ctx: Ctx, inode: Inode, wanted: number): Promise<Failure | undefined> {
    const guarded = await this.#guarded(inode)
    if ('errno' in guarded) return guarded
    return guarded.uid === ctx.uid || allows(guarded, ctx, wanted)
      ? undefined
      : failure(Errno.EACCES)
  }

  xattrop(ctx: Ctx, args: FopArgs['xattrop']): Promise<Reply<'xattrop'>> {
    return mayXattrop(ctx, args.dict) ? this.#child.xattrop(ctx, args) : NOT_PERMITTED
  }

  fxattrop(ctx: Ctx, args: FopArgs['fxattrop']): Promise<Reply<'fxattrop'>> {
    return mayXattrop(ctx, args.dict) ? this.#child.fxattrop(ctx, args) : NOT_PERMITTED
  }

  async setattr(ctx: Ctx, args: FopArgs['setattr']): Promise<Reply<'setattr'>> {
    const refused = await this.#maySetAttributes(ctx, args.loc.inode, args.stat, args.valid)
    return refused ?? this.#learnChange(args.loc.inode, await this.#child.setattr(ctx, args))
  }

  async fsetattr(ctx: Ctx, args: FopArgs['fsetattr']): Promise<Reply<'fsetattr'>> {
    const refused = await this.#maySetAttributes(ctx, args.fd.inode, args.stat, args.valid)
    return refused ?? this.#learnChange(args.fd.inode, await this.#child.fsetattr(ctx, args))
  }

  async setxattr(ctx: Ctx, args: FopArgs['setxattr']): Promise<Reply<'setxattr'>> {
    const dict = binaryAcls(args.dict)
    if (dict === undefined) return failure(Errno.EINVAL)
    for (const key of dict.keys()) {
      const refused = await this.#mayWriteXattr(ctx, args.loc.inode, key)
      if (refused !== undefined) return refused
    }
    return this.#forget(args.loc.inode, this.#child.setxattr(ctx, { ...args, dict }))
  }

  async fsetxattr(ctx: Ctx, args: FopArgs['fsetxattr']): Promise<Reply<'fsetxattr'>> {
    const dict = binaryAcls(args.dict)
    if (dict === undefined) return failure(Errno.EINVAL)
    for (const key of dict.keys()) {
      const refused = await this.#mayWriteXattr(ctx, args.fd.inode, key)
      if (refused !== undefined) return refused
    }
    return this.#forget(args.fd.inode, this.#child.fsetxattr(ctx, { ...args, dict }))
  }

  async removexattr(ctx: Ctx, args: FopArgs['removexattr']): Promise<Reply<'removexattr'>> {
    const refused = await this.#mayRemoveXattr(ctx, args.loc.inode, args)
    return refused ?? this.#forget(args.loc.inode, this.#child.removexattr(ctx, args))
  }

  async fremovexattr(ctx: Ctx, args: FopArgs['fremovexattr']): Promise<Reply<'fremovexattr'>> {
    const refused = await this.#mayRemoveXattr(ctx, args.fd.inode, args)
    return refused ?? this.#forget(args.fd.inode, this.#child.fremovexattr(ctx, args))
  }

  async getxattr(ctx: Ctx, args: FopArgs['getxattr']): Promise<Reply<'getxattr'>> {
    const key = TEXT_KEYS.get(args.name)
    if (key !== undefined) return this.#readAclText(args, key)
    if (!isRoot(ctx) && args.name.startsWith('user.')) {
      const refused = await this.#check(ctx, args.loc.inode, READ)
      if (refused !== undefined) return refused
    }
    return this.#child.getxattr(ctx, args)
  }

  /** Returns an ACL as text. Without a stored access ACL, returns the equivalent of the mode. */
  async #readAclText(args: FopArgs['getxattr'], key: string): Promise<Reply<'getxattr'>> {
    const xdata = new Dict().setInt(key, 0)
    const reply = await this.#child.stat(ROOT_CTX, { loc: args.loc, xdata })
    if (!reply.ok) return reply
    if (key === ACL_DEFAULT_KEY && !reply.stat.isDirectory) return failure(Errno.EACCES)
    const value = reply.xdata?.getBytes(key)
    const stored = value === undefined ? undefined : parseAcl(value)
    const acl = stored ?? (key === ACL_ACCESS_KEY ? aclOfMode(reply.stat.mode) : [])
    return { ok: true, dict: new Dict().setString(args.name, printAclText(acl)) }
  }

  // Fast path: if the caller is root or the directory's cached permissions grant the access, the
  // fop is passed directly to the child.

  #knownToAllow(ctx: Ctx, inode: Inode, wanted: number): boolean {
    if (isRoot(ctx)) return true
    const guarded = this.#known.get(inode)?.guarded
    return guarded !== undefined && allows(guarded, ctx, wanted)
  }

  #knownToRemove(ctx: Ctx, { parent }: Loc): boolean {
    if (isRoot(ctx) || parent === undefined) return true
    const guarded = this.#known.get(parent)?.guarded
    return (
      guarded !== undefined &&
      (guarded.mode & S_ISVTX) === 0 &&
      allows(guarded, ctx, WRITE | EXECUTE)
    )
  }

  /** Fast path of `#maskedMode`; undefined unless cached permissions allow the create. */
  #knownMode(ctx: Ctx, { loc: { parent }, mode, umask }: FopArgs['mkdir']): number | undefined {
    if (parent === undefined || !this.#knownToAllow(ctx, parent, WRITE | EXECUTE)) return undefined
    const unmasked = this.#known.get(parent)?.hasDefaultAcl
    if (unmasked === undefined) return undefined
    return unmasked ? mode : mode & ~umask
  }

  /** The mode of a new inode. The umask applies unless the parent has a default ACL. */
  async #maskedMode(loc: Loc, args: { mode: number; umask: number }): Promise<number> {
    if (loc.parent === undefined) return args.mode
    return (await this.#hasDefaultAcl(loc.parent)) ? args.mode : args.mode & ~args.umask
  }

  /** Read from the child once for each directory, then cached. */
  async #hasDefaultAcl(directory: Inode): Promise<boolean> {
    const known = this.#known.obtain(directory, () => ({}))
    if (known.hasDefaultAcl !== undefined) return known.hasDefaultAcl
    const reply = await this.#child.getxattr(ROOT_CTX, {
      loc: inodeLoc(directory),
      name: ACL_DEFAULT_KEY,
    })
    // After a disk error the directory may well have one.
    if (reply.ok || reply.errno === Errno.ENODATA || reply.errno === Errno.EOPNOTSUPP)
      known.hasDefaultAcl = reply.ok
    return reply.ok
  }

  /**
   * Self-heal creates an entry under its owner's uid, and the owner may lack write access to the
   * directory. protocol/server clears that pid for a client outside the pool.
   */
  async #mayCreate(ctx: Ctx, loc: Loc): Promise<Failure | undefined> {
    if (ctx.pid === SpecialPid.SELF_HEALD && !isSquashed(ctx)) return undefined
    return this.#mayChange(ctx, loc)
  }

  async #mayChange(ctx: Ctx, loc: Loc): Promise<Failure | undefined> {
    if (isRoot(ctx) || loc.parent === undefined) return undefined
    return this.#check(ctx, loc.parent, WRITE | EXECUTE)
  }

  /** As `#mayRemove`, but a squashed caller may unlink any linkto file. */
  async #mayUnlink(ctx: Ctx, loc: Loc): Promise<Failure | undefined> {
    const refused = await this.#mayRemove(ctx, loc)
    return refused !== undefined && isSquashed(ctx) && (await this.#isLinkto(loc))
      ? undefined
      : refused
  }

  async #isLinkto(loc: Loc): Promise<boolean> {
    const found = await this.#child.lookup(ROOT_CTX, {
      loc,
      xdata: new Dict().setUint(LINKTO_KEY, 0),
    })
    return found.ok && isLinkto(found.stat, found.xdata)
  }

  /**
   * Permission to unlink or rename an entry. In a sticky directory the caller must own the entry or
   * the directory.
   */
  async #mayRemove(ctx: Ctx, loc: Loc): Promise<Failure | undefined> {
    const refused = await this.#mayChange(ctx, loc)
    if (refused !== undefined || isRoot(ctx) || loc.parent === undefined) return refused
    const parent = await this.#guarded(loc.parent)
    if ('errno' in parent) return parent
    if ((parent.mode & S_ISVTX) === 0 || parent.uid === ctx.uid) return undefined
    // Look the entry up: the brick's inode table may not know it by name.
    const object = await this.#child.lookup(ROOT_CTX, { loc })
    if (!object.ok || object.stat.uid === ctx.uid) return undefined
    if (hasPrivilege(ctx, Privilege.FOWNER, object.stat)) return undefined
    // A linkto file may have another owner than the file that it points to.
    return isSquashed(ctx) && (await this.#isLinkto(loc)) ? undefined : failure(Errno.EPERM)
  }

  async #maySetAttributes(
    ctx: Ctx,
    inode: Inode,
    to: Iatt,
    valid: number,
  ): Promise<Failure | undefined> {
    if (isRoot(ctx)) return undefined
    const guarded = await this.#guarded(inode)
    if ('errno' in guarded) return guarded
    const owner = actsAsOwner(guarded, ctx)
    if (isSquashed(ctx)) {
      if (onlyClearsSetId(guarded, to, valid)) return undefined
      if (owner && (await this.#healsDirectory(inode, to, valid))) return undefined
      // The client's kernel would clear the bit for any caller but root.
      const gainsSetGid = (valid & SetAttr.MODE) !== 0 && (to.mode & ~guarded.mode & S_ISGID) !== 0
      if (gainsSetGid && !isInGroup(ctx, guarded.gid)) return failure(Errno.EPERM)
    }
    if ((valid & SetAttr.MODE) !== 0 && !owner) return failure(Errno.EPERM)
    if ((valid & (SetAttr.UID | SetAttr.GID)) !== 0 && !mayChown(guarded, ctx, to, valid))
      return failure(Errno.EPERM)
    if ((valid & SetAttr.SIZE) !== 0 && !allows(guarded, ctx, WRITE)) return failure(Errno.EACCES)
    return owner ? undefined : mayTouch(guarded, ctx, valid)
  }

  /**
   * True for the chown with which distribute completes a directory that it has just created on a
   * new brick. The directory has no layout yet, and does not go to root.
   */
  async #healsDirectory(inode: Inode, to: Iatt, valid: number): Promise<boolean> {
    const both = SetAttr.UID | SetAttr.GID
    if ((valid & both) !== both || to.uid === 0 || to.gid === 0) return false
    const xdata = new Dict().setUint(LAYOUT_KEY, 0)
    const found = await this.#child.lookup(ROOT_CTX, { loc: inodeLoc(inode), xdata })
    return found.ok && found.stat.isDirectory && found.xdata?.has(LAYOUT_KEY) !== true
  }

  async #mayWriteXattr(ctx: Ctx, inode: Inode, key: string): Promise<Failure | undefined> {
    if (isRoot(ctx) || (isSquashed(ctx) && xattrRules(key).writer === 'any-client'))
      return undefined
    if (key.startsWith('trusted.')) return failure(Errno.EPERM)
    if (key.startsWith('user.')) return this.#check(ctx, inode, WRITE)
    const ownersOnly =
      key.startsWith('system.posix_acl_') || (isSquashed(ctx) && key.startsWith('security.'))
    if (!ownersOnly && key !== CAPABILITY_KEY) return undefined
    const guarded = await this.#guarded(inode)
    if ('errno' in guarded) return guarded
    const may =
      key === CAPABILITY_KEY
        ? hasPrivilege(ctx, Privilege.SETFCAP, guarded)
        : actsAsOwner(guarded, ctx)
    return may ? undefined : failure(Errno.EPERM)
  }

  async #mayRemoveXattr(
    ctx: Ctx,
    inode: Inode,
    args: { name: string; xdata?: Dict | undefined },
  ): Promise<Failure | undefined> {
    if (isRoot(ctx)) return undefined
    // A bulk removal: the names are the keys of xdata.
    for (const key of args.name === '' ? (args.xdata?.keys() ?? []) : [args.name]) {
      // The kernel removes file capabilities in the name of any user who writes to the file.
      if (key === CAPABILITY_KEY) continue
      if (key.startsWith('trusted.')) return failure(Errno.EPERM)
      const refused = await this.#mayWriteXattr(ctx, inode, key)
      if (refused !== undefined) return refused
    }
    return undefined
  }

  async #check(ctx: Ctx, inode: Inode, wanted: number): Promise<Failure | undefined> {
    const guarded = await this.#guarded(inode)
    if ('errno' in guarded) return guarded
    return allows(guarded, ctx, wanted) ? undefined : failure(Errno.EACCES)
  }

  async #guarded(inode: Inode): Promise<Guarded | Failure> {
    const known = this.#known.obtain(inode, () => ({}))
    if (known.guarded !== undefined) return known.guarded
    const reply = await this.#child.stat(ROOT_CTX, {
      loc: inodeLoc(inode),
      xdata: new Dict().setInt(ACL_ACCESS_KEY, 0),
    })
    if (!reply.ok) return reply
    const value = reply.xdata?.getBytes(ACL_ACCESS_KEY)
    if (value !== undefined && reply.stat.isDirectory)
      this.#self.notify({ kind: 'brick-rule', rule: BrickRules.ACL })
    const { uid, gid, mode } = reply.stat
    known.guarded = { uid, gid, mode, acl: value === undefined ? null : (parseAcl(value) ?? null) }
    return known.guarded
  }

  /** Invalidates the cached permissions after a setattr. */
  #learnChange(inode: Inode, reply: ChangeReply | Failure): ChangeReply | Failure {
    const known = this.#known.get(inode)
    if (known !== undefined) delete known.guarded
    return reply
  }

  async #forget<R>(inode: Inode, change: Promise<R>): Promise<R> {
    this.#known.set(inode, undefined)
    const reply = await change
    this.#known.set(inode, undefined)
    return reply
  }
}

/** The stored xattr behind each text key. */
const TEXT_KEYS: ReadonlyMap<string, string> = new Map([
  [ACL_ACCESS_TEXT_KEY, ACL_ACCESS_KEY],
  [ACL_DEFAULT_TEXT_KEY, ACL_DEFAULT_KEY],
])

/** Converts ACL texts in `dict` to their stored form; undefined if a text is invalid. */
function binaryAcls(dict: Dict): Dict | undefined {
  let binary = dict
  for (const [text, key] of TEXT_KEYS) {
    if (!dict.has(text)) continue
    const acl = parseAclText(dict.getString(text) ?? '')
    if (acl === undefined) return undefined
    if (binary === dict) binary = dict.clone()
    binary.delete(text)
    binary.setBytes(key, printAcl(acl))
  }
  return binary
}

/** A negative pid does not count: a mount with no-root-squash sends one for every user. */
function isRoot(ctx: Ctx): boolean {
  return ctx.uid === 0
}

/** The xdata of a creating fop becomes the xattrs of the new file, file capabilities included. */
function setsCapability(ctx: Ctx, xdata: Dict | undefined): boolean {
  return !isRoot(ctx) && xdata?.has(CAPABILITY_KEY) === true
}

/** Device 0:0 is an overlayfs whiteout, which any user may create. */
function isDevice({ mode, rdev }: FopArgs['mknod']): boolean {
  const type = mode & S_IFMT
  return type === S_IFBLK || (type === S_IFCHR && Number(rdev) !== 0)
}

/**
 * xattrop serves the cluster translators' counters; on other keys it would bypass setxattr's
 * checks.
 */
function mayXattrop(ctx: Ctx, dict: Dict): boolean {
  return isRoot(ctx) || ![...dict.keys()].some(key => /^(security|system|user)\./.test(key))
}

function wantedBy(flags: number): number {
  const mode = flags & OpenFlag.ACCMODE
  let wanted = mode === OpenFlag.RDONLY ? READ : mode === OpenFlag.WRONLY ? WRITE : READ | WRITE
  if ((flags & FOR_EXECUTION) !== 0) wanted = EXECUTE
  if ((flags & OpenFlag.TRUNC) !== 0) wanted |= WRITE
  return wanted
}

/** An owner may only choose among its own groups. A privilege must cover the old ids and the new. */
function mayChown(guarded: Guarded, ctx: Ctx, to: Iatt, valid: number): boolean {
  const uid = (valid & SetAttr.UID) === 0 ? guarded.uid : to.uid
  const gid = (valid & SetAttr.GID) === 0 ? guarded.gid : to.gid
  if (guarded.uid === ctx.uid && uid === ctx.uid && (gid === guarded.gid || isInGroup(ctx, gid)))
    return true
  return [guarded, { uid, gid }].every(ids => hasPrivilege(ctx, Privilege.CHOWN, ids))
}

/** Setting a time to "now" needs write permission; any other time needs ownership. */
function mayTouch(guarded: Guarded, ctx: Ctx, valid: number): Failure | undefined {
  const explicit =
    ((valid & SetAttr.ATIME) !== 0 && (valid & SetAttr.ATIME_NOW) === 0) ||
    ((valid & SetAttr.MTIME) !== 0 && (valid & SetAttr.MTIME_NOW) === 0)
  if (explicit) return failure(Errno.EPERM)
  if ((valid & (SetAttr.ATIME | SetAttr.MTIME)) === 0) return undefined
  return allows(guarded, ctx, WRITE) ? undefined : failure(Errno.EACCES)
}

export const accessControl = defineXlator({
  type: 'features/access-control',
  options,
  create: self => new AccessControl(self),
})
/** The same translator under its name in GlusterFS's source tree. */
export const posixAcl = defineXlator({
  type: 'system/posix-acl',
  options,
  create: self => new AccessControl(self),
})
