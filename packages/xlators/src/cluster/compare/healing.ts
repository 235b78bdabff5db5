/** Has self-heal rewrite what a check has blamed, and waits for the result. */

import {
  Crawler,
  delay,
  errnoText,
  type Gfid,
  type Inode,
  isGone,
  NULL_GFID,
  S_IFDIR,
  type Subdirectory,
  type Visit,
} from '@ashlar/core'
import type { ChildMask } from '@ashlar/formats'
import { HEAL_CTX } from '../shared/heal/context.ts'
import { readDirectory } from '../shared/heal/directory-reader.ts'
import type { Aspect } from '../shared/heal/redundancy.ts'
import { type Examination, REPAIRED, type Remedy, unrepaired } from './examination.ts'

/** The self-heal daemon may have begun the heal first. After these pauses the rest is left to it. */
const PAUSES_MS = [100, 400, 1500, 4000]

/** Blames the bricks under the lock, and heals them. */
export async function blameAndHeal(
  exam: Examination,
  inode: Inode,
  aspect: Aspect,
  bricks: ChildMask,
): Promise<Remedy> {
  const blamed = await exam.settled(inode, 'object', ({ ctx, outdated }) =>
    exam.redundancy.blame(ctx, inode, aspect, bricks & ~outdated),
  )
  if (typeof blamed === 'string') return unrepaired('it has changed meanwhile')
  if (blamed !== undefined)
    return unrepaired(`a brick cannot be blamed: ${errnoText(blamed.errno)}`)
  return heal(exam, inode.gfid, aspect)
}

export async function heal(exam: Examination, gfid: Gfid, aspect?: Aspect): Promise<Remedy> {
  let reason = await exam.redundancy.heal(gfid, aspect)
  for (const pause of PAUSES_MS) {
    if (reason === undefined) break
    await delay(exam.set.env.clock, pause)
    reason = await exam.redundancy.heal(gfid, aspect)
  }
  return reason === undefined ? REPAIRED : unrepaired(`self-heal has not finished: ${reason}`)
}

/** Calls `action` for an object and, by the listings of brick `source`, for everything below it. */
export async function eachInTree(
  exam: Examination,
  source: number,
  top: { readonly gfid: Gfid; readonly type: number },
  action: (inode: Inode) => Promise<void>,
): Promise<void> {
  const { set } = exam
  if (top.type !== S_IFDIR) return set.withInode(top.gfid, top.type, action)
  const visit = (gfid: Gfid): Promise<Visit<Gfid>> =>
    set.withInode(gfid, S_IFDIR, async directory => {
      await action(directory)
      const subdirectories: Subdirectory<Gfid>[] = []
      const reading = { set, child: set.child(source), ctx: HEAL_CTX, directory, plus: true }
      const failed = await readDirectory(reading, async page => {
        for (const { name, stat } of page) {
          if (stat === undefined || stat.gfid === NULL_GFID) continue
          if (stat.isDirectory) subdirectories.push([name, stat.gfid])
          else await set.withInode(stat.gfid, stat.type, action)
        }
        return true
      })
      if (failed !== undefined && !isGone(failed)) throw exam.errorOf(failed, source)
      return { subdirectories }
    })
  await new Crawler({ visit }).run(top.gfid)
}
