/** Ends a drain with the files that are deleted but open. No crawl finds them, and the commit would lose them. */

import {
  Errno,
  type Gfid,
  gfidText,
  inodeLoc,
  type LookupReply,
  OpenFlag,
  parseGfid,
  S_IFREG,
  type Subvolume,
} from '@ashlar/core'
import { majority } from '@ashlar/formats'
import { inspectBrick } from '../../shared/heal/inspect-brick.ts'
import { evenIfNameless } from '../../shared/heal/nameless.ts'
import { lookupXdata } from '../directories/directory-view.ts'
import { acquire } from '../locks/held-locks.ts'
import { isLinkto, linktoTarget } from '../linkto.ts'
import { migrateLock } from '../locks/locks.ts'
import type { Distribution } from '../volume.ts'
import { isInShare } from './division.ts'
import type { JobDeps, Tally } from './job.ts'
import { hasNamedCopy } from './names.ts'
import { awaitGrace } from './posix-locks.ts'
import { migrateRegular, recoverRegular } from './regular-file.ts'
import { JobEnded } from './retry.ts'
import { MigrationError, type Move, must, together, unlessGone } from './steps.ts'
import { addProblem } from './tally.ts'

export type BrickOf = (leaf: string) => Pick<Subvolume, 'ipc'>

export async function drainNameless(deps: JobDeps, brickOf: BrickOf, tally: Tally): Promise<void> {
  const { volume, job, retrier } = deps
  for (const share of job.shares) {
    const source = volume.children[share.subvolume] as Subvolume
    if (!volume.decommissioned.has(source.name)) continue
    const gfids = await retrier.run(() => listNameless(volume, source, brickOf))
    if (gfids instanceof MigrationError) throw new JobEnded(`cannot finish: ${gfids.message}`)
    for (const gfid of gfids) {
      // A file can lose its name until its own server's crawl ends, and other servers may finish earlier.
      if (!isInShare(gfid, share)) continue
      const { inodes } = volume.self
      const inode = inodes.ref(inodes.link(inodes.create(), { gfid, type: S_IFREG }))
      const error = await retrier
        .run(requireStable => migrateNameless(deps, { source, inode, requireStable }))
        .finally(() => inodes.unref(inode))
      // A minority of the bricks can await a client that has closed the file meanwhile.
      if (error === undefined || error.errno === Errno.ESTALE) continue
      addProblem(tally, {
        path: `<gfid:${gfidText(gfid)}>`,
        outcome: 'failed',
        reason: `deleted, but open: ${error.message}`,
      })
    }
  }
}

/** Clients have their files open on a quorum, and a majority includes a brick of every quorum. */
async function listNameless(
  { children }: Distribution,
  source: Subvolume,
  brickOf: BrickOf,
): Promise<Set<Gfid>> {
  // GlusterFS's bricks cannot list or receive a file that has no name.
  if (!children.every(child => child.capabilities().isAshlar)) return new Set()
  const results = await Promise.all(
    source.leaves.map(leaf => inspectBrick(brickOf(leaf), 'nameless', {})),
  )
  const lists = results.flatMap(result => ('value' in result ? [result.value as string[]] : []))
  if (lists.length < majority(results.length))
    throw new MigrationError('retry', 'too few bricks list their deleted open files')
  return new Set(lists.flat().flatMap(text => parseGfid(text) ?? []))
}

/** False if a quorum has freed the file. A power failure can revive many on one brick, and each retry would take seconds. */
async function isOpenable({
  volume,
  ctx,
  source,
  inode,
}: Pick<Move, 'volume' | 'ctx' | 'source' | 'inode'>): Promise<boolean> {
  const flags = OpenFlag.RDWR
  using fd = volume.self.openFd(inode, { flags, pid: ctx.pid })
  const opened = await unlessGone('open', source.open(ctx, { loc: inodeLoc(inode), fd, flags }))
  if (opened !== undefined) fd.bind()
  return opened !== undefined
}

async function migrateNameless(
  { volume, ctx: caller, signal }: JobDeps,
  file: Pick<Move, 'source' | 'inode' | 'requireStable'>,
): Promise<undefined> {
  const { source, inode } = file
  const ctx = { ...caller, lkOwner: volume.transactionOwner() }
  const loc = inodeLoc(inode)
  const find = async (): Promise<LookupReply | undefined> => {
    const found = await unlessGone(
      'lookup',
      source.lookup(ctx, { loc, xdata: lookupXdata(volume, evenIfNameless()) }),
    )
    return found?.stat.nlink === 0 && !isLinkto(volume, found.stat, found.xdata) ? found : undefined
  }
  if ((await find()) === undefined) return
  // A replica that has missed the file's migration keeps the old copy for a while after its heal.
  const others = volume.children.filter(child => child !== source)
  const named = await together(others.map(child => hasNamedCopy({ volume, ctx, inode }, child)))
  if (named.includes(true) || !(await isOpenable({ volume, ctx, source, inode }))) return
  await awaitGrace({ volume, ctx, source, inode })
  using locks = await must('locking', acquire(volume, ctx, [migrateLock(source, loc)]))
  const to = (destination: Subvolume): Move => ({
    ...file,
    volume,
    signal,
    ctx: locks.guard(ctx),
    destination,
    copied: () => {},
  })
  const former = linktoTarget(volume, (await find())?.xdata)
  if (former !== undefined && former !== source && (await recoverRegular(to(former), []))) return
  const stat = (await find())?.stat
  if (stat === undefined) return
  const { children, decommissioned, space } = volume
  const destination = children.find(
    child => !decommissioned.has(child.name) && space.hasRoom(child, stat.blocks * 512),
  )
  if (destination === undefined) throw new MigrationError('failed', 'no subvolume has room')
  await migrateRegular(to(destination), [], stat)
}
