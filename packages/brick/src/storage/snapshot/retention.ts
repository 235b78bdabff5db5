/** Finds the files of a stopped brick that WORM retains. A restore would destroy them. */

import { type Env, type Gfid, gfidText, hasLinktoMode } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import {
  hasFlag,
  parseStartTime,
  parseState,
  START_TIME_KEY,
  STATE_KEY,
  StateFlag,
  WORM_FILE_KEY,
} from '../../features/worm/format.ts'
import { pathOf, statOf } from '../disk.ts'
import { handlesAfter } from '../handle-crawl.ts'
import { isRegular } from '../posix/brick.ts'
import { MDATA_KEY, parseMdata } from '../posix/mdata.ts'
import { openTree } from '../posix/setup.ts'
import type { Tree } from '../posix/tree.ts'
import type { MirrorProgress } from './protocol.ts'

/**
 * Returns the path of one such file. features/worm commits an idle file only at its next use; with
 * `autoCommitSeconds` (the option auto-commit-period), a file whose commit is due counts too.
 */
export async function findRetainedFile(
  env: Env,
  brickPath: string,
  autoCommitSeconds = Number.POSITIVE_INFINITY,
  onProgress?: (progress: MirrorProgress) => void,
): Promise<string | undefined> {
  using tree = openTree(brickPath)
  const now = env.clock.wall().sec
  let files = 0
  for (let page: Gfid[] = []; (page = await handlesAfter(tree, page.at(-1))).length > 0;) {
    files += page.length
    onProgress?.({ files, bytes: 0 })
    const gfid = page.find(each => isRetained(tree, each, now, autoCommitSeconds))
    if (gfid !== undefined) return pathOf(tree, gfid) ?? `<gfid:${gfidText(gfid)}>`
  }
  return undefined
}

function isRetained(tree: Tree, gfid: Gfid, now: number, autoCommitSeconds: number): boolean {
  const path = tree.handles.path(gfid)
  const read = (key: string): Buffer | undefined => {
    const value = tree.xattrs.get(path, key)
    return typeof value === 'number' ? undefined : value
  }
  if (read(WORM_FILE_KEY) === undefined) return false
  const stat = statOf(sys.AT_FDCWD, path)
  if (stat === undefined || !isRegular(stat.mode) || stat.nlink < 2 || hasLinktoMode(stat))
    return false
  const [mdata, stored] = [read(MDATA_KEY), read(STATE_KEY)]
  const { atime, mtime, ctime } = (mdata && parseMdata(mdata)) ?? stat
  if (stored === undefined) {
    const changed = Math.max(parseStartTime(read(START_TIME_KEY)), Math.min(mtime, ctime))
    return now - changed >= autoCommitSeconds
  }
  const state = parseState(stored)
  return hasFlag(state, StateFlag.LEGAL_HOLD) || (hasFlag(state, StateFlag.RETAINED) && now < atime)
}
