/**
 * A brick rejects a subdirectory mount until it has that directory, and a newly added brick gets a
 * directory only when a client looks it up. The mount cannot do so, because it does not see the path
 * above its root. It therefore connects to the whole volume for as long as those lookups take.
 */

import { Dict } from '../base/dict.ts'
import type { Env } from '../env/env.ts'
import { ROOT_CTX } from '../fops/fops.ts'
import type { InodeTable } from '../fops/inode.ts'
import { entryLoc, inodeLoc } from '../fops/loc.ts'
import type { GraphEvent, Subvolume } from '../xlator.ts'

/** How long to wait for the bricks. */
const CONNECT_MS = 10_000

interface WholeVolume {
  readonly top: Subvolume
  readonly inodes: InodeTable
  start(): Promise<void>
  stop(): Promise<void>
}

/** Looks up each component of `path` in the graph that `build` returns. Returns true if all exist. */
export async function healSubdirectory(
  env: Env,
  path: string,
  build: (onEvent: (event: GraphEvent) => void) => WholeVolume,
): Promise<boolean> {
  const { promise: connected, resolve: settle } = Promise.withResolvers<boolean>()
  const graph = build(({ kind }) => {
    if (kind === 'child-up' || kind === 'auth-failed') settle(kind === 'child-up')
  })
  const timer = env.clock.after(CONNECT_MS, () => settle(false))
  try {
    await graph.start()
    return (await connected) && (await lookUpPath(env, graph, path))
  } finally {
    timer.cancel()
    await graph.stop()
  }
}

async function lookUpPath(env: Env, { top, inodes }: WholeVolume, path: string): Promise<boolean> {
  let parent = inodes.root
  if (!(await top.lookup(ROOT_CTX, { loc: inodeLoc(parent) })).ok) return false
  for (const name of path.split('/').filter(each => each !== '' && each !== '.')) {
    if (name === '..') return false
    const loc = entryLoc(parent, name, inodes.create())
    const xdata = new Dict().setGfid('gfid-req', env.random.uuid())
    const reply = await top.lookup(ROOT_CTX, { loc, xdata })
    if (!reply.ok || !reply.stat.isDirectory) return false
    parent = inodes.ref(inodes.link(loc.inode, reply.stat, parent, name))
  }
  return true
}
