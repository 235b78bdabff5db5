/** Real storage in a temporary directory, for the tests of whatever is above it. */

import { chmodSync, mkdtempSync, rmSync } from 'node:fs'
import { locks, posix } from '@ashlar/brick'
import {
  defineXlator,
  type Env,
  Errno,
  failure,
  Fd,
  FOP_NAMES,
  type FopArgs,
  type FopName,
  Graph,
  type Inode,
  layered,
  type Loc,
  parseVolfile,
  type Reply,
  systemClock,
  wrapFops,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import { scratchParent } from './scratch.ts'
import { TestVolume } from './test-volume.ts'

/** A malformed request must not fill the machine. */
const ALLOCATION_BYTES_MAX = 1024 ** 3
const stops = new Set<() => Promise<void>>()

/** storage/posix without its periodic tasks. Stopping its graph deletes the directory. */
export const scratchStorage = defineXlator({
  type: 'testing/scratch',
  options: posix.options,
  create(self) {
    const directory = mkdtempSync(`${scratchParent()}/ashlar-scratch-`)
    chmodSync(directory, 0o755)
    // Its threads take real time, whichever clock the test gives to the graph.
    const env = { ...self.env, clock: systemClock }
    const storage = posix.create({ ...self, env, options: { ...self.options, directory } })
    const stop = async (): Promise<void> => {
      if (!stops.delete(stop)) return
      await storage.stop?.()
      rmSync(directory, { recursive: true })
    }
    stops.add(stop)
    return layered(storage, inner => ({
      ...wrapFops<FopArgs['zerofill']>(
        inner,
        ['fallocate', 'zerofill'],
        call => async (ctx, args) =>
          args.length > ALLOCATION_BYTES_MAX ? failure(Errno.EFBIG) : call(ctx, args),
      ),
      start: () => {},
      stop,
    }))
  },
})

/** For `afterAll` in a file that does not stop every graph with such storage. */
export async function removeScratchBricks(): Promise<void> {
  for (const stop of stops) await stop()
}

const VOLFILE = `
volume storage
  type testing/scratch
end-volume
volume locks
  type features/locks
  subvolumes storage
end-volume`

/** A brick that several graphs call without a network, as those before and after a graph switch. */
export class ScratchBrick {
  /** The brick's own graph. */
  readonly volume: TestVolume

  constructor(env: Env) {
    const definitions = [scratchStorage, locks]
    this.volume = new TestVolume({ brick: true, volfile: VOLFILE, definitions, env })
  }

  get directory(): string {
    return this.volume.graph.xlator('storage')?.dump?.()['directory'] as string
  }

  /** A new client graph. `failing` maps fops to errnos, and may be changed at any time. */
  graph({ id = 0, failing }: { id?: number; failing?: ReadonlyMap<FopName, Errno> } = {}): Graph {
    const { graph, env } = this.volume
    const type = 'testing/direct'
    const direct = defineXlator({
      type,
      options: {},
      create: self => callsOf(self, graph, failing),
    })
    return new Graph({
      volfile: parseVolfile(`volume direct\n  type ${type}\nend-volume\n`),
      definitions: new Map([[type, direct]]),
      env,
      process: { uuid: '', name: 'test', hostname: 'here', pid: process.pid, volfileId: 'v' },
      id,
    })
  }
}

/** The fops of `brick`. Like the protocol, they replace a request's inodes and fds by the brick's own. */
function callsOf(
  self: Pick<XlatorSelf, 'contextKey'>,
  brick: Graph,
  failing: ReadonlyMap<FopName, Errno> | undefined,
): Xlator {
  const { inodes } = brick
  const fds = self.contextKey<Fd>()
  const inodeOf = ({ linked, gfid, type }: Inode): Inode =>
    linked ? inodes.link(inodes.create(), { gfid, type }) : inodes.create()
  const fdOf = (fd: Fd): Fd =>
    fds.obtain(fd, () =>
      fd.anonymous
        ? brick.anonymousFd(inodeOf(fd.inode), fd.flags)
        : brick.openFd(inodeOf(fd.inode), { flags: fd.flags, pid: fd.pid }),
    )
  const ownOf = ([key, value]: [string, unknown]): [string, unknown] => {
    if (!key.endsWith('loc')) return [key, value instanceof Fd ? fdOf(value) : value]
    const loc = value as Loc
    const inode =
      loc.name === '' && !loc.inode.linked ? inodes.obtain(loc.gfid) : inodeOf(loc.inode)
    return [key, { ...loc, inode, parent: loc.parent && inodeOf(loc.parent) }]
  }
  return {
    ...wrapFops<{ fd?: Fd }, Reply<'create'>>(
      brick.top,
      FOP_NAMES,
      (call, fop) => async (ctx, args) => {
        const errno = failing?.get(fop)
        if (errno !== undefined) return failure(errno)
        const own: typeof args = Object.fromEntries(Object.entries(args).map(ownOf))
        const reply = await call(ctx, own)
        if (reply.ok && fop === 'create') own.fd?.moveTo(inodes.obtain(reply.stat.gfid))
        if (reply.ok && (fop === 'create' || fop.startsWith('open'))) own.fd?.bind()
        return reply
      },
    ),
    release: fd => fds.get(fd)?.unref(),
  }
}
