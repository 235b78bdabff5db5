/** Reads what a local brick holds, directly from its directory, for the checks of remove-brick. */

import type { Stats } from 'node:fs'
import { lstat, opendir, stat, statfs } from 'node:fs/promises'
import { basename, dirname } from 'node:path'
import { ManagementError } from '@ashlar/contract'
import { type Clock, hasLinktoMode } from '@ashlar/core'
import { lgetxattr } from '@ashlar/sys'
import type { ReplyOf } from '../../pool/transport/procedure.ts'
import { BRICK_SPACE, LEFTOVERS } from './procedures.ts'

const LISTED_FILES_MAX = 20
/** Beyond this, the used space of the whole file system stands for that of the brick. */
const MEASURE_MS_MAX = 10_000
const LINKTO_KEY = 'trusted.glusterfs.dht.linkto'
const HANDLES = '.glusterfs'
const SECTOR_BYTES = 512

interface BrickFile {
  readonly path: string
  readonly stats: Stats
}

/** Rejects if a brick cannot be read: an unreadable brick is not known to be empty. */
export async function leftoverFiles(bricks: readonly string[]): Promise<ReplyOf<typeof LEFTOVERS>> {
  const files = new Set<string>()
  for (const brick of bricks) {
    try {
      await stat(`${brick}/${HANDLES}`)
      for await (const name of leftoversOf(brick)) {
        if (files.size === LISTED_FILES_MAX) return { files: [...files], more: true }
        files.add(name)
      }
    } catch (error) {
      const { message } = error as Error
      throw new ManagementError('BRICK_MISMATCH', `Brick ${brick} cannot be read: ${message}`)
    }
  }
  return { files: [...files], more: false }
}

export async function brickSpace(
  clock: Clock,
  brick: string,
  measure: boolean,
): Promise<ReplyOf<typeof BRICK_SPACE>['bricks'][number]> {
  const [{ dev }, { bsize, blocks, bfree, bavail }] = await Promise.all([
    stat(brick),
    statfs(brick),
  ])
  const space = { filesystem: String(dev), bytesTotal: blocks * bsize, bytesFree: bavail * bsize }
  let bytesUsed = 0
  const deadline = clock.monotonic() + MEASURE_MS_MAX
  for await (const { stats } of measure ? walk(brick, isUserEntry) : []) {
    if (clock.monotonic() > deadline) return { ...space, bytesUsed: (blocks - bfree) * bsize }
    // One of the links is the gfid handle.
    bytesUsed += (stats.blocks * SECTOR_BYTES) / Math.max(1, stats.nlink - 1)
  }
  return { ...space, bytesUsed }
}

/** A walk by name can miss a file that is renamed meanwhile. Its gfid handle does not move. */
async function* leftoversOf(brick: string): AsyncGenerator<string> {
  let named = false
  for await (const file of walk(brick, isUserEntry)) {
    if (isLinkto(file)) continue
    named = true
    yield file.path.slice(brick.length)
  }
  if (named) return
  for await (const file of walk(`${brick}/${HANDLES}`, name => /^[0-9a-f]{2}$/.test(name))) {
    // The handle of a directory is a symbolic link with one link.
    const isHandle = /^[0-9a-f]{2}$/.test(basename(dirname(file.path))) && file.stats.nlink > 1
    if (isHandle && !isLinkto(file)) yield `<gfid:${basename(file.path)}>`
  }
}

function isUserEntry(name: string): boolean {
  return name !== HANDLES && !name.startsWith(`${HANDLES}-`)
}

function isLinkto({ path, stats }: BrickFile): boolean {
  return hasLinktoMode(stats) && typeof lgetxattr(path, LINKTO_KEY) !== 'number'
}

/** Everything but directories. `admits` filters the entries of the top directory. */
async function* walk(
  directory: string,
  admits: (name: string) => boolean = () => true,
): AsyncGenerator<BrickFile> {
  for await (const entry of (await opendir(directory).catch(unlessDeleted)) ?? []) {
    if (!admits(entry.name)) continue
    const path = `${directory}/${entry.name}`
    const stats = entry.isDirectory() ? undefined : await lstat(path).catch(unlessDeleted)
    if (entry.isDirectory() || stats?.isDirectory() === true) yield* walk(path)
    else if (stats !== undefined) yield { path, stats }
  }
}

function unlessDeleted(error: NodeJS.ErrnoException): undefined {
  if (error.code !== 'ENOENT' && error.code !== 'ENOTDIR') throw error
  return undefined
}
