/** Strict tests of the known issues that need GlusterFS's client. */

import { until, WAIT_MS } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle, Site } from './servers.ts'

const DIRTY = '0x000000000000000000000001'
const CLEAN = '0x000000000000000000000000'

describe.skipIf(obstacle !== undefined)('a directory whose removal a replica has missed', () => {
  let site: Site
  const isFound = async (path: string) =>
    (await site.in('/mnt/theirs', `test -e ${path} && echo yes || echo no`)) === 'yes'
  const found: Record<string, boolean> = {}

  beforeAll(async () => {
    site = await Site.start('ours', 3, 'replica 3')
    await site.gluster('volume set gv0 cluster.self-heal-daemon off')
    await site.mount('ours', '/mnt/ours')
    await site.in('/mnt/ours', 'mkdir -p idle/removed busy/removed')
    const start = await site.killBrick(3)
    await site.in('/mnt/ours', 'rmdir idle/removed busy/removed')
    await site.unmount('/mnt/ours')
    await until('the post-ops have run', WAIT_MS, async () => {
      const dirty = await site.in('/data', 'getfattr -d -m afr.dirty -e hex brick[12]/{idle,busy}')
      return !/=0x0*[^0\n]/.test(dirty)
    })
    await site.machine.script(start)
    await site.mount('glusterfs', '/mnt/theirs')
    await until('the client has all bricks', WAIT_MS, async () => {
      await site.in('/mnt/theirs', 'touch probe')
      return (await site.in('/data/brick3', 'ls')).includes('probe')
    })
    // As left by a change of another name that is in progress, or was just before the kill.
    await site.in('/data', `setfattr -n trusted.afr.dirty -v ${DIRTY} brick3/busy`)
    await site.in('/data', `setfattr -n trusted.afr.dirty -v ${CLEAN} brick3/idle`)
    for (const parent of ['idle', 'busy']) found[parent] = await isFound(`${parent}/removed`)
  })
  afterAll(() => site?.[Symbol.asyncDispose]())

  test("stays removed when GlusterFS's client looks it up", () => {
    expect(found.idle).toBe(false)
  })

  // `__afr_selfheal_name_finalize_source` (afr-self-heal-name.c) merges the replicas of a dirty directory.
  test.fails('also if its parent is marked dirty', () => {
    expect(found.busy).toBe(false)
  })
})
