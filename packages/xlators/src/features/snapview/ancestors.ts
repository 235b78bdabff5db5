/**
 * Ancestors: checks the search permission of the directories above a Tree. `.snaps` enters a snapshot
 * by gfid, so its bricks never see a lookup in them.
 */

import {
  type Ctx,
  Errno,
  failure,
  type Failure,
  type Gfid,
  GFID_TO_PATH,
  inodeLoc,
  privilegesKey,
  ROOT_CTX,
  ROOT_GFID,
  SpecialPid,
} from '@ashlar/core'
import { LRUCache } from 'lru-cache'
import type { Tree } from './nodes.ts'
import type { View, Views } from './views.ts'

const VERDICTS_MAX = 4096
const X_OK = 1
const DENIED = failure(Errno.EACCES)
const UNSQUASHED: Ctx = { ...ROOT_CTX, pid: SpecialPid.NO_ROOT_SQUASH }

export class Ancestors {
  readonly #views: Views
  /** By tree and caller. A snapshot never changes. */
  readonly #closed = new LRUCache<string, Gfid[]>({
    maxSize: VERDICTS_MAX,
    sizeCalculation: () => 1,
  })

  constructor(views: Views) {
    this.#views = views
  }

  /** The volume's rules for identities may have changed. */
  forget(): void {
    this.#closed.clear()
  }

  /**
   * EACCES if a directory denied the caller in the snapshot. One that is still above the live directory,
   * and still denies the caller, is exempt: it is above the root of the caller's subdirectory mount.
   */
  async refusal(
    ctx: Ctx,
    view: View,
    { snapshot, top }: Tree,
    liveId: string | undefined,
  ): Promise<Failure | undefined> {
    if (top === ROOT_GFID) return undefined
    const key = [
      snapshot,
      top,
      ctx.uid,
      ctx.gid,
      privilegesKey(ctx.privileges),
      ...ctx.groups,
    ].join()
    const closed = this.#closed.get(key) ?? (await closedAbove(ctx, view, top))
    if (!Array.isArray(closed)) return closed
    this.#closed.set(key, closed)
    if (closed.length === 0) return undefined
    if (liveId === undefined) return DENIED
    const still = await this.#views.use(liveId, live => closedAbove(ctx, live, top))
    return Array.isArray(still) && closed.every(gfid => still.includes(gfid)) ? undefined : DENIED
  }
}

/** The directories above `directory` that the caller may not search. */
async function closedAbove(ctx: Ctx, view: View, directory: Gfid): Promise<Gfid[] | Failure> {
  const { top } = view.graph
  const named = await view.withInode(UNSQUASHED, directory, inode =>
    top.getxattr(UNSQUASHED, { loc: inodeLoc(inode), name: GFID_TO_PATH }),
  )
  if (!named.ok) return named
  const closed: Gfid[] = []
  let gfid = ROOT_GFID
  for (const name of named.dict.getString(GFID_TO_PATH)?.match(/[^/]+/g) ?? []) {
    const search = await view.withInode(UNSQUASHED, gfid, inode =>
      top.access(ctx, { loc: inodeLoc(inode), mask: X_OK }),
    )
    if (!search.ok && search.errno !== Errno.EACCES) return search
    if (!search.ok) closed.push(gfid)
    const found = await view.lookupEntry(UNSQUASHED, gfid, name)
    if (!found.ok) return found
    gfid = found.stat.gfid
  }
  return gfid === directory ? closed : DENIED
}
