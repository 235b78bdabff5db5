/** Finds a file's hard links without a crawl, from its gfid2path xattrs. These are only hints. */

import { type Ctx, GFID_TO_PATH, type Inode, inodeLoc, type Subvolume } from '@ashlar/core'
import type { Distribution } from '../volume.ts'
import { openDirectory } from './directories.ts'

/** The default of `storage.gfid2path-separator`, before the slash that begins each path. */
const SEPARATOR = /:(?=\/)/

export interface Link {
  readonly directory: Inode
  readonly name: string
}

/** The components of each path. */
export async function recordedPaths(ctx: Ctx, on: Subvolume, file: Inode): Promise<string[][]> {
  // A request for `GFID_TO_PATH` can crash a GlusterFS brick.
  if (!on.capabilities().isAshlar) return []
  const reply = await on.getxattr(ctx, { loc: inodeLoc(file), name: GFID_TO_PATH })
  const paths = reply.ok ? reply.dict.getString(GFID_TO_PATH)?.split(SEPARATOR) : undefined
  return paths?.map(path => path.split('/').filter(component => component !== '')) ?? []
}

/** Calls `use` with the distinct entries of those `paths` whose directories exist. */
export async function withLinksAt<T>(
  volume: Distribution,
  ctx: Ctx,
  paths: readonly (readonly string[])[],
  use: (links: Link[]) => Promise<T>,
): Promise<T> {
  const { inodes } = volume.self
  const opened: Inode[] = []
  const links = new Map<string, Link>()
  try {
    for (const path of paths) {
      let directory: Inode | undefined = inodes.root
      for (const name of path.slice(0, -1)) {
        directory = await openDirectory(volume, ctx, directory, { name, gfid: undefined })
        if (directory === undefined) break
        opened.push(directory)
      }
      const name = path.at(-1)
      if (directory !== undefined && name !== undefined)
        links.set(`${directory.gfid}/${name}`, { directory, name })
    }
    return await use([...links.values()])
  } finally {
    for (const directory of opened) inodes.unref(directory)
  }
}
