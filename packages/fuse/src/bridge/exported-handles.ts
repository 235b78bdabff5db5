/**
 * File handles that outlast the kernel's cache and the mount, with the option `export`.
 *
 * A nodeid follows from the prefix of the gfid (nodes.ts). For a handle whose inode it lacks, the kernel
 * sends LOOKUP of `.` with the nodeid alone, and for a directory then of `..`. It compares the reply's
 * generation with the handle's, so another file with the same prefix fails with ESTALE.
 */

import {
  delay,
  Dict,
  Errno,
  failure,
  type Failure,
  type Fops,
  type Gfid,
  GFID_BYTES,
  GFID_TO_PATH,
  gfidFromBytes,
  GFIDS_BY_PREFIX,
  type Iatt,
  type Inode,
  inodeLoc,
  isSnapshotGfid,
  type Loc,
  ROOT_CTX,
  ROOT_GFID,
} from '@ashlar/core'
import { OUT_HEADER_BYTES } from '../protocol/constants.ts'
import { ENTRY_OUT } from '../protocol/table.ts'
import { FIRST_LASTING_NODEID, generationOf } from './nodes.ts'
import type { Request } from './request.ts'
import type { BridgeState } from './state.ts'

/** Gfids whose search is remembered. The kernel forgets a nameless inode after every use. */
const REMEMBERED_MAX = 65_536
/** Searches for a directory's parent, which a concurrent rename can defeat. */
const PARENT_ATTEMPTS = 3
/** How long a handle waits for the bricks that may have its file, and the interval of the search. */
const OUTAGE_MS_MAX = 120_000
const RETRY_MS = 1000
const STALE = failure(Errno.ESTALE)
const NO_TIMEOUTS = { entryValid: 0, attrValid: 0, entryValidNsec: 0, attrValidNsec: 0 }

type Found = { readonly ok: true; readonly loc: Loc; readonly stat: Iatt } | Failure
type Brick = Pick<Fops, 'getxattr'>

/** The results of each mount's searches, by nodeid, oldest first. */
const remembered = new WeakMap<BridgeState, Map<number, Gfid>>()

export async function lookupHandle(
  state: BridgeState,
  request: Request,
  name: '.' | '..',
): Promise<void> {
  const { nodeid, unique } = request
  const found = await patiently(state, () => (name === '.' ? findNode : findParent)(state, nodeid))
  if (!found.ok) return state.failInode(request, found)
  const node = state.linkEntry(found.loc, found.stat, false)
  if (node === undefined) return state.fail(request, failure(Errno.EIO))
  if (name === '.' && node.id !== nodeid) {
    state.nodes.forget(node.id, 1)
    return state.fail(request, STALE)
  }
  const out = {
    nodeid: node.id,
    generation: generationOf(node),
    attr: state.shown(found.stat),
    ...NO_TIMEOUTS,
  }
  ENTRY_OUT.encode(state.device.scratch, OUT_HEADER_BYTES, out)
  if (!state.device.reply(unique, ENTRY_OUT.size)) state.nodes.forget(node.id, 1)
}

/** The kernel turns every error into ESTALE, after which an NFS client gives the file up. */
async function patiently({ env, device }: BridgeState, find: () => Promise<Found>): Promise<Found> {
  const deadline = env.clock.monotonic() + OUTAGE_MS_MAX
  for (;;) {
    const found = await find()
    if (found.ok || found.errno !== Errno.ENOTCONN) return found
    if (env.clock.monotonic() > deadline || !device.isOpen) return found
    await delay(env.clock, RETRY_MS)
  }
}

async function findNode(state: BridgeState, nodeid: number): Promise<Found> {
  const gfids = remembered.getOrInsertComputed(state, () => new Map())
  const known = state.nodes.get(nodeid)?.gfid ?? gfids.get(nodeid)
  const found = await (known === undefined ? search(state, nodeid) : lookupGfid(state, known))
  gfids.delete(nodeid)
  if (found.ok) gfids.set(nodeid, found.stat.gfid)
  if (gfids.size > REMEMBERED_MAX) gfids.delete(gfids.keys().next().value as number)
  return found
}

