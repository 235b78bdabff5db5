/** The migration of a base file, against a client that holds the lock on its size. */

import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { locks, posix } from '@ashlar/brick'
import { LockCommand, LockType } from '@ashlar/core'
import { encodeFileSize, SHARD_FILE_SIZE_KEY } from '@ashlar/formats'
import { breakableLink, good, linkedBrick, scratchParent, TestVolume, until } from '@ashlar/testkit'
import { expect, it, onTestFinished } from 'vitest'
import { rebalancerOf } from '../../rebalancer.ts'
import { distribute } from '../index.ts'

it('waits for the lock, and moves the size that was stored under it', async () => {
  const home = mkdtempSync(`${scratchParent()}/ashlar-size-lock-`)
  const start = async (count: number): Promise<TestVolume> => {
    const indices = Array.from({ length: count }, (_, n) => n)
    for (const n of indices) mkdirSync(`${home}/${n}`, { recursive: true })
    const volume = await TestVolume.start({
      definitions: [posix, locks, breakableLink, distribute],
      volfile: `${indices.map(n => linkedBrick(n, `${home}/${n}`)).join('')}
volume gv0-dht
  type cluster/distribute
  option min-free-disk 0%
  ${count > 1 ? 'option decommissioned-bricks link-0' : ''}
  subvolumes ${indices.map(n => `link-${n}`).join(' ')}
end-volume`,
    })
    good(await volume.lookup('/'))
    return volume
  }
  const size = (bytes: number) => ({
    [SHARD_FILE_SIZE_KEY]: encodeFileSize({ size: bytes, sectors: 0 }),
  })
  const small = await start(1)
  await small.write('/image', 'block 0')
  good(await small.setxattr('/image', size(1)))
  await small.stop()
  const volume = await start(2)
  onTestFinished(async () => {
    await volume.stop()
    rmSync(home, { recursive: true })
  })
  const loc = await volume.loc('/image')
  const inodelk = (type: number) => {
    const flock = { type, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: volume.ctx.lkOwner }
    return volume.top.inodelk(volume.ctx, {
      loc,
      domain: 'gv0-shard',
      command: LockCommand.SETLK,
      flock,
    })
  }
  good(await inodelk(LockType.WRLCK))

  const shares = [{ subvolume: 0, part: 0, parts: 1 }]
  const job = rebalancerOf(volume.graph, {
    kind: 'remove-brick',
    force: true,
    commitHash: 7,
    shares,
  })
  const running = job?.run()
  await until('the migration waits', 2500, () =>
    volume.events.some(
      event => event.kind === 'inodelk-contention' && event.domain === 'gv0-shard',
    ),
  )
  expect(existsSync(`${home}/0/image`)).toBe(true)
  good(await volume.setxattr('/image', size(2)))
  good(await inodelk(LockType.UNLCK))
  await running
  expect(readdirSync(`${home}/0`)).not.toContain('image')
  const { dict } = good(await volume.getxattr('/image', SHARD_FILE_SIZE_KEY))
  expect(dict.getBytes(SHARD_FILE_SIZE_KEY)).toEqual(size(2)[SHARD_FILE_SIZE_KEY])
})
