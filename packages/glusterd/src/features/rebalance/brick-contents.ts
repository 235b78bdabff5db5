/** Reads what a local brick holds, directly from its directory, for the checks of commands. */

import { constants, type Stats } from 'node:fs'
import { lstat, open, opendir, stat, statfs } from 'node:fs/promises'
import { basename, dirname } from 'node:path'
import { ManagementError } from '@ashlar/contract'
import {
  type Clock,
  Crawler,
  decodeName,
  encodeName,
  Errno,
  hasLinktoMode,
  parseGfid,
  type Subdirectory,
  type Visit,
} from '@ashlar/core'
import { lgetxattr } from '@ashlar/sys'
import { SHARD_BLOCK_SIZE_KEY, SHARD_DIRECTORY } from '@ashlar/formats'
import type { ReplyOf } from '../../pool/transport/procedure.ts'
import { BRICK_SPACE, LEFTOVERS } from './procedures.ts'

const LISTED_FILES_MAX = 20
/** Beyond this, the used space of the whole file system stands for that of the brick. */
const MEASURE_MS_MAX = 10_000
const LINKTO_KEY = 'trusted.glusterfs.dht.linkto'
const HANDLES = '.glusterfs'
const SECTOR_BYTES = 512

interface BrickFile {
  /** From the top of the walk. */
  readonly path: string
  /** A short path to the file, valid during the call. */
  readonly place: string
  readonly stats: Stats
}

/** Rejects if a brick cannot be read: an unreadable brick is not known to be empty. */
export async function leftoverFiles(
  bricks: readonly string[],
  withDeleted = false,
): Promise<ReplyOf<typeof LEFTOVERS>> {
  const files = new Set<string>()
  const add = (name: string): boolean => files.add(name).size <= LISTED_FILES_MAX
  for (const brick of bricks) {
    try {
      await stat(`${brick}/${HANDLES}`)
      await findLeftovers(brick, add)
      if (withDeleted) await findDeleted(brick, add)
    } catch (error) {
      const { message } = error as Error
      throw new ManagementError('BRICK_MISMATCH', `Brick ${brick} cannot be read: ${message}`)
    }
    if (files.size > LISTED_FILES_MAX) break
  }
  return { files: [...files].slice(0, LISTED_FILES_MAX), more: files.size > LISTED_FILES_MAX }
}

/** Returns the path of one sharded file. Rejects if a brick cannot be read. */
export async function findShardedFile(bricks: readonly string[]): Promise<string | undefined> {
  // Without root, a brick stores its xattrs in the user namespace.
  const keys = [SHARD_BLOCK_SIZE_KEY, `user.${SHARD_BLOCK_SIZE_KEY}`]
  let found: string | undefined
  const onFile = ({ path, place, stats }: BrickFile): boolean => {
    const marked = keys.some(key => typeof lgetxattr(place, key) !== 'number')
    if (marked && !isLinkto({ path, place, stats })) found = path
    return found === undefined
  }
  for (const brick of bricks) {
    try {
      await stat(brick)
      await walk(brick, name => isUserEntry(name) && name !== SHARD_DIRECTORY, onFile)
    } catch (error) {
      const { message } = error as Error
      throw new ManagementError('BRICK_MISMATCH', `Brick ${brick} cannot be read: ${message}`)
    }
    if (found !== undefined) break
  }
  return found
}

export async function brickSpace(
  clock: Clock,
  brick: string,
  measure: boolean,
  measureMs = MEASURE_MS_MAX,
): Promise<ReplyOf<typeof BRICK_SPACE>['bricks'][number]> {
  const [{ dev }, { bsize, blocks, bfree, bavail }] = await Promise.all([
    stat(brick),
    statfs(brick),
  ])
  const space = { filesystem: String(dev), bytesTotal: blocks * bsize, bytesFree: bavail * bsize }
  if (!measure) return { ...space, bytesUsed: 0 }
  let bytesUsed = 0
  const deadline = clock.monotonic() + measureMs
  const complete = await walk(brick, isUserEntry, ({ stats }) => {
    // One of the links is the gfid handle.
    bytesUsed += (stats.blocks * SECTOR_BYTES) / Math.max(1, stats.nlink - 1)
    return clock.monotonic() <= deadline
  }).catch((error: NodeJS.ErrnoException) => {
    // One unreadable object must not keep the others on the brick. The job and the commit report it.
    if (error.errno === undefined) throw error
    return false
  })
  return {
    ...space,
    bytesUsed: complete ? bytesUsed : (blocks - bfree) * bsize,
    measured: complete,
  }
}

