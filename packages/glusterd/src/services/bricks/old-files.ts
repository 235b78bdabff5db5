/**
 * The old files of a directory that joins a replica or disperse set. No changelog records how they
 * differ from the volume, so clients would read them by name or by gfid, and their own changelogs
 * could make them the heal source. They may also be a user's last copy. So they are set aside below
 * `.glusterfs`, as a complete brick directory, and self-heal fills an empty brick.
 */

import { existsSync, lstatSync, readdirSync } from 'node:fs'
import { mkdir, open, readdir, rename, rm, rmdir } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { LOST_AND_FOUND } from '@ashlar/core'
import { lgetxattr, llistxattr, lremovexattr, lsetxattr } from '@ashlar/sys'
import { accessRulesFile, entryFates, placeFile, TALLY_FILE, xattrFates } from '@ashlar/brick'
import { OLD_FILES, own } from '../../system/brick-directory.ts'
import { errnoText } from '../../system/errno-text.ts'

const HANDLES = '.glusterfs'
const PLACE_FILE = basename(placeFile.name)
/** glusterd writes these, whether or not a brick has served the directory. */
const RECORDS = [PLACE_FILE, basename(accessRulesFile.name)]
/** The entries that glusterd creates before a brick's first start. */
const PREPARED = [...RECORDS, 'indices', basename(TALLY_FILE.name)]
/** Suffix of the destination while files are moved in or out. */
const PARTIAL = '.partial'

/** Where the old files of the brick directory `path` go at the time `date`. */
export function oldFilesDirectory(path: string, date: Date): string {
  return join(path, OLD_FILES, date.toISOString().replaceAll(/[-:]/g, ''))
}

/** The blame of the brick `id` does not count: an empty brick has that on its own root. */
export function hasOldFiles(path: string, id?: string): boolean {
  if (lstatSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) return false
  if (hasEntries(path) || hasHandles(path, PREPARED)) return true
  return stateXattrs(path).some(name => id === undefined || name !== own(`trusted.afr.${id}`))
}

/** Empties the brick directory into `aside`. After a failure or a crash, `putBack` undoes that. */
export async function setAside(path: string, aside: string): Promise<void> {
  const partial = aside + PARTIAL
  await mkdir(join(partial, HANDLES), { recursive: true, mode: 0o700 })
  moveXattrs(path, partial)
  await moveEntries(join(path, HANDLES), join(partial, HANDLES), stays)
  await moveEntries(path, partial, name => name === HANDLES)
  await rename(partial, aside)
  for (const directory of [dirname(aside), join(path, HANDLES), path]) await sync(directory)
}

/**
 * Undoes `setAside`, unless the directory has new entries by now. `isBrick`: it belongs to the
 * volume, and the old files return only if no brick process has started on it.
 */
export async function putBack(path: string, aside: string, isBrick: boolean): Promise<void> {
  const partial = aside + PARTIAL
  const handles = join(path, HANDLES)
  if (existsSync(aside)) {
    if (hasEntries(path) || (isBrick && hasHandles(path))) return
    for (const name of await readdir(handles)) {
      if (!stays(name)) await rm(join(handles, name), { recursive: true })
    }
    await rename(aside, partial)
  }
  if (!existsSync(partial)) return
  moveXattrs(partial, path)
  await moveEntries(partial, path, name => name === HANDLES)
  if (existsSync(join(partial, HANDLES))) {
    await moveEntries(join(partial, HANDLES), handles, stays)
    await rmdir(join(partial, HANDLES))
  }
  await rmdir(partial)
  if ((await readdir(dirname(aside))).length === 0) await rmdir(dirname(aside))
}

/** A new file system's empty `lost+found` does not count. */
export function hasEntries(path: string): boolean {
  return readdirSync(path, { withFileTypes: true }).some(entry => {
    if (entry.name !== LOST_AND_FOUND || !entry.isDirectory()) return entry.name !== HANDLES
    return readdirSync(join(path, entry.name)).length > 0
  })
}

function hasHandles(path: string, ignored: readonly string[] = RECORDS): boolean {
  const handles = join(path, HANDLES)
  return (
    existsSync(handles) &&
    readdirSync(handles).some(name => !ignored.includes(name) && !stays(name))
  )
}

function stays(entry: string): boolean {
  return entryFates(entry)?.reset === 'kept'
}

/** The root's xattrs that describe its former place in a volume. */
function stateXattrs(path: string): string[] {
  const names = llistxattr(path)
  return (typeof names === 'number' ? [] : names).filter(stored => {
    const name = stored.startsWith(own('')) ? stored.slice(own('').length) : ''
    const fates = xattrFates(name)
    // GlusterFS has translators that Ashlar lacks.
    return fates === undefined ? name.startsWith('trusted.glusterfs.') : fates.reset === 'dropped'
  })
}

function moveXattrs(from: string, to: string): void {
  for (const name of stateXattrs(from)) {
    const value = lgetxattr(from, name)
    const stored = typeof value === 'number' ? value : lsetxattr(to, name, value)
    const result = stored < 0 ? stored : lremovexattr(from, name)
    if (result < 0) throw new Error(`cannot move the xattr ${name}: ${errnoText(result)}`)
  }
}

/** Names are handled as bytes, since they need not be UTF-8. */
async function moveEntries(
  from: string,
  to: string,
  except: (name: string) => boolean,
): Promise<void> {
  const within = (directory: string, name: Buffer): Buffer =>
    Buffer.concat([Buffer.from(`${directory}/`), name])
  for (const name of await readdir(from, 'buffer')) {
    if (!except(name.toString('latin1'))) await rename(within(from, name), within(to, name))
  }
}

async function sync(directory: string): Promise<void> {
  await using handle = await open(directory, 'r')
  await handle.sync()
}
