/** One server with the volume gv0, for the tests of snapshots. */

import { existsSync, mkdirSync } from 'node:fs'
import type { PoolJob } from '@ashlar/contract'
import { Cluster, createImage, isAlive, signal, succeed, until, WAIT_MS } from '@ashlar/testkit'

export const MiB = 2 ** 20

/** With `disk`, all bricks share a new file system. */
export async function startSite(disk?: 'xfs' | 'btrfs' | 'ext4', bytes = 600 * MiB) {
  const cluster = await Cluster.start()
  const home = `${cluster.path}/bricks`
  mkdirSync(home)
  if (disk !== undefined) {
    createImage(`${cluster.path}/image`, disk, bytes)
    await succeed('mount', ['-o', 'loop', `${cluster.path}/image`, home])
  }
  const run = (words: string) => cluster.command(...words.split(' '))
  const attempt = (words: string) => cluster.gluster(...words.split(' '))
  const json = async (words: string) => JSON.parse((await attempt(`${words} --json`)).out)
  const path = (n: number) => cluster.brickPath('gv0', n)
  const health = async (): Promise<string> =>
    (await json('pool health')).pool.health.problems
      .map(({ code, reason }: Record<string, string>) => `${code} ${reason}`)
      .join('\n')
  const socket = cluster.env['ASHLAR_API_SOCKET'] as string
  return {
    cluster,
    home,
    run,
    attempt,
    json,
    path,
    health,
    brick: (n: number) => `${cluster.host}:${path(n)}`,
    jobs: async (): Promise<PoolJob[]> =>
      JSON.parse(
        await succeed('curl', ['-sf', '--unix-socket', socket, 'http://localhost/v1/jobs']),
      ),
    /** Returns the function that gives the snapshot's tree on a brick. */
    async take(name: string) {
      const { snapshot } = JSON.parse(await run(`snapshot create ${name} gv0 no-timestamp --json`))
      return (n: number) => `${path(n)}/.glusterfs/snapshots/${snapshot.id}`
    },
    async kill(n: number) {
      const pid = cluster.brickPid('gv0', n) as number
      signal(pid, 'SIGKILL')
      await until('the brick has exited', WAIT_MS, () => !isAlive(pid))
    },
    reports: (pattern: RegExp) =>
      until(`health reports ${pattern}`, WAIT_MS, async () => {
        const text = await health()
        if (!pattern.test(text)) throw new Error(text)
        return true
      }),
    async rebuilt(...trees: string[]) {
      await until('the trees exist', WAIT_MS, () => trees.every(existsSync)).catch(async cause => {
        throw new Error(await health(), { cause })
      })
      await until(
        'they are recorded',
        WAIT_MS,
        async () => !(await run('snapshot info')).includes('Degraded'),
      )
    },
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  }
}