/**
 * Calls `found` until it returns false. A walk by name can miss a file that is renamed meanwhile.
 * Its gfid handle does not move.
 */
async function findLeftovers(brick: string, found: (name: string) => boolean): Promise<void> {
  let named = false
  await walk(brick, isUserEntry, file => {
    if (isLinkto(file)) return true
    named = true
    return found(file.path)
  })
  if (named) return
  const isFanOut = (name: string): boolean => /^[0-9a-f]{2}$/.test(name)
  await walk(`${brick}/${HANDLES}`, isFanOut, file => {
    // The handle of a directory is a symbolic link with one link.
    const isHandle = isFanOut(basename(dirname(file.path))) && file.stats.nlink > 1
    return !isHandle || isLinkto(file) || found(`<gfid:${basename(file.path)}>`)
  })
}

async function findDeleted(brick: string, found: (name: string) => boolean): Promise<void> {
  await walk(
    `${brick}/${HANDLES}/unlink`,
    name => parseGfid(name) !== undefined,
    file => isLinkto(file) || found(`<gfid:${basename(file.path)}> (deleted, but open)`),
  )
}

function isUserEntry(name: string): boolean {
  return name !== HANDLES && !name.startsWith(`${HANDLES}-`)
}

/** A client can remove a linkto file between its stat and this call. */
function isLinkto({ place, stats }: BrickFile): boolean {
  if (!hasLinktoMode(stats)) return false
  const target = lgetxattr(place, LINKTO_KEY)
  return typeof target !== 'number' || target === -Errno.ENOENT
}

/**
 * Calls `onFile` for everything but directories. Returns false as soon as that does. `admits`
 * filters the entries of the top directory.
 */
async function walk(
  top: string,
  admits: (name: string) => boolean,
  onFile: (file: BrickFile) => boolean,
): Promise<boolean> {
  let stopped = false
  const visit = async (
    at: string,
    path: () => readonly string[],
  ): Promise<Visit<string> | undefined> => {
    // Entries are reached through the open directory, because their paths can exceed PATH_MAX.
    const directory = await open(encodeName(at), constants.O_DIRECTORY).catch(unlessDeleted)
    if (directory === undefined) return undefined
    const here = `/proc/self/fd/${directory.fd}`
    const subdirectories: Subdirectory<string>[] = []
    try {
      // latin1 keeps the bytes of names that are not UTF-8.
      const entries = await opendir(here, { encoding: 'latin1' }).catch(unlessDeleted)
      for await (const entry of entries ?? []) {
        const name = decodeName(Buffer.from(entry.name, 'latin1'))
        if (at === top && !admits(name)) continue
        const place = `${here}/${name}`
        const stats = entry.isDirectory()
          ? undefined
          : await lstat(encodeName(place)).catch(unlessDeleted)
        if (entry.isDirectory() || stats?.isDirectory() === true) subdirectories.push([name, place])
        else if (stats !== undefined)
          stopped = !onFile({ path: `/${[...path(), name].join('/')}`, place, stats })
        if (stopped) break
      }
    } catch (error) {
      await directory.close()
      throw error
    }
    return { subdirectories, leave: () => directory.close() }
  }
  await new Crawler({ visit, stopped: () => stopped }).run(top)
  return !stopped
}

function unlessDeleted(error: NodeJS.ErrnoException): undefined {
  if (error.code !== 'ENOENT' && error.code !== 'ENOTDIR') throw error
  return undefined
}
