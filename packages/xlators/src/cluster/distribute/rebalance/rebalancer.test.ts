/** Whole jobs on bricks in this process. e2e/distribute/ and the simulator add clients and faults. */

import {
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { locks, posix } from '@ashlar/brick'
import {
  Dict,
  Errno,
  KEEP_SIZE,
  LINKTO_KEY,
  LINKTO_MODE,
  ALL_CAPABILITIES,
  setCapabilities,
  S_IFREG,
  SYNC_WHOLE_BRICK,
} from '@ashlar/core'
import { inspectionCall } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import {
  breakableLink,
  errnoOf,
  good,
  linkedBrick,
  scratchParent,
  TestVolume,
} from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { rebalancerOf } from '../../rebalancer.ts'
import { distribute } from '../index.ts'

const RECORDING = new URL('../../../../fixtures/dht/rebalance.json', import.meta.url)
const { stages } = JSON.parse(readFileSync(RECORDING, 'utf8'))
const [threeBricks, , fixed, rebalanced] = stages
const COMMIT_HASH = 0x5817c9aa
const KEY = `${sys.geteuid() === 0 ? '' : 'user.'}trusted.glusterfs.dht`

/** The fops that decide what a power failure leaves, each with the number of its brick. */
const steps: string[] = []
/** Listings omit this name, as if a client always renamed it just in time. */
let unlisted: string | undefined

/** Without protocol/client, a brick in this process announces no capabilities. */
const ashlarPosix: typeof posix = {
  ...posix,
  create(self) {
    const brick = posix.create(self)
    const record = (step: string) => steps.push(`${step} ${self.options.directory!.at(-1)}`)
    return {
      ...brick,
      capabilities: () => setCapabilities([ALL_CAPABILITIES]),
      // The brick lacks the translator that lists deleted open files, and these tests have none.
      ipc: async (ctx, args) =>
        args.op === inspectionCall.op ? inspectionCall.reply({ value: [] }) : brick.ipc!(ctx, args),
      unlink: (ctx, args) => (record('unlink'), brick.unlink!(ctx, args)),
      fsetattr: (ctx, args) => (record('stub'), brick.fsetattr!(ctx, args)),
      fsync: (ctx, args) => (
        record(args.datasync ? 'fdatasync' : 'fsync'), brick.fsync!(ctx, args)
      ),
      async readdirp(ctx, args) {
        const reply = await brick.readdirp!(ctx, args)
        if (!reply.ok) return reply
        return { ...reply, entries: reply.entries.filter(({ name }) => name !== unlisted) }
      },
      fsyncdir(ctx, args) {
        if (args.xdata?.has(SYNC_WHOLE_BRICK)) record('syncfs')
        return brick.fsyncdir!(ctx, args)
      },
    }
  },
}

let home: string
let volume: TestVolume | undefined
beforeEach(async ({ task }) => {
  // tmpfs does not report preallocated ranges.
  const parent = task.name.includes('preallocation') ? tmpdir() : scratchParent()
  home = mkdtempSync(`${parent}/ashlar-rebalance-`)
  for (const n of [0, 1, 2, 3]) mkdirSync(`${home}/${n}`)
  const small = await start(3)
  for (const { dir } of threeBricks.directories.slice(1)) good(await small.mkdir(dir))
  for (const [directory, files] of Object.entries(threeBricks.placement)) {
    for (const name of Object.keys(files)) await small.write(`${directory}/${name}`, name)
  }
  await start(4)
})
afterEach(async () => {
  unlisted = undefined
  await volume?.stop()
  volume = undefined
  rmSync(home, { recursive: true })
})

async function start(count: number, options = '') {
  await volume?.stop()
  const names = Array.from({ length: count }, (_, n) => `dist3-client-${n}`)
  const bricks = names.map((name, n) => linkedBrick(n, `${home}/${n}`).replace(`link-${n}`, name))
  volume = await TestVolume.start({
    definitions: [ashlarPosix, locks, breakableLink, distribute],
    volfile: `${bricks.join('')}
volume dht
  type cluster/distribute
  option min-free-disk 0%
  ${options}
  subvolumes ${names.join(' ')}
end-volume`,
  })
  good(await volume.lookup('/'))
  return volume
}

function job(kind, checkpoint?, subvolumes = [0, 1, 2, 3]) {
  const shares = subvolumes.map(subvolume => ({ subvolume, part: 0, parts: 1 }))
  const spec = { kind, force: true, commitHash: COMMIT_HASH, shares }
  return rebalancerOf(volume!.graph, spec, checkpoint)!
}

/** Without the root's commit hash, which Ashlar confirms on a new volume and GlusterFS does not. */
function expectLayouts(stage) {
  for (const { dir, layout } of stage.directories.filter(({ dir }) => dir !== '/newdir')) {
    const skip = dir === '/' && stage === fixed ? 8 : 0
    const stored = [0, 1, 2, 3].map(n => sys.lgetxattr(`${home}/${n}${dir}`, KEY).toString('hex'))
    expect(stored.map(hex => hex.slice(skip))).toEqual(layout.map(hex => hex.slice(2 + skip)))
  }
}

it('writes the recorded layouts, and moves exactly the files that GlusterFS moved', async () => {
  await job('fix-layout').run()
  expectLayouts(fixed)
  const rebalance = job('rebalance')
  await rebalance.run()
  expectLayouts(rebalanced)
  let moved = 0
  for (const [directory, files] of Object.entries(threeBricks.placement)) {
    for (const [name, [before]] of Object.entries(files)) {
      const on = ['0', '1', '2', '3'].filter(n =>
        readdirSync(`${home}/${n}${directory}`).includes(name),
      )
      expect(on).toEqual(rebalanced.placement[directory][name])
      if (on[0] !== before) moved++
    }
  }
  expect(rebalance.progress).toMatchObject({ state: 'completed', files: moved, filesLeft: 0 })
})

it('syncs each stub before its removal, and all bricks before it completes', async () => {
  steps.length = 0
  const rebalance = job('rebalance')
  await rebalance.run()
  const count = (name: string) => steps.filter(step => step.startsWith(`${name} `)).length
  const { files } = rebalance.progress
  expect(files).toBeGreaterThan(0)
  expect([count('stub'), count('fdatasync')]).toEqual([files, 0])
  for (const n of [0, 1, 2]) {
    const last = steps.slice(steps.lastIndexOf(`stub ${n}`), steps.lastIndexOf(`unlink ${n}`))
    expect(last).toContain(`fsync ${n}`)
  }
  expect(steps.slice(-4).sort()).toEqual([0, 1, 2, 3].map(n => `syncfs ${n}`))
})

it('resumes after the directory of its checkpoint', async () => {
  const layouts = job('fix-layout')
  await layouts.run()
  const resumed = job('rebalance', { ...layouts.checkpoint, pass: 1, after: ['dir00'] })
  await resumed.run()
  const arrived = path => readdirSync(`${home}/3${path}`).filter(name => name.startsWith('file'))
  expect(arrived('/dir00')).toEqual([])
  expect(arrived('/dir01')).not.toEqual([])
  // Its files have no linkto files yet.
  for (const name of Object.keys(threeBricks.placement['/dir00'])) {
    expect(errnoOf(await volume!.mknod(`/dir00/${name}`, 0o100644))).toBe(Errno.EEXIST)
  }
})

it.each([
  ['a file', readFileSync],
  ['a symbolic link', readlinkSync],
])('removes the stale linkto file of %s from the destination', async (_, read) => {
  if (read === readlinkSync) {
    good(await volume!.unlink('/dir00/1000'))
    good(await volume!.symlink('/dir00/1000', '1000'))
  }
  const { gfid } = await volume!.stat('/dir00/1000')
  await volume!.stop()
  volume = await TestVolume.start({
    definitions: [posix, locks, breakableLink],
    volfile: linkedBrick(3, `${home}/3`),
  })
  const xdata = new Dict().setGfid('gfid-req', gfid).setString(LINKTO_KEY, 'dist3-client-0')
  good(await volume.mknod('/dir00/earlier', S_IFREG | LINKTO_MODE, xdata))
  await start(4)
  const rebalancer = job('rebalance', undefined, [0, 1, 2])
  await rebalancer.run()
  expect(rebalancer.progress.problems).toEqual([])
  expect(readdirSync(`${home}/3/dir00`)).not.toContain('earlier')
  expect(read(`${home}/3/dir00/1000`, 'utf8')).toBe('1000')
})

it('migrates the holes and the preallocation of a file', async () => {
  const MiB = 1024 * 1024
  const { top, ctx } = volume!
  const fd = await volume!.open('/dir00/1000')
  good(await volume!.writeFd(fd, 'end', 8 * MiB))
  for (const offset of [2 * MiB, 16 * MiB])
    good(await top.fallocate(ctx, { fd, flags: KEEP_SIZE, offset, length: MiB }))
  fd.unref()
  const layouts = job('fix-layout')
  await layouts.run()
  await job('rebalance', { ...layouts.checkpoint, pass: 1, after: [] }).run()
  const moved = `${home}/3/dir00/1000`
  expect(Math.round((statSync(moved).blocks * 512) / MiB)).toBe(2)
  expect(readFileSync(moved, 'latin1').replaceAll('\0', '')).toBe('1000end')
})

it('drains a file of which every pass misses a hard link', async () => {
  good(await volume!.link('/dir00/1000', '/dir01/hidden'))
  await start(4, 'option decommissioned-bricks dist3-client-2')
  const drain = job('remove-brick', undefined, [2])
  unlisted = 'hidden'
  expect(existsSync(`${home}/2/dir01/hidden`)).toBe(true)
  await drain.run()
  expect(drain.progress).toMatchObject({ state: 'completed', problems: [] })
  for (const path of ['/dir00/1000', '/dir01/hidden']) {
    expect(existsSync(`${home}/2${path}`)).toBe(false)
    expect(await volume!.stat(path)).toMatchObject({ nlink: 2, size: 4 })
  }
})

it('leaves and reports a file with a link that neither a pass nor the brick knows', async () => {
  linkSync(`${home}/2/dir00/1000`, `${home}/outside`)
  await start(4, 'option decommissioned-bricks dist3-client-2')
  const drain = job('remove-brick', undefined, [2])
  await drain.run()
  expect(drain.progress.problems).toEqual([
    { path: '/dir00/1000', outcome: 'skipped', reason: 'not all of its hard links were found' },
  ])
  expect(readFileSync(`${home}/2/dir00/1000`, 'utf8')).toBe('1000')
})
