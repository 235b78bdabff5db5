/** Lists, heals and opens the directories that a rebalance crawls. */

import {
  ANONYMOUS_INODE_PREFIX,
  type Ctx,
  type Dirent,
  type DirentPlus,
  direntType,
  entryLoc,
  forEachConcurrently,
  type Gfid,
  type Iatt,
  type Inode,
  inodeLoc,
  isGone,
  listDirectory,
  S_IFDIR,
  type Subvolume,
} from '@ashlar/core'
import { directoryNames } from '../../shared/paths-on-brick.ts'
import { lookupXdata } from '../directories/directory-view.ts'
import { isLinkto, isLinktoEntry } from '../linkto.ts'
import { lookup } from '../lookup.ts'
import { listSubvolume } from '../directories/subvolume-listing.ts'
import { type Distribution, namelessLoc } from '../volume.ts'
import { MigrationError, stepError, together, unlessGone } from './steps.ts'

const CONCURRENT_LOOKUPS = 8
/** Listings of a directory whose entries are renamed before their gfids are known. */
const LISTINGS_MAX = 5
const TYPE_UNKNOWN = 0
const TYPE_DIRECTORY = direntType(S_IFDIR)

export interface ListedDirectory {
  readonly name: string
  /** Undefined if its lookup has failed. Opening it then reports the error. */
  readonly gfid: Gfid | undefined
  /** Its link count on one subvolume shows that it has no subdirectories. btrfs never shows that. */
  readonly isLeaf: boolean
  /** How many subvolumes have listed it. */
  readonly subvolumes: number
}

export interface DescribedEntry {
  readonly name: string
  /** Empty if its lookup has failed. */
  readonly stat: Iatt
  readonly isStub: boolean
}

export interface ListingOptions {
  /** Default: all subvolumes. */
  readonly on?: readonly Subvolume[]
  /** Called for each other entry, with its attributes. */
  readonly visitFile?: (entry: DescribedEntry, on: Subvolume) => void
}

/** The subdirectories on any of the subvolumes. */
export async function listSubdirectories(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode,
  { on = volume.children, visitFile }: ListingOptions = {},
): Promise<ListedDirectory[]> {
  const found = new Map<string, Omit<ListedDirectory, 'subvolumes'>>()
  const listings = new Map<string, number>()
  const seen = new Set<string>()
  let renamed = true
  const identify = async (child: Subvolume, { name, type }: Dirent): Promise<void> => {
    if ((type !== TYPE_DIRECTORY && type !== TYPE_UNKNOWN) || seen.has(name)) return
    if (directory.isRoot && name.startsWith(ANONYMOUS_INODE_PREFIX)) return
    seen.add(name)
    const loc = entryLoc(directory, name, volume.self.inodes.create())
    const reply = await child.lookup(ctx, { loc })
    if (isGone(reply)) {
      renamed = true
      seen.delete(name)
    }
    if (!reply.ok) found.set(name, { name, gfid: undefined, isLeaf: false })
    else if (reply.stat.isDirectory)
      found.set(name, { name, gfid: reply.stat.gfid, isLeaf: reply.stat.nlink === 2 })
  }
  const count = async (child: Subvolume, entry: Dirent & Partial<DirentPlus>): Promise<void> => {
    if (entry.type === TYPE_DIRECTORY || entry.stat?.isDirectory === true)
      listings.set(entry.name, (listings.get(entry.name) ?? 0) + 1)
    else if (visitFile !== undefined) {
      const file = await describeEntry(volume, ctx, directory, {
        entry: entry as DirentPlus,
        on: child,
      })
      if (file !== undefined && !file.stat.isDirectory) visitFile(file, child)
    }
  }
  const loc = inodeLoc(directory)
  for (let round = 0; renamed && round < LISTINGS_MAX; round++) {
    renamed = false
    await together(
      on.map(async child => {
        const pages =
          round === 0 && visitFile !== undefined
            ? listSubvolume(volume, ctx, { child, loc })
            : listDirectory({ self: volume.self, ctx, child, loc })
        for await (const page of pages) {
          if ('ok' in page && isGone(page)) return
          if ('ok' in page) throw stepError('readdir', page)
          if (round === 0)
            await forEachConcurrently<Dirent>(page, CONCURRENT_LOOKUPS, entry =>
              count(child, entry),
            )
          await forEachConcurrently<Dirent>(page, CONCURRENT_LOOKUPS, entry =>
            identify(child, entry),
          )
        }
      }),
    )
  }
  return [...found.values()].map(each => ({ ...each, subvolumes: listings.get(each.name) ?? 0 }))
}

