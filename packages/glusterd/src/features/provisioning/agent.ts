/** Runs the provisioning procedures on this server. */

import { stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { ManagementError } from '@ashlar/contract'
import { gfidText } from '@ashlar/core'
import type { PoolContext } from '../../pool/context.ts'
import { handle, type Handler } from '../../pool/transport/procedure.ts'
import { refuseUsed, testAttributes } from '../../system/brick-directory.ts'
import { contains, locate, realPathOf } from '../../system/brick-location.ts'
import { measureFilesystem } from '../inventory/disks.ts'
import type { FilesystemReport } from '../inventory/procedures.ts'
import { markStorage } from '../inventory/storage-mark.ts'
import { CHECK_STORAGE, LOCATE_PATHS } from './procedures.ts'

export function provisioningHandlers({ env, settings }: PoolContext): Handler[] {
  const nearestFilesystem = async (path: string): Promise<FilesystemReport | null> =>
    (await measureFilesystem(path, settings.rootPath)) ??
    (path === dirname(path) ? null : nearestFilesystem(dirname(path)))
  return [
    handle(CHECK_STORAGE, async ({ path, force }) => {
      const refuse = (reason: string): never => {
        throw new ManagementError('STORAGE_INVALID', `${path} ${reason}`)
      }
      const stats = await stat(path).catch(() => refuse('does not exist'))
      if (!stats.isDirectory()) refuse('is not a directory')
      const realPath = realPathOf(path)
      if (contains(locate(settings.workDirectory), locate(realPath))) {
        refuse("is inside glusterd's working directory")
      }
      const onRoot = (await nearestFilesystem(realPath))?.isRoot === true
      if (onRoot && !force) refuse("is on the root file system. Mount its disk, or use 'force'")
      refuseUsed(realPath)
      testAttributes({ host: 'localhost', path: realPath })
      return { realPath, onRoot, mark: markStorage(realPath, gfidText(env.random.uuid())) }
    }),
    handle(LOCATE_PATHS, async ({ paths }) => {
      const filesystems = []
      for (const path of paths) filesystems.push(await nearestFilesystem(path))
      return { filesystems }
    }),
  ]
}
