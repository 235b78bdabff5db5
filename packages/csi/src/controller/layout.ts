/** What the controller keeps in a store. Later releases must read it. */

import { connect, type Volume } from '@ashlar/client'
import * as z from 'zod'
import { codeOf, CsiError, tolerate } from '../grpc/status.ts'
import type { Store } from '../stores.ts'

/** In `user.`, because distribute heals that namespace to the directories of new bricks. */
const MARK_KEY = 'user.ashlar.csi'

/** Where a deleted claim goes, as `NAME.GFID`. No claim's name starts with a dot. */
export const DESTINATIONS = { delete: '.deleted', archive: '.archived' } as const

const markSchema = z.object({
  /** Of the directory, so that a copy under another name is no claim. */
  name: z.string(),
  onDelete: z.enum(['delete', 'archive']),
  mode: z.number(),
  uid: z.number(),
  gid: z.number(),
  /** `NAMESPACE/NAME` of the PersistentVolumeClaim, for the operator. */
  claim: z.string().optional(),
})
export type Mark = z.output<typeof markSchema>

/** Each call has its own connection, so that it sees no cached state and the present configuration. */
export async function openStore(store: Store, subdirectory?: string): Promise<Volume> {
  const { servers: server, port, volume, credentialsFile: credentials } = store
  try {
    return await connect({
      server,
      port,
      volume,
      uid: 0,
      gid: 0,
      umask: 0o022,
      ...(credentials !== undefined && { credentials }),
      ...(subdirectory !== undefined && { subdirectory }),
    })
  } catch (error) {
    const status = codeOf(error) === 'EACCES' ? 'PERMISSION_DENIED' : 'UNAVAILABLE'
    const lacksCredentials = status === 'PERMISSION_DENIED' && credentials === undefined
    const hint = lacksCredentials ? '. The store has no credentialsSecret' : ''
    throw new CsiError(status, `store ${store.name}: ${(error as Error).message}${hint}`)
  }
}

/** Undefined unless `path` is a directory with the mark of the claim `name`. */
export async function readMark(
  volume: Volume,
  path: string,
  name: string,
): Promise<Mark | undefined> {
  const stats = await volume.lstat(path).catch(tolerate('ENOENT'))
  if (stats?.isDirectory() !== true) return undefined
  const value = await volume.xattrs.get(path, MARK_KEY).catch(tolerate('ENODATA'))
  try {
    const mark = markSchema.parse(JSON.parse(String(value)))
    return mark.name === name ? mark : undefined
  } catch {
    return undefined
  }
}

export async function writeMark(volume: Volume, path: string, mark: Mark): Promise<void> {
  await volume.xattrs.set(path, MARK_KEY, JSON.stringify(mark))
  await syncDirectory(volume, path)
}

/** Returns false if it exists. A symbolic link is refused, because it could lead out of the store. */
export async function ensureDirectory(volume: Volume, path: string): Promise<boolean> {
  if (await volume.mkdir(path).then(() => true, tolerate('EEXIST'))) return true
  if ((await volume.lstat(path)).isDirectory()) return false
  throw new CsiError('FAILED_PRECONDITION', `${path} is not a directory`)
}

export async function syncDirectory(volume: Volume, path: string): Promise<void> {
  await using directory = await volume.open(path, 'r')
  await directory.sync()
}
