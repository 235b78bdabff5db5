/**
 * Path resolution from the volume's root: one lookup per component, following symbolic links. The
 * inodes stay referenced until the result is released, so that they cannot be pruned.
 */

import { fileURLToPath } from 'node:url'
import { inspect } from 'node:util'
import {
  decodeName,
  entryLoc,
  Errno,
  type Failure,
  failure,
  type Graph,
  type Iatt,
  type Inode,
  inodeLoc,
  type Loc,
  nameByteLength,
  NULL_GFID,
  S_IFDIR,
} from '@ashlar/core'
import { invalidType } from './arguments.ts'
import type { Session } from './session.ts'

/** Linux's limits (limits.h PATH_MAX, NAME_MAX; MAXSYMLINKS). */
const PATH_BYTES_MAX = 4096
const NAME_BYTES_MAX = 255
const LINKS_MAX = 40

/** A path: absolute, or relative to the root of the volume. */
export type PathLike = string | Buffer | URL

/** The error of node:fs for a NUL in an argument. */
class NullByteError extends TypeError {
  readonly code = 'ERR_INVALID_ARG_VALUE'

  constructor(argument: string, value: string) {
    super(
      `The argument '${argument}' must be a string, Uint8Array, or URL without null bytes. Received ${inspect(value)}`,
    )
  }
}

/** `path` under `directory`. */
export function joined(directory: string, name: string): string {
  return directory.endsWith('/') ? `${directory}${name}` : `${directory}/${name}`
}

/** The text of a path; a URL must be a file URL. Throws TypeError for anything else, or a NUL. */
export function pathText(path: PathLike): string {
  if (typeof path === 'string') return withoutNul('path', path)
  if (path instanceof Uint8Array) return withoutNul('path', decodeName(Buffer.from(path)))
  if (typeof path?.href === 'string') return withoutNul('path', fileURLToPath(path))
  throw invalidType('path', 'of type string or an instance of Buffer or URL', path)
}

/** The argument's value itself. Throws TypeError when it holds a NUL. */
export function withoutNul(argument: string, value: string): string {
  if (value.includes('\0')) throw new NullByteError(argument, value)
  return value
}

export interface WalkOptions {
  /** A symbolic link at the end is followed. */
  readonly follow?: boolean
  /** The call removes or renames the last entry itself: a slash after a symbolic link is ENOTDIR. */
  readonly entry?: boolean
  /** The last name need not exist. */
  readonly mayMiss?: boolean
  /** The call is an open with O_CREAT: a slash after the last name is EISDIR. */
  readonly creates?: boolean
  /** Ignore the dentries in the inode table. */
  readonly fresh?: boolean
}

/** A resolved path. */
export interface Place {
  /** The directory that holds the last name; the root itself for the root. */
  readonly parent: Inode
  /** The directories on the way to it, from the root to `parent`. */
  readonly above: readonly { readonly inode: Inode }[]
  /** '' for the root, and for a path that ends in `.` or `..`. */
  readonly name: string
  /** Undefined if the entry does not exist (`mayMiss`). */
  readonly inode: Inode | undefined
  /** Attributes from the lookup; undefined for the root or a missing entry. */
  readonly stat: Iatt | undefined
  /** The path ends with a slash, so it must be a directory. */
  readonly slash: boolean
  /** The real path: without links, `.` and `..`. */
  readonly path: string
  release(): void
}

interface Step {
  readonly inode: Inode
  readonly name: string
  readonly stat: Iatt | undefined
}

