import { parseVolfile, ROOT_CTX } from '@ashlar/core'
import { FakeClock, good, scratchStorage, TestVolume, until } from '@ashlar/testkit'
import { expect, onTestFinished, test } from 'vitest'
import { barrier } from './index.ts'

const volfile = (state: string, timeout = 30) => `volume storage
  type ${scratchStorage.type}
end-volume
volume barrier
  type features/barrier
  option barrier ${state}
  option barrier-timeout ${timeout}
  subvolumes storage
end-volume`

test.each(['disabled', 'timed out'])('withholds durable changes until it is %s', async end => {
  const clock = new FakeClock()
  const definitions = [scratchStorage, barrier]
  const volume = await TestVolume.start({
    volfile: volfile('disable'),
    definitions,
    env: { clock },
  })
  onTestFinished(() => volume.stop())
  const set = (state: string, timeout?: number) =>
    volume.graph.reconfigure(parseVolfile(volfile(state, timeout)))
  set('enable')
  for (const path of ['/kept', '/removed']) await volume.write(path, 'plain writes pass')
  const fd = await volume.open('/kept')
  let replies = 0
  const withheld = [volume.unlink('/removed'), volume.top.fsync(ROOT_CTX, { fd, datasync: false })]
  for (const reply of withheld) void reply.then(() => (replies += 1))
  clock.advance(29_000)
  await until('the unlink', 5000, async () => !(await volume.names('/')).includes('removed'))
  expect(replies).toBe(0)
  if (end === 'disabled') set('disable')
  else clock.advance(1000)
  for (const reply of await Promise.all(withheld)) good(reply)
  set(end === 'disabled' ? 'disable' : 'enable', 60)
  good(await volume.unlink('/kept'))
})
