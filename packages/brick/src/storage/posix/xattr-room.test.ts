import { mkdtempSync, rmSync } from 'node:fs'
import { Dict, Errno, inodeLoc, SpecialPid } from '@ashlar/core'
import { llistxattr } from '@ashlar/sys'
import { errnoOf, good, scratchParent, TestVolume } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { posix } from './index.ts'

let root: string
let volume: TestVolume
beforeEach(async () => {
  root = mkdtempSync(`${scratchParent()}/ashlar-room-`)
  const volfile = `volume p\ntype storage/posix\noption directory ${root}\noption update-link-count-parent on\noption max-hardlinks 0\nend-volume`
  volume = await TestVolume.start({ brick: true, definitions: [posix], volfile })
})
afterEach(async () => {
  await volume.stop()
  rmSync(root, { recursive: true })
})

it('no user can make a file unlistable with xattrs and hard links', async context => {
  await volume.write('/f', '')
  const loc = inodeLoc(await volume.inode('/f'))
  const set = async (n: number, pid = 1) => {
    const dict = new Dict().setBytes(`user.${n}`.padEnd(255, 'x'), Buffer.from('x'))
    return errnoOf(await volume.top.setxattr({ ...volume.ctx, pid }, { loc, dict, flags: 0 }))
  }
  let count = 0
  while (count < 300 && (await set(count)) === 0) count += 1
  context.skip(count < 20, 'this file system holds too few xattrs')
  expect([count, await set(count), await set(0)]).toEqual([208, Errno.ENOSPC, 0])
  expect(await set(count, SpecialPid.SELF_HEALD)).toBe(0)
  for (let n = 0; n < 160; n++) {
    good(await volume.mkdir(`/d${n}`))
    good(await volume.link('/f', `/d${n}/f`))
  }
  expect(llistxattr(`${root}/f`)).toContain('trusted.gfid')
})

it('the xdata of a creation cannot make a file unlistable', async () => {
  const xdata = volume.fresh()
  for (let n = 0; n < 300; n++) xdata.setBytes(`user.${n}`.padEnd(255, 'x'), Buffer.from('x'))
  const args = { loc: await volume.free('/f'), mode: 0o100644, rdev: 0, umask: 0, xdata }
  expect(errnoOf(await volume.top.mknod({ ...volume.ctx, pid: 1 }, args))).toBe(Errno.ENOSPC)
  expect(llistxattr(`${root}/f`)).toBe(-Errno.ENOENT)
})
