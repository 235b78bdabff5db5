/** Takes the place of a worker on a secondary that is being promoted, and rolls its transfers back. */

import { delay, type Env, Errno, type Graph, ROOT_GFID } from '@ashlar/core'
import { FopError, GfidVolume } from '../volume.ts'
import { Admission, type AdmissionSettings } from './admission.ts'
import type { RollbackReport } from './rollback.ts'

/** A receiver on a server that has died keeps its lock until the bricks drop its connection. */
const LOCK_MS_MAX = 60_000
const RETRY_MS = 500

/** `graph` is volgen's `uncachedGraph`. Throws FopError. */
export async function rollBackSecondary(
  env: Env,
  graph: Graph,
  settings: AdmissionSettings,
  onProgress: () => void = () => {},
): Promise<RollbackReport> {
  const volume = new GfidVolume(graph)
  const endsAt = env.clock.monotonic() + LOCK_MS_MAX
  for (;;) {
    const root = await volume.find(ROOT_GFID)
    if (root === undefined) throw new FopError(Errno.ENOTCONN, 'cannot look up the root')
    const admission = new Admission(env, volume, root, settings)
    try {
      await admission.open({ isForWorker: false })
      return await admission.rollBack(onProgress)
    } catch (error) {
      const isLocked = error instanceof FopError && error.errno === Errno.EBUSY
      if (!isLocked || env.clock.monotonic() >= endsAt) throw error
    } finally {
      await admission.close()
    }
    await delay(env.clock, RETRY_MS)
  }
}
