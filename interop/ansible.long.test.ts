/** Ansible's gluster.gluster modules, unchanged, on a pool of three servers. */

import { readFileSync, writeFileSync } from 'node:fs'
import {
  poolSkipReason,
  programObstacle,
  skipReason,
  TestPool,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

const SERVERS = ['server1', 'server2', 'server3']
const skipped = poolSkipReason() ?? skipReason('Ansible', programObstacle('ansible'))

describe.skipIf(skipped !== undefined)('Ansible', { timeout: 600_000 }, () => {
  let pool: TestPool
  const first = () => pool.server(1)

  /** Runs one module on server1, and returns its result. */
  async function task(module: string, args: object) {
    const { machine } = first()
    writeFileSync(machine.path('/run/task.json'), JSON.stringify(args))
    await first().sh(`export LC_ALL=C.UTF-8 HOME=/run ANSIBLE_REMOTE_TEMP=/run/ansible
      rm -f /run/results/localhost
      ansible localhost -m gluster.gluster.${module} \
        -a "$(cat /run/task.json)" --tree /run/results </dev/null`)
    return JSON.parse(readFileSync(machine.path('/run/results/localhost'), 'utf8'))
  }

  async function volume(name: string, args: object) {
    const result = await task('gluster_volume', { name, state: 'present', force: true, ...args })
    return { changed: result.changed, ...result.ansible_facts.glusterfs.volumes[name] }
  }

  beforeAll(async () => {
    pool = await TestPool.create()
    await Promise.all([1, 2, 3].map(n => pool.server(n).boot()))
  }, 120_000)
  afterAll(() => pool[Symbol.asyncDispose](), 120_000)

  test('gluster_peer probes a server once', async () => {
    const args = { state: 'present', nodes: ['server2'] }
    expect(await task('gluster_peer', args)).toMatchObject({ changed: true })
    expect(await task('gluster_peer', args)).toMatchObject({ changed: false })
    expect(await first().gluster('pool list')).toContain('server2')
  })

  test('gluster_volume probes, creates, tunes and shrinks a replicated volume', async () => {
    const options = { 'performance.cache-size': '256MB' }
    const args = { cluster: SERVERS, bricks: '/data/gv0', replicas: 3, options }
    const bricks = SERVERS.map(name => `${name}:/data/gv0`)
    const expected = { status: 'Started', replicas: '3', bricks, options }
    expect(await volume('gv0', args)).toMatchObject({ changed: true, ...expected })
    expect(await volume('gv0', args)).toMatchObject({ changed: false, ...expected })

    await first().healed('gv0')
    const { glusterfs } = await task('gluster_heal_info', { name: 'gv0' })
    expect(glusterfs.heal_info).toEqual(
      bricks.map(brick => ({ brick: ` ${brick}`, status: 'Connected', no_of_entries: '0' })),
    )

    const smaller = await volume('gv0', { ...args, cluster: SERVERS.slice(0, 2), replicas: 2 })
    expect(smaller).toMatchObject({ replicas: '2', bricks: bricks.slice(0, 2) })
  })

  test('gluster_volume enables quota and sets a limit once', async () => {
    const args = { directory: '/', quota: '10.0MB' }
    expect(await volume('gv0', args)).toMatchObject({ changed: true, quota: true })
    expect(await volume('gv0', args)).toMatchObject({ changed: false })
    expect(await volume('gv0', { ...args, quota: '20.0MB' })).toMatchObject({ changed: true })
    const listed = await pool.server(2).gluster('volume quota gv0 list')
    expect(listed).toMatch(/^\/ +20\.0MB +80%\(16\.0MB\) +0Bytes/m)
  })

  test('gluster_volume stops, starts and deletes a volume', async () => {
    expect(await volume('gv0', { state: 'stopped' })).toMatchObject({ status: 'Stopped' })
    expect(await volume('gv0', { state: 'started' })).toMatchObject({ status: 'Started' })
    expect(await volume('gv0', { state: 'absent' })).toEqual({ changed: true })
  })

  test('gluster_volume creates arbiter and dispersed volumes', async () => {
    const common = { cluster: SERVERS, start_on_create: false }
    const arbiter = await volume('a', { ...common, bricks: '/data/a', replicas: 3, arbiters: 1 })
    expect(arbiter.arbiters).toEqual(['server3:/data/a'])
    await volume('d', { ...common, bricks: '/data/d', disperses: 3, redundancies: 1 })
    expect(await first().gluster('volume info d')).toContain('Type: Disperse')
    for (const name of ['a', 'd']) await first().gluster(`volume delete ${name}`)
  })

  test('gluster_volume adds a replica set, rebalances, and drains the set again', async () => {
    const args = { cluster: SERVERS.slice(0, 2), replicas: 2, bricks: '/data/one' }
    await volume('gv1', args)
    await first().sh(`glusterfs -s server1 --volfile-id gv1 /mnt
      for i in $(seq 40); do echo $i > /mnt/$i; done`)

    const grown = await volume('gv1', { ...args, bricks: '/data/one,/data/two', rebalance: true })
    expect(grown.bricks).toHaveLength(4)
    await until('the rebalance completes', WAIT_MS, async () => {
      const status = await first().gluster('volume rebalance gv1 status')
      return status.match(/completed/g)?.length === 2
    })
    const { glusterfs } = await task('gluster_heal_info', {
      name: 'gv1',
      status_filter: 'rebalance',
    })
    expect(glusterfs.rebalance.map(({ node, failures }) => [node, failures]).toSorted()).toEqual([
      ['localhost', '0'],
      ['server2', '0'],
    ])
    expect(await first().sh('ls /data/two')).not.toBe('')

    // With `replicas`, the module takes the brick count for the replica count and forces the removal.
    const drained = await volume('gv1', { cluster: args.cluster, bricks: args.bricks })
    expect(drained.bricks).toEqual(['server1:/data/one', 'server2:/data/one'])
    const contents = await first().sh('cd /data/one; cat $(seq 40)')
    expect(contents).toBe(await first().sh('seq 40'))
  })

  test('geo_rep manages a session that is paired', async () => {
    const far = pool.server(4)
    await far.boot()
    await far.gluster('volume create far server4:/data/far force')
    await far.gluster('volume start far')
    await far.gluster('api enable')
    await volume('near', { cluster: ['server1'], bricks: '/data/near' })
    const invitation = (await far.gluster('volume geo-replication far invite'))
      .trim()
      .split('\n')
      .at(-1)
    const geo = (words: string) =>
      first().gluster(`volume geo-replication near server4::far ${words}`)
    await geo(`accept ${invitation}`)
    const manage = (action: string, args: object = {}) =>
      task('geo_rep', { action, mastervol: 'near', slavevol: 'server4:far', force: 'no', ...args })
    const steps = [
      ['create', 'Created'],
      ['start', 'Active'],
      ['pause', 'Paused'],
      ['resume', 'Active'],
      ['stop', 'Stopped'],
    ]
    for (const [action = '', status = ''] of steps) {
      expect((await manage(action)).changed, action).toBeTruthy()
      await until(status, WAIT_MS, async () => (await geo('status')).includes(status))
    }
    // The module insists on every key.
    const keys =
      `gluster_log_file gluster_log_level log_file log_level changelog_log_level ssh_command
      rsync_command use_tarssh volume_id timeout ignore_deletes checkpoint sync_acls sync_xattrs
      log_rsync_performance rsync_options use_meta_volume meta_volume_mnt`.split(/\s+/)
    await manage('config', { ...Object.fromEntries(keys.map(key => [key, ''])), sync_jobs: '5' })
    expect(await geo('config sync-jobs')).toBe('5\n')
    expect((await manage('delete')).changed).toBeTruthy()
    expect((await manage('delete')).changed).toBeFalsy()
  })

  test('gluster_peer detaches a server', async () => {
    const result = await task('gluster_peer', { state: 'absent', nodes: ['server3'] })
    expect(result).toMatchObject({ changed: true })
    expect(await first().gluster('pool list')).not.toContain('server3')
  })
})
