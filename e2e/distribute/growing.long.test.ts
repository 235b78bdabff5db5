/** The directories of new bricks, and jobs that meet renames and odd names. */

import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import * as fs from 'node:fs/promises'
import { Cluster, succeed } from '@ashlar/testkit'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

describe.skipIf(obstacle !== undefined)('a growing volume', { timeout: 120_000 }, () => {
  let cluster: Cluster
  const OPTIONS = { 'cluster.min-free-disk': '1%' }
  const sh = (directory: string, script: string) =>
    succeed('bash', ['-ec', `cd ${directory}\n${script}`])
  const path = (n: number) => cluster.brickPath('gv0', n)
  const bricks = (...numbers: number[]) => numbers.map(n => `${cluster.host}:${path(n)}`).join(' ')
  const gluster = (line: string) => cluster.gluster(...line.split(' '))
  const quietly = async (line: string) =>
    expect(await gluster(line)).toMatchObject({ status: 0, err: '' })
  beforeEach(async () => {
    cluster = await Cluster.start()
  })
  afterEach(() => cluster?.[Symbol.asyncDispose]())

  test.each([
    ['distributed', 1, [], 'on', [2]],
    ['distributed', 2, [], 'off', [3]],
    ['dispersed', 3, ['disperse', '3'], 'on', [4, 5, 6]],
  ])(
    'gives new bricks every directory: %s, %i bricks',
    async (_type, count, words, ctime, added) => {
      await cluster.volume('gv0', count, { ...OPTIONS, 'features.ctime': ctime }, words)
      const mount = await cluster.mount('gv0')
      await sh(
        mount.path,
        `mkdir -p outer/inner $'\\xff'/deep; chown 7:8 outer; chmod 750 outer/inner; setfattr -n user.a -v b outer`,
      )
      const list = (at: string, more = '') =>
        sh(
          at,
          `find . -name '.glusterfs*' -prune -o -printf '%p %m %U:%G ${more}\\n' | sort; getfattr -d outer`,
        )
      const [owners, times] = [await list(mount.path), await list(mount.path, '%T@')]
      await mount.unmount()
      await quietly(`volume add-brick gv0 ${bricks(...added)} force`)
      for (const n of added) expect(await list(path(n))).toBe(owners)
      expect(await list((await cluster.mount('gv0')).path, '%T@')).toBe(times)
    },
  )

  test.each([
    ['auth.allow', '/tenants/a(*)'],
    ['server.root-squash', 'on'],
  ])('keeps a subdirectory mount working under %s', async (key, value) => {
    await cluster.volume('gv0', 2, OPTIONS)
    const whole = await cluster.mount('gv0')
    await sh(whole.path, 'mkdir -p tenants/a; chmod 777 tenants/a')
    await whole.unmount()
    await quietly(`volume set gv0 ${key} ${value}`)
    // Without the volume's password, as outside the pool.
    const words = ['--subdir-mount=/tenants/a', '--xlator-option=*-client-*.username=guest']
    const { path: tenant } = await cluster.mount('gv0', { words })
    const working = sh(
      tenant,
      `until test -e ${cluster.path}/stop; do mkdir busy; rmdir busy; done; mkdir after`,
    )
    await Promise.all([
      working,
      quietly(`volume add-brick gv0 ${bricks(3)} force`).finally(() =>
        writeFileSync(`${cluster.path}/stop`, ''),
      ),
    ])
    expect(await fs.readdir(`${path(3)}/tenants/a`)).toEqual(['after'])
  })

  test('is rebalanced and drained while directories are renamed and removed', async () => {
    await cluster.volume('gv0', 2, OPTIONS)
    const { path: mount } = await cluster.mount('gv0')
    await sh(mount, `mkdir -p a{1..6}/$'\\xff' z; touch a{1..6}/$'\\xff'/$'\\xfe'{1..8}`)
    const tree = () => sh(mount, 'find . -printf "%p %i\\n" | sort')
    const before = await tree()
    const renaming = sh(
      mount,
      `until test -e ${cluster.path}/stop; do
  for n in {1..6}; do mv a$n z/b$n; mkdir -p t$n/t; done
  for n in {1..6}; do mv z/b$n a$n; rmdir -p t$n/t; done
done`,
    )
    const jobs = async () => {
      await quietly(`volume add-brick gv0 ${bricks(3)} force`)
      await quietly('--wait volume rebalance gv0 start force')
      await quietly(`--wait volume remove-brick gv0 ${bricks(1)} start`)
    }
    await Promise.all([renaming, jobs().finally(() => writeFileSync(`${cluster.path}/stop`, ''))])
    await quietly(`volume remove-brick gv0 ${bricks(1)} commit`)
    expect(await tree()).toBe(before)
  })

  test('reports a directory that fails, and drains those below it', async () => {
    await cluster.volume('gv0', 2, OPTIONS)
    await sh((await cluster.mount('gv0')).path, 'mkdir -p stuck/below; touch stuck/below/{1..20}')
    await sh(path(2), 'chattr +i stuck')
    const { err } = await gluster(`--wait volume remove-brick gv0 ${bricks(1)} start`).finally(() =>
      execFileSync('chattr', ['-i', `${path(2)}/stuck`]),
    )
    expect(err).toMatch(/^failed: "\/stuck": /)
    expect(await fs.readdir(`${path(1)}/stuck/below`)).toEqual([])
  })
})
