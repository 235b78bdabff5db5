/** An empty brick does not pass for a good member of its set. */

import { existsSync, readdirSync, rmSync } from 'node:fs'
import { readdir, writeFile } from 'node:fs/promises'
import { Cluster, until, WAIT_MS } from '@ashlar/testkit'
import { describe, expect, it } from 'vitest'
import { obstacle } from '../support/mounted.ts'

describe.skipIf(obstacle !== undefined)('an empty brick', { timeout: 200_000 }, () => {
  it.each(['replica 3', 'disperse 3 redundancy 1'])(
    'of %s is healed after it was wiped without a command',
    async type => {
      await using cluster = await Cluster.start()
      await cluster.volume('gv0', 3, {}, type.split(' '))
      const mount = await cluster.mount('gv0')
      await writeFile(`${mount.path}/file`, 'text', { flush: true })
      await mount.unmount()
      await cluster.command('volume', 'stop', 'gv0')
      const brick = cluster.brickPath('gv0', 1)
      for (const name of readdirSync(brick)) rmSync(`${brick}/${name}`, { recursive: true })
      await cluster.command('volume', 'start', 'gv0')
      await until('the file is back', WAIT_MS, () => existsSync(`${brick}/file`))
      expect(await readdir((await cluster.mount('gv0')).path)).toEqual(['file'])
    },
  )

  it('lists no empty volume while the other replica is down', async () => {
    await using cluster = await Cluster.start()
    const options = { 'cluster.self-heal-daemon': 'off', 'cluster.absent-brick-timeout': '2' }
    await cluster.volume('gv0', 2, options, ['replica', '2'])
    const mount = await cluster.mount('gv0')
    await writeFile(`${mount.path}/file`, 'text', { flush: true })
    await mount.unmount()
    const [old, fresh] = [1, 3].map(index => `${cluster.host}:${cluster.brickPath('gv0', index)}`)
    await cluster.command('volume', 'replace-brick', 'gv0', old!, fresh!, 'commit', 'force')
    // A mount needs a brick, and the new one admits no client before it has reached its partner.
    const { path } = await cluster.mount('gv0')
    process.kill(cluster.brickPid('gv0', 2)!, 'SIGKILL')
    await expect(readdir(path)).rejects.toThrow(/EIO|ENOTCONN/)
  })
})
