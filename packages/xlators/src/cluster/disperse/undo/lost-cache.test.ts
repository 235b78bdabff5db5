import { readFileSync, writeFileSync } from 'node:fs'
import { Errno, failure } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { BrickSet, good } from '@ashlar/testkit'
import { afterEach, expect, test } from 'vitest'
import { disperse } from '../index.ts'

const BOOT_AT = 16
let bricks: BrickSet
afterEach(() => bricks.stop())

test.each([
  { remounted: true, byLastRelease: false, logs: 0 },
  { remounted: true, byLastRelease: true, logs: 0 },
  { remounted: false, byLastRelease: false, logs: 1 },
  { remounted: false, byLastRelease: true, logs: 1 },
])('an unsynced log after a crash without a reboot: %j', async crash => {
  bricks = await BrickSet.start({ count: 3, posixOptions: () => ({ 'undo-log': 'on' }) })
  const client = await bricks.join(disperse, { redundancy: '1' })
  const { top, ctx } = client.volume
  const { fd } = await client.volume.create('/f')
  good(await top.writev(ctx, { fd, data: Buffer.alloc(4096, 1), offset: 0, flags: 0 }))
  for (const index of bricks.roots.keys())
    client.faultInjector(index).interfere(() => failure(Errno.ENOTCONN))

  const home = `${bricks.roots[0]}/.glusterfs`
  const log = readFileSync(`${home}/unlink/undo-log`)
  if (crash.byLastRelease) log.write(sys.bootId(), BOOT_AT)
  const [boot, namespace, mount] = readFileSync(`${home}/running`, 'utf8').split(' ')
  await bricks.restart(0, () => {
    writeFileSync(`${home}/unlink/undo-log`, log)
    writeFileSync(`${home}/running`, `${boot} ${namespace} ${crash.remounted ? 0 : mount} `)
  })
  expect(bricks.brick(0).graph.xlator('posix')!.dump!().undoLogFiles).toBe(crash.logs)
})