/**
 * A listing omits the attributes of a file that is striped, is being changed, or may need a heal.
 * Returns undefined if the entry was deleted.
 */
export async function describeEntry(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode,
  { entry, on }: { readonly entry: DirentPlus; readonly on: Subvolume },
): Promise<DescribedEntry | undefined> {
  const { name, stat } = entry
  if (!stat.isEmpty) return { name, stat, isStub: isLinktoEntry(volume, entry) }
  const loc = entryLoc(directory, name, volume.self.inodes.create())
  const reply = await on.lookup(ctx, { loc, xdata: lookupXdata(volume, undefined) })
  if (reply.ok) return { name, stat: reply.stat, isStub: isLinkto(volume, reply.stat, reply.xdata) }
  return isGone(reply) ? undefined : { name, stat, isStub: false }
}

/**
 * Creates the subdirectories on the subvolumes that lack them. A listing shows a directory from its
 * hashed subvolume, so this must precede any change of the parent's layout.
 */
export async function healSubdirectories(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode,
  listed: readonly ListedDirectory[],
): Promise<void> {
  await forEachConcurrently(listed, CONCURRENT_LOOKUPS, async ({ name }) => {
    await lookup(volume, ctx, { loc: entryLoc(directory, name, volume.self.inodes.create()) })
  })
}

/** Returns a referenced inode with a current layout, also after a rename; undefined if it was deleted. */
export async function openDirectory(
  volume: Distribution,
  ctx: Ctx,
  parent: Inode,
  { name, gfid }: Pick<ListedDirectory, 'name' | 'gfid'>,
): Promise<Inode | undefined> {
  const { inodes } = volume.self
  const loc = entryLoc(parent, name, inodes.create())
  const found = await unlessGone('lookup', lookup(volume, ctx, { loc }))
  const wanted = gfid ?? (found?.stat.isDirectory === true ? found.stat.gfid : undefined)
  if (wanted === undefined) return undefined
  if (found?.stat.gfid === wanted && isEverywhere(volume, loc.inode))
    return inodes.ref(inodes.link(loc.inode, found.stat, parent, name))
  for (const last of [false, true]) {
    const nameless = namelessLoc(inodeLoc(inodes.create()), wanted)
    const current = await unlessGone('lookup', lookup(volume, ctx, { loc: nameless }))
    if (current === undefined) return undefined
    const directory = inodes.ref(inodes.link(nameless.inode, current.stat))
    if (isEverywhere(volume, directory)) return directory
    if (!last) await healByPath(volume, ctx, directory)
    inodes.unref(directory)
  }
  throw new MigrationError('retry', 'the directory is not on all subvolumes')
}

/** As `openDirectory`, for a directory that is only listed on `child`. It may have no cached layout. */
export async function openDirectoryOn(
  volume: Distribution,
  ctx: Ctx,
  parent: Inode,
  { listed, child }: { readonly listed: ListedDirectory; readonly child: Subvolume },
): Promise<Inode | undefined> {
  const { inodes } = volume.self
  const loc = entryLoc(parent, listed.name, inodes.create())
  const found = await child.lookup(ctx, { loc })
  return found.ok && found.stat.gfid === listed.gfid
    ? inodes.ref(inodes.link(loc.inode, found.stat, parent, listed.name))
    : openDirectory(volume, ctx, parent, listed)
}

function isEverywhere(volume: Distribution, directory: Inode): boolean {
  const anomalies = volume.states.get(directory)?.layout?.anomalies()
  return anomalies !== undefined && anomalies.missing + anomalies.down + anomalies.misc === 0
}

/** Only a lookup by name creates a missing directory, and its new ancestors may be missing too. */
async function healByPath(volume: Distribution, ctx: Ctx, directory: Inode): Promise<void> {
  const { inodes } = volume.self
  let names: readonly string[] | undefined
  for (const child of volume.children) names ??= await directoryNames(child, ctx, directory)
  let parent = inodes.root
  for (const name of names ?? []) {
    const loc = entryLoc(parent, name, inodes.create())
    const found = await lookup(volume, ctx, { loc })
    if (!found.ok || !found.stat.isDirectory) break
    const next = inodes.ref(inodes.link(loc.inode, found.stat, parent, name))
    inodes.unref(parent)
    parent = next
  }
  inodes.unref(parent)
}
