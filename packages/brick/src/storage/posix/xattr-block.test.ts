/** ext4 stores all xattrs of an inode in one block. */

import { mkdtempSync, rmSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { Dict, inodeLoc, SPARE_KEY, SpecialPid } from '@ashlar/core'
import { llistxattr } from '@ashlar/sys'
import { errnoOf, TestVolume } from '@ashlar/testkit'
import { expect, it, onTestFinished } from 'vitest'
import { posix } from './index.ts'

const EXT4_MAGIC = 0xef53

// Found by the torture test (seed 682118).
it("a user's xattrs leave room for changelogs and the marks of a migration", async context => {
  context.skip(statfsSync(tmpdir()).type !== EXT4_MAGIC, 'the temporary directory is not on ext4')
  const root = mkdtempSync(`${tmpdir()}/ashlar-block-`)
  const volfile = `volume p\ntype storage/posix\noption directory ${root}\nend-volume`
  const volume = await TestVolume.start({ brick: true, definitions: [posix], volfile })
  onTestFinished(async () => {
    await volume.stop()
    rmSync(root, { recursive: true })
  })
  await volume.write('/f', '')
  const loc = inodeLoc(await volume.inode('/f'))
  const set = async (name: string, bytes: number, pid = 1) => {
    const dict = new Dict().setBytes(name, Buffer.alloc(bytes, 1))
    return errnoOf(await volume.top.setxattr({ ...volume.ctx, pid }, { loc, dict, flags: 0 }))
  }
  let count = 0
  for (const bytes of [1000, 100, 1])
    while (count < 300 && (await set(`user.${count}`, bytes)) === 0) count += 1
  expect(count).toBeGreaterThan(2)
  expect(llistxattr(`${root}/f`).filter(name => name.endsWith(SPARE_KEY))).toEqual([])
  for (let n = 0; n < 8; n++)
    expect(await set(`trusted.afr.volume-client-${n}`, 12, SpecialPid.SELF_HEALD)).toBe(0)
  expect([await set('user.0', 1000), await set('user.0', 10)]).toEqual([0, 0])
})
