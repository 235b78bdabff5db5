// The daemons under the names that operators' scripts search for.
import { Cluster, lacksPrograms, processesOf, succeed } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

describe.skipIf(obstacle !== undefined || lacksPrograms('pgrep', 'ps'))('process names', () => {
  test('pidof, pgrep -x and ps -C find each daemon, with its arguments', async () => {
    await using cluster = await Cluster.start()
    await cluster.volume('gv0', 1)
    const mount = await cluster.mount('gv0')
    const own = processesOf(cluster.path)
    const ownPids = (output: string): number[] =>
      output
        .split(/\s+/)
        .map(Number)
        .filter(pid => own.includes(pid))

    for (const [name, argument] of [
      ['glusterd', ' --'],
      ['glusterfsd', ` --brick-name ${cluster.path}`],
      ['glusterfs', ` ${mount.path}`],
    ] as const) {
      const pids = ownPids(await succeed('pidof', [name]))
      expect(pids, name).toHaveLength(1)
      expect(ownPids(await succeed('pgrep', ['-x', name]))).toEqual(pids)
      const rows = (await succeed('ps', ['-C', name, '-ww', '-o', 'pid=,args='])).split('\n')
      const row = rows.find(line => Number.parseInt(line, 10) === pids[0])
      expect(row).toMatch(new RegExp(`^ *\\d+ \\S*/bin/${name} `))
      expect(row).toContain(argument)
    }
  })
})
