/** Link counts on kernel mounts, while the preferred replica is stale. */

import * as fs from 'node:fs/promises'
import { Cluster } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

test.skipIf(obstacle !== undefined)(
  'a replica that has missed a link or a rename does not serve its link count',
  { timeout: 300_000 },
  async () => {
    await using cluster = await Cluster.start()
    const options = { 'cluster.self-heal-daemon': 'off', 'cluster.read-subvolume-index': '0' }
    await cluster.volume('links', 3, options, ['replica', '3'])
    const first = await cluster.mount('links')
    for (const name of ['linked', 'old']) await fs.writeFile(`${first.path}/${name}`, 'data')
    await first.unmount()
    const words = ['--xlator-option=links-client-0.remote-subvolume=/missing']
    const writer = await cluster.mount('links', { words })
    await fs.link(`${writer.path}/linked`, `${writer.path}/second`)
    await fs.rename(`${writer.path}/old`, `${writer.path}/new`)
    const { path } = await cluster.mount('links')
    expect((await fs.stat(`${path}/linked`)).nlink).toBe(2)
    expect((await fs.stat(`${path}/new`)).nlink).toBe(1)
  },
)