async function search(state: BridgeState, nodeid: number): Promise<Found> {
  if (nodeid < FIRST_LASTING_NODEID) return STALE
  const xdata = new Dict().setUint(GFIDS_BY_PREFIX, nodeid - FIRST_LASTING_NODEID)
  const args = { loc: inodeLoc(state.graph.inodes.root), name: GFIDS_BY_PREFIX, xdata }
  let complete = true
  const query = async (brick: Brick): Promise<Gfid[]> => {
    const reply = await brick.getxattr(ROOT_CTX, args)
    complete &&= reply.ok || reply.errno !== Errno.ENOTCONN
    const bytes = (reply.ok ? reply.dict.getBytes(GFIDS_BY_PREFIX) : undefined) ?? Buffer.alloc(0)
    const length = Math.floor(bytes.length / GFID_BYTES)
    return Array.from({ length }, (_, n) => gfidFromBytes(bytes, n * GFID_BYTES))
  }
  const found = await firstConfirmed(state, query, gfid => lookupGfid(state, gfid))
  if (found !== STALE || complete) return found
  // The lookup of an unused gfid fails with ENOTCONN unless other bricks stand in for the absent ones.
  return lookupGfid(state, state.env.random.uuid())
}

async function findParent(state: BridgeState, nodeid: number): Promise<Found> {
  const inode = state.ready(nodeid) ?? (await state.resolve(nodeid))
  if ('ok' in inode) return inode
  // No brick knows a directory below `.snaps`.
  if (inode.isRoot || isSnapshotGfid(inode.gfid)) {
    const parent = inode.isRoot ? inode : inode.firstDentry?.parent
    return parent === undefined ? STALE : lookupGfid(state, parent.gfid)
  }
  let found: Found = STALE
  for (let attempt = 0; attempt < PARENT_ATTEMPTS && !found.ok; attempt++) {
    found = await firstConfirmed(
      state,
      brick => pathsOn(brick, inode),
      path => parentAt(state, path, inode.gfid),
    )
  }
  return found
}

/** The directory's path from the mount's root. None if it is outside of a mounted subdirectory. */
async function pathsOn(brick: Brick, directory: Inode): Promise<string[]> {
  const [root, path] = await Promise.all(
    [directory.table.root, directory].map(async inode => {
      const reply = await brick.getxattr(ROOT_CTX, { loc: inodeLoc(inode), name: GFID_TO_PATH })
      return reply.ok ? reply.dict.getString(GFID_TO_PATH)?.replace(/\/$/, '') : undefined
    }),
  )
  return root !== undefined && path?.startsWith(`${root}/`) === true
    ? [path.slice(root.length + 1)]
    : []
}

/** Walks the path, and returns the last directory but one if the last has the gfid. */
async function parentAt(state: BridgeState, path: string, gfid: Gfid): Promise<Found> {
  const { inodes, top } = state.graph
  const walked: Inode[] = []
  try {
    for (const name of path.split('/')) {
      const loc = state.entry(walked.at(-1) ?? inodes.root, name)
      const reply = await top.lookup(ROOT_CTX, { loc })
      if (!reply.ok) return reply
      if (!reply.stat.isDirectory) return STALE
      walked.push(state.linkInode(loc, reply.stat))
    }
    if (walked.at(-1)?.gfid !== gfid) return STALE
    return await lookupGfid(state, walked.at(-2)?.gfid ?? ROOT_GFID)
  } finally {
    for (const inode of walked) inode.table.unref(inode)
  }
}

/**
 * Queries all bricks, and confirms their candidates through the whole graph as the replies arrive. One
 * replica would not suffice, because it may be stale, and a silent brick must not delay the others.
 */
async function firstConfirmed<T>(
  { graph }: BridgeState,
  query: (brick: Brick) => Promise<T[]>,
  confirm: (candidate: T) => Promise<Found>,
): Promise<Found> {
  const pending = new Map(
    graph.info.leaves.map(name => [
      name,
      query(graph.xlator(name) as Brick).then(candidates => ({ name, candidates })),
    ]),
  )
  const tried = new Set<T>()
  let found: Found = STALE
  while (pending.size > 0) {
    const { name, candidates } = await Promise.race(pending.values())
    pending.delete(name)
    for (const candidate of candidates.filter(each => !tried.has(each))) {
      tried.add(candidate)
      found = await confirm(candidate)
      if (found.ok) return found
    }
  }
  return found
}

async function lookupGfid({ graph }: BridgeState, gfid: Gfid): Promise<Found> {
  const loc = { ...inodeLoc(graph.inodes.find(gfid) ?? graph.inodes.create()), gfid }
  const reply = await graph.top.lookup(ROOT_CTX, { loc })
  if (!reply.ok) return reply
  return reply.stat.gfid === gfid ? { ok: true, loc, stat: reply.stat } : STALE
}
