import { Errno, failure, OpenFlag } from '@ashlar/core'
import { BrickSet, good } from '@ashlar/testkit'
import { afterEach, expect, test } from 'vitest'
import { disperse } from '../disperse/index.ts'
import { replicate } from '../replicate/index.ts'

const SHAPES = {
  replicate: [replicate, { 'quorum-type': 'auto' }],
  disperse: [disperse, { redundancy: '1' }],
} as const
const READS = /^(lookup|f?stat|open|opendir|readv|readlink|readdirp?|f?getxattr|access|statfs)$/
const UNKNOWN_ERRNO = 200
const NAMES = Array.from({ length: 20 }, (_, n) => `file-${n}`).sort()

let bricks: BrickSet
afterEach(() => bricks.stop())

test.each(['replicate', 'disperse'] as const)(
  '%s reads past any error of one brick',
  async shape => {
    bricks = await BrickSet.start({ count: 3 })
    const join = () => bricks.join(SHAPES[shape][0], SHAPES[shape][1])
    const writer = await join()
    for (const name of NAMES) await writer.volume.write(`/${name}`, name)
    good(await writer.volume.symlink('/link', 'target'))
    good(await writer.volume.setxattr('/file-0', { 'user.a': Buffer.from('a') }))
    await bricks.leave(writer)
    const client = await join()
    const { volume } = client
    const { top, ctx, graph } = volume

    /** Calls `fail` before the opendir (step 0), or before a later page. */
    async function list(failAt: number, fail: () => void): Promise<string[]> {
      const fd = graph.openFd(graph.inodes.root, { flags: OpenFlag.DIRECTORY, pid: 1 })
      const loc = await volume.loc('/')
      if (failAt === 0) fail()
      good(await top.opendir(ctx, { loc, fd }))
      const names: string[] = []
      for (let step = 1, offset: bigint | undefined = 0n; offset !== undefined; step++) {
        if (step === failAt) fail()
        const { entries } = good(await top.readdirp(ctx, { fd, size: 1500, offset }))
        names.push(...entries.map(({ name }) => name))
        offset = entries.at(-1)?.offset
      }
      fd.unref()
      return names.filter(name => name.startsWith('file-')).sort()
    }

    for (const errno of [Errno.EIO, Errno.EBADMSG, Errno.EMFILE, Errno.ENODATA, UNKNOWN_ERRNO]) {
      for (const injector of [0, 1, 2].map(index => client.faultInjector(index))) {
        // From getxattr, ENODATA means that the xattr does not exist.
        const fails = fop => READS.test(fop) && !(errno === Errno.ENODATA && fop.endsWith('xattr'))
        const fail = () => injector.interfere(fop => (fails(fop) ? failure(errno) : undefined))
        for (const step of [0, 1, 2]) {
          const [loc, link] = [await volume.loc('/file-0'), await volume.loc('/link')]
          expect(await list(step, fail)).toEqual(NAMES)
          expect(good(await top.readlink(ctx, { loc: link, size: 99 })).target).toBe('target')
          good(await top.getxattr(ctx, { loc, name: 'user.a' }))
          good(await top.stat(ctx, { loc }))
          good(await top.statfs(ctx, { loc }))
          expect(await volume.read('/file-1')).toBe('file-1')
          injector.interfere(undefined)
        }
      }
    }
  },
)
