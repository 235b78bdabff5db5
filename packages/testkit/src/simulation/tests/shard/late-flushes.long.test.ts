/** A flush can outlast its close, as when shard has yet to store the file's times. */

import { Errno, LockCommand, LockType, OpenFlag } from '@ashlar/core'
import { expect, test } from 'vitest'
import { Task } from '../../../kernel/task.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'

const { CREAT, RDWR } = OpenFlag
const FAR = 100_000

test.each(['distribute', 'replica-3'])('a close does not end a later lock, on %s', async shape => {
  const volumeOptions = { 'features.shard': 'on' }
  const rig = await DirectedVolume.start({
    ...makePlan(1, { shape }),
    clients: 0,
    volumeOptions,
    timeouts: {},
  })
  const [rival, writer] = [await rig.mount(), await rig.mount()].map(
    ({ mount }) => new Task(mount.kernel),
  )
  const lock = (task, on) =>
    task.fcntl(on, LockCommand.SETLK, { type: LockType.WRLCK, start: 0n, len: 0n })
  const fd = await rig.finish(writer.open('/f', RDWR | CREAT))
  await rig.finish(writer.write(fd, Buffer.from('old'), FAR))
  const second = await rig.finish(writer.open('/f', RDWR))
  await rig.finish(writer.fsync(second))
  await rig.pass(10_000)
  await rig.finish(writer.write(fd, Buffer.from('new'), FAR))
  await rig.pass(50)
  await rig.finish(writer.close(fd).then(() => lock(writer, second)))
  await rig.pass(3000)
  const opened = await rig.finish(rival.open('/f', RDWR))
  await expect(rig.finish(lock(rival, opened))).rejects.toMatchObject({ errno: -Errno.EAGAIN })
})