/** Resolves `path`. The caller must release the result. */
export async function walk(
  session: Session,
  graph: Graph,
  path: string,
  options: WalkOptions = {},
): Promise<Place | Failure> {
  const { inodes } = graph
  if (nameByteLength(path) >= PATH_BYTES_MAX) return failure(Errno.ENAMETOOLONG)
  if (path === '') return failure(Errno.ENOENT)
  const held: Inode[] = []
  const release = (): void => {
    for (const inode of held.splice(0)) inodes.unref(inode)
  }
  const root: Step = { inode: inodes.root, name: '', stat: undefined }
  let steps: Step[] = [root]
  let dots = false
  let links = 0
  const pending = components(path)
  const slash = path.endsWith('/')
  const fail = (problem: Failure): Failure => {
    release()
    return problem
  }
  for (let name = pending.pop(); name !== undefined; name = pending.pop()) {
    const { inode: parent } = steps.at(-1) as Step
    if (parent.type !== S_IFDIR) return fail(failure(Errno.ENOTDIR))
    dots = name === '.' || name === '..'
    if (dots) {
      if (name === '..' && steps.length > 1) steps.pop()
      continue
    }
    if (nameByteLength(name) > NAME_BYTES_MAX) return fail(failure(Errno.ENAMETOOLONG))
    const last = pending.length === 0
    if (last && slash && options.creates === true) return fail(failure(Errno.EISDIR))
    const found = await lookup(session, graph, parent, name, options.fresh === true)
    if (!found.ok) {
      if (found.errno !== Errno.ENOENT || !last || options.mayMiss !== true) return fail(found)
      const directory = steps.map(step => step.name).join('/')
      return {
        parent,
        above: steps,
        name,
        inode: undefined,
        stat: undefined,
        slash,
        path: `${directory}/${name}`,
        release,
      }
    }
    held.push(found.inode)
    const follows = !last || options.follow === true || (slash && options.entry !== true)
    if (found.stat.isSymlink && follows) {
      links += 1
      if (links > LINKS_MAX) return fail(failure(Errno.ELOOP))
      const link = await graph.top.readlink(session.ctx, {
        loc: inodeLoc(found.inode),
        size: PATH_BYTES_MAX,
      })
      if (!link.ok) return fail(link)
      if (link.target.startsWith('/')) steps = [root]
      pending.push(...components(link.target))
      continue
    }
    steps.push({ inode: found.inode, name, stat: found.stat })
  }
  const end = steps.at(-1) as Step
  if (slash && end.inode.type !== S_IFDIR) return fail(failure(Errno.ENOTDIR))
  return {
    parent: (steps.at(-2) ?? end).inode,
    above: steps.slice(0, -1),
    name: dots ? '' : end.name,
    inode: end.inode,
    stat: end.stat,
    slash,
    path: steps.map(step => step.name).join('/') || '/',
    release,
  }
}

/** The components of a path, last first. */
function components(path: string): string[] {
  return path
    .split('/')
    .filter(name => name !== '')
    .reverse()
}

interface Found {
  readonly ok: true
  /** Referenced; the caller must unref it. */
  readonly inode: Inode
  readonly stat: Iatt
}

async function lookup(
  session: Session,
  graph: Graph,
  parent: Inode,
  name: string,
  fresh: boolean,
): Promise<Found | Failure> {
  const { inodes, top } = graph
  const known = fresh ? undefined : inodes.child(parent, name)
  let loc = entryLoc(parent, name, known ?? inodes.create())
  let reply = await top.lookup(
    session.ctx,
    loc.inode.linked ? { loc } : { loc, xdata: session.identity() },
  )
  if (!reply.ok && known !== undefined) {
    // Revalidation failed: retry as a fresh lookup.
    inodes.unlink(parent, name)
    loc = { ...loc, inode: inodes.create(), gfid: NULL_GFID }
    reply = await top.lookup(session.ctx, { loc, xdata: session.identity() })
  }
  if (!reply.ok) return reply
  if (reply.stat.gfid === NULL_GFID) return failure(Errno.EIO)
  return { ok: true, inode: linkInode(graph, loc, reply.stat), stat: reply.stat }
}

/** Links the result of a lookup or create into the inode table. The caller must unref it. */
export function linkInode(graph: Graph, loc: Loc, stat: Iatt): Inode {
  const { inodes } = graph
  const fits = !loc.inode.linked || loc.inode.gfid === stat.gfid
  const candidate = inodes.ref(fits ? loc.inode : inodes.create())
  const identity = { gfid: stat.gfid, type: stat.type }
  const inode = inodes.link(candidate, identity, loc.parent, loc.name === '' ? undefined : loc.name)
  inodes.ref(inode)
  inodes.unref(candidate)
  // A lookup count keeps the inode on the lru list for the next walk.
  if (inode.nlookup === 0 && !inode.isRoot) inodes.lookup(inode)
  return inode
}

/** The loc for creating the resolved entry. */
export function newEntry(graph: Graph, place: Place): Loc {
  return entryLoc(place.parent, place.name, graph.inodes.create())
}

/** The loc of the resolved object, by parent and name if it has them. */
export function placeLoc(place: Place): Loc {
  const inode = place.inode as Inode
  return place.name === '' ? inodeLoc(inode) : entryLoc(place.parent, place.name, inode)
}

/** The loc of the resolved object, by inode alone. */
export function placeInode(place: Place): Loc {
  return inodeLoc(place.inode as Inode)
}
