/**
 * Replies to a LOOKUP whose inode waits for a brick, because the kernel may hold the directory's lock meanwhile.
 *
 * The reply has no valid attributes, so the caller goes on to wait in a GETATTR, without that lock. A wrong size
 * must not reach an inode that the kernel has: it would cut off dirty pages. An invalidation before the reply makes
 * the kernel discard its attributes (`attr_version` in Linux fs/fuse/inode.c).
 */

import {
  type Ctx,
  entryLoc,
  Errno,
  failure,
  type FopArgs,
  type Graph,
  type Iatt,
  type Inode,
  type Loc,
  type Reply,
} from '@ashlar/core'
import { OUT_HEADER_BYTES } from '../protocol/constants.ts'
import { ENTRY_OUT } from '../protocol/table.ts'
import { generationOf } from './nodes.ts'
import type { Request } from './request.ts'
import type { BridgeState } from './state.ts'

/** Linux 5.10. Some earlier kernels apply attributes that an invalidation has overtaken. */
const MINOR_MIN = 32

/** Runs the lookup of a request. Resolves to undefined if it has replied provisionally instead. */
export async function lookUpOrReply(
  state: BridgeState,
  graph: Graph,
  request: Request,
  ctx: Ctx,
  args: FopArgs['lookup'],
): Promise<Reply<'lookup'> | undefined> {
  const { options, session } = state
  const { top, inodes, info } = graph
  const controller = info.brickWaits.isActive ? new AbortController() : undefined
  const whole = top.lookup(
    controller === undefined ? ctx : { ...ctx, signal: controller.signal },
    args,
  )
  // With the write-back cache, the kernel never replaces the first size.
  if (options.kernelWritebackCache || (session?.minor ?? 0) < MINOR_MIN) return whole
  const prompt = await info.brickWaits.unlessStalled(whole)
  if (prompt !== 'stalled') return prompt
  const lookUpEntry = [...graph.xlators()].findLast(({ xlator }) => xlator.lookUpEntry)?.xlator
    .lookUpEntry
  const parent = args.loc.parent as Inode
  if (lookUpEntry === undefined || graph !== state.graph || parent.table !== inodes) return whole
  const loc = entryLoc(inodes.ref(parent), args.loc.name, inodes.create())
  const finding = lookUpEntry(ctx, { loc })
  void Promise.allSettled([whole, finding]).then(() => inodes.unref(parent))
  const entry = await Promise.race([whole.then(() => undefined), finding])
  if (entry?.ok !== true || graph !== state.graph) return whole
  // Any reply makes the kernel discard that of a running GETATTR, and a read would then end at an old size.
  if ((state.nodes.find(entry.stat.gfid)?.cache.sizeRequests ?? 0) > 0) return whole
  reply(state, request, loc, entry.stat)
  // Distribute would cache a directory's layout without the subvolume that has given up.
  if (!entry.stat.isDirectory) controller?.abort()
  return undefined
}

function reply(state: BridgeState, request: Request, loc: Loc, found: Iatt): void {
  const known = state.nodes.find(found.gfid)
  const isReady = known !== undefined && state.ready(known.id) !== undefined
  const { mode, uid, gid } = known ?? found
  const stat = Object.assign(found.clone(), { mode, uid, gid, size: 0, blocks: 0 })
  const node = state.linkEntry(loc, stat, false)
  if (node === undefined) return state.fail(request, failure(Errno.EIO))
  node.inode.needsLookup = !isReady
  node.cache.provisional(state.env.clock.monotonic())
  state.invalidations.attributesNow(node.inode)
  state.invalidations.stalledNames.found(request.pid, node.gfid)
  ENTRY_OUT.encode(state.device.scratch, OUT_HEADER_BYTES, {
    nodeid: node.id,
    generation: generationOf(node),
    entryValid: 0,
    attrValid: 0,
    entryValidNsec: 0,
    attrValidNsec: 0,
    attr: state.shown(stat),
  })
  if (!state.device.reply(request.unique, ENTRY_OUT.size)) state.nodes.forget(node.id, 1)
}
