// The Gluster modules of Samba and NFS-Ganesha, configured by hand, against Ashlar's servers.
import {
  ganeshaConfiguration,
  gatewaySkipReason,
  NfsClient,
  smb,
  startGanesha,
  startSamba,
  TestPool,
  type TestServer,
  until,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from './servers.ts'

const STEP_MS_MAX = 240_000
const skipped = (obstacle ?? gatewaySkipReason()) !== undefined
let pool: TestPool
let server: TestServer

function withVolume(shape: string, options: string): void {
  beforeAll(async () => {
    pool = await TestPool.create()
    server = pool.server(1)
    await server.boot()
    await server.gluster(`volume create gv0 ${shape} force`)
    await server.gluster(`volume set gv0 ${options}`)
    await server.gluster('volume start gv0')
    await server.mount('gv0', { flags: '--acl' })
    await server.sh('chmod 777 /mnt')
  }, STEP_MS_MAX)
  afterAll(() => pool[Symbol.asyncDispose](), STEP_MS_MAX)
}

describe.skipIf(skipped)('Samba', { timeout: STEP_MS_MAX }, () => {
  const SHARES = ['api', 'fuse', 'plain']
  const run = (share: string, commands: string) => smb(server, `//server1/${share}`, commands)
  let version: string

  withVolume('server1:/data/{1,2}', 'features.uss on')
  beforeAll(async () => {
    await server.sh('mkdir /mnt/d; echo old | tee /mnt/d/{changed,deleted} /run/text')
    await server.gluster('snapshot create snap gv0')
    const name = (await server.gluster('snapshot list')).trim()
    version = name.replace('snap_', '@')
    await server.gluster(`snapshot activate ${name}`)
    await server.sh('echo new > /mnt/d/changed; rm /mnt/d/deleted')
    await until('the snapshot', STEP_MS_MAX, () => server.sh(`cat /mnt/.snaps/${name}/d/deleted`))
    await startSamba(
      server,
      `[global]
        read only = no
        shadow:snapdir = .snaps
        shadow:format = snap_GMT-%Y.%m.%d-%H.%M.%S
      [api]
        path = /
        vfs objects = shadow_copy2 glusterfs
        glusterfs:volume = gv0
        shadow:snapdir = /.snaps
        shadow:basedir = /
        shadow:mountpoint = /
      [fuse]
        path = /mnt
        vfs objects = shadow_copy2 glusterfs_fuse
      [plain]
        path = /mnt
        vfs objects = shadow_copy2
      `,
    )
  }, STEP_MS_MAX)

  test.each(SHARES)('ignores letter case on the share %s', async share => {
    const numbers = [...Array(10).keys()]
    const each = (command: string) => numbers.map(n => command.replace('#', String(n))).join(';')
    await run(share, `mkdir ${share}; cd ${share}; ${each('put /run/text Report#')}`)
    await run(
      share,
      `cd ${share}; ${each('get REPORT# /dev/null')}; ${each('put /run/text report#')}`,
    )
    expect(await server.sh(`ls /mnt/${share}`)).toBe(numbers.map(n => `Report${n}\n`).join(''))
  })

  test.each(SHARES)('reads previous versions on the share %s', async share => {
    expect(await run(share, 'allinfo d/changed')).toContain(version)
    const gets = `get d/changed -; get ${version}/d/changed -; get ${version}/d/deleted -`
    expect(await run(share, gets)).toBe('new\nold\nold\n')
  })

  test.each(['fuse', 'plain'])('lists a previous version on the share %s', async share => {
    expect(await run(share, `ls ${version}/d/*`)).toContain('deleted')
  })

  // Samba 4.17's module sends opendir for the live directory.
  test.fails('lists a previous version through libgfapi', async () => {
    expect(await run('api', `ls ${version}/d/*`)).toContain('deleted')
  })
})

describe.skipIf(skipped)('Ganesha', { timeout: STEP_MS_MAX }, () => {
  const connect = (gateway: number, options = {}) =>
    new NfsClient(server).mount(pool.server(gateway), options)

  withVolume('replica 2 server1:/data/{1..4}', 'features.cache-invalidation on')
  beforeAll(async () => {
    await pool.server(2).powerOn()
    await Promise.all(
      [1, 2].map(n => startGanesha(pool.server(n), ganeshaConfiguration('GLUSTER'))),
    )
  }, STEP_MS_MAX)

  test.each([3, 4])('serves files and links over NFS %i', async version => {
    const nfs = await connect(1, { version, uid: 1 })
    const directory = `/v${version}`
    await nfs.call('mkdir', directory)
    await nfs.call('put', `${directory}/f`, 'text', 0o400)
    // Over NFS 4 the file does not get the mode of libnfs's create.
    await nfs.call('chmod', `${directory}/f`, 0o400)
    await nfs.call('link', `${directory}/f`, `${directory}/g`)
    await nfs.call('rename', `${directory}/g`, `${directory}/h`)
    await nfs.call('symlink', 'h', `${directory}/s`)
    expect(await nfs.call('get', `${directory}/s`)).toBe('text')
    expect(await nfs.call('stat', `${directory}/f`)).toEqual({
      mode: 0o100400,
      nlink: 2,
      uid: 1,
      size: 4,
    })
    const stranger = await connect(2, { version, uid: 2 })
    await expect(stranger.call('get', `${directory}/f`)).rejects.toThrow('EACCES')
    for (const name of ['f', 'h', 's']) await nfs.call('unlink', `${directory}/${name}`)
    await nfs.call('rmdir', directory)
  })

  test.each([
    ['create', 'touch n', 'e f n'],
    ['unlink', 'rm f', 'e'],
    ['rename', 'mv f n', 'e n'],
    ['move', 'mv f e/', 'e'],
    ['link', 'ln f n', 'e f n'],
    ['rmdir', 'rmdir e', 'f'],
  ])('drops a cached listing after a %s elsewhere', async (name, change, expected) => {
    const [nfs, other] = [await connect(1), await connect(2)]
    const listing = async () => (await nfs.call<string[]>('list', `/${name}`)).join(' ')
    // Without the upcall, the listing would stay for 60 s.
    const soon = { timeout: 20_000 }
    await server.sh(`mkdir -p /mnt/${name}/e; touch /mnt/${name}/f`)
    await expect.poll(listing, soon).toBe('e f')
    await server.sh(`cd /mnt/${name}; ${change}`)
    await expect.poll(listing, soon).toBe(expected)
    await other.call('mkdir', `/${name}/z`)
    await expect.poll(listing, soon).toBe(`${expected} z`)
  })
})

test.skipIf(skipped)(
  'every option that blocks a takeover is named before it',
  { timeout: STEP_MS_MAX },
  async () => {
    await using own = await TestPool.create()
    const old = own.server(1)
    old.software = 'glusterfs'
    await old.boot()
    await old.gluster('volume create gv0 server1:/data/{1,2} force')
    const keys = ['features.leases', 'network.compression', 'cluster.nufa', 'locks.trace']
    for (const key of keys) await old.gluster(`volume set gv0 ${key} on`)
    await old.gluster('volume start gv0')
    const report = await old.sh('bin/ashlar doctor || true')
    expect(report).toMatch(/failure .*features.leases on, with which Ashlar's bricks/)
    expect(report).toMatch(/failure .*network.compression on, with which Ashlar's bricks/)
    expect(report).toMatch(/failure .*cluster.nufa on, with which Ashlar's mounts/)
    expect(report).toMatch(/warning .*locks.trace on/)
    expect(report).toMatch(/^ok +ports/m)
    expect(report).toMatch(/^warning +glusterd .*were not checked/m)

    await old.powerOff()
    old.software = 'ashlar'
    await old.boot()
    await expect
      .poll(async () => (await old.attempt('pool health')).out, { timeout: 60_000 })
      .toMatch(/did not start: .*features\/leases/)
    const { err } = await old.attempt('volume start gv0 force')
    for (const key of keys.slice(0, 2)) expect(err).toContain(key)
    for (const key of keys) await old.gluster(`volume reset gv0 ${key}`)
    await old.gluster('volume start gv0 force')
    expect(await old.online('gv0')).toEqual([true, true])
  },
)
