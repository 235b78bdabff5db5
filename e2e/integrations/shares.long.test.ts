// `gluster volume share`, with Debian's Samba and NFS-Ganesha and real clients.
import type { SharesView } from '@ashlar/contract'
import {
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

const STEP_MS_MAX = 300_000
const SOON = { timeout: 90_000, interval: 300 }
const skipped = gatewaySkipReason() !== undefined
let pool: TestPool
let server: TestServer
let client: TestServer

const share = (words: string) => server.gluster(`volume share gv0 ${words}`)
const shares = async () => (await server.get<SharesView>('/volumes/gv0/shares')).shares
const online = async () => (await shares()).map(each => each.online)
const run = (commands: string, user?: string) => smb(client, '//server1/gv0', commands, user)
const events = async () => JSON.stringify(await server.get('/events'))

function withVolume(servers: number, shape: string): void {
  beforeAll(async () => {
    pool = await TestPool.create()
    await pool.form(servers)
    server = pool.server(1)
    await server.gluster(`volume create gv0 ${shape} force`)
    await server.gluster('volume start gv0')
    client = await pool.client('gv0')
    await client.sh('chmod 777 /mnt; mkdir -m 777 "/mnt/a %U;b"; echo text > /run/text')
  }, STEP_MS_MAX)
  afterAll(() => pool[Symbol.asyncDispose](), STEP_MS_MAX)
}

describe.skipIf(skipped)('an SMB share', { timeout: STEP_MS_MAX }, () => {
  withVolume(1, 'server1:/data/{1,2}')

  test.each([
    ['smb on', 'Name the users or hosts'],
    ['nfs on', 'Name the hosts'],
    ['nfs on hosts 10.0.0.1;}', 'must be an address'],
    ['smb on users a"\n[x]', 'must be USER'],
    ['smb on users daemon name Global', 'reserved'],
    ['smb on users daemon directory /missing', 'is not found'],
    ['nfs on hosts fd00::/112', 'name its addresses'],
    ['smb off', 'no such share'],
  ])('is refused for %j', async (words, message) => {
    expect(await server.attempt(`volume share gv0 ${words}`)).toMatchObject({
      status: 1,
      err: expect.stringContaining(message),
    })
    expect(await shares()).toEqual([])
  })

  test('names what is missing', async () => {
    expect((await server.attempt('volume set gv0 user.smb on')).err).toContain('volume share')
    await server.sh('mv /usr/sbin/smbd{,.away}')
    await expect(share('smb on users daemon')).rejects.toThrow('install the package samba')
    await server.sh('mv /usr/sbin/smbd{.away,}')
    expect(await share('smb on users daemon')).toContain('Samba is not running')
    await expect
      .poll(async () => (await server.attempt('pool health --json')).out, SOON)
      .toContain('SHARE_DOWN')
    await startSamba(server)
    await expect.poll(events, SOON).toContain('SHARE_UP')
    expect(await share('status --xml')).toContain('<online>1</online>')
  })

  test('admits only its users and hosts', async () => {
    await run('put /run/text File')
    await expect(run('ls', 'bin')).rejects.toThrow('ACCESS_DENIED')
    await share('smb on hosts 10.98.0.0/24')
    await expect(run('ls')).rejects.toThrow('ACCESS_DENIED')
    await share(`smb on hosts ${client.address} read-only`)
    expect(await run('get FILE -', 'bin')).toBe('text\n')
    await expect(run('put /run/text other')).rejects.toThrow('ACCESS_DENIED')
  })

  test('creates and renames files on one brick while the other is down', async () => {
    await client.sh('touch /mnt/placed{1..40}')
    const [draft, name] = (await server.sh('cd /data/1; ls placed*')).split('\n')
    await client.sh('rm /mnt/placed*')
    await share('smb on users daemon')
    await server.sh('kill -9 $(cat /run/gluster/vols/gv0/*-2.pid)')
    await expect.poll(() => server.online('gv0'), SOON).toEqual([true, false])
    await run(`put /run/text ${draft}; rename ${draft} ${name}`)
    expect(await server.sh(`cat /data/1/${name}`)).toBe('text\n')
    await server.gluster('volume start gv0 force')
    await until('the client has both bricks', SOON.timeout, () =>
      client.sh('touch /mnt/placed{1..20}'),
    )
  })

  test('shows snapshots of its directory as previous versions', async () => {
    await server.gluster('volume set gv0 features.uss on')
    await share('smb on users @daemon directory "/a %U;b"')
    await run('mkdir d; put /run/text d/deleted')
    await server.gluster('snapshot create any-name gv0')
    const name = (await server.gluster('snapshot list')).trim()
    await server.gluster(`snapshot activate ${name}`)
    await client.sh('rm /mnt/a*/d/deleted')
    const version = name.replace('any-name_', '@')
    await expect.poll(() => run('allinfo d'), SOON).toContain(version)
    expect(await run(`ls ${version}/d/*`)).toContain('deleted')
    expect(await run(`get ${version}/d/deleted -`)).toBe('text\n')
  })

  test('takes no write while its mount is down, even without glusterd', async () => {
    await server.stopGlusterd()
    await server.sh('umount -l /run/gluster/shares/*/mount')
    await expect(run('put /run/text lost')).rejects.toThrow('NT_STATUS')
    await expect(server.sh('cd /run/gluster/shares/*/mount; touch lost')).rejects.toThrow(
      'Read-only',
    )
    await server.startGlusterd()
    await until('the share returns', SOON.timeout, () => run('put /run/text kept'))
  })

  test('follows its volume', async () => {
    await server.gluster('volume secure gv0 on force')
    await until('the share of a secure volume', SOON.timeout, () => run('put /run/text secure'))
    await server.gluster('volume stop gv0')
    await expect(run('ls')).rejects.toThrow('BAD_NETWORK_NAME')
    expect(await server.sh('ls /run/gluster/shares')).toBe('')
    await server.gluster('volume start gv0')
    await expect.poll(() => run('get kept -'), SOON).toBe('text\n')
    await share('smb off')
    await expect(run('ls')).rejects.toThrow('BAD_NETWORK_NAME')
  })
})

describe.skipIf(skipped)('an NFS share', { timeout: STEP_MS_MAX }, () => {
  const connect = (options = {}) => new NfsClient(client).mount(server, options)

  withVolume(1, 'server1:/data/{1,2}')

  test('serves NFS 3 and 4 to its hosts, and squashes root', async () => {
    await share('nfs on hosts 10.99.0.16/28,fd00::/64,fd01::5/128,::1,::/0')
    await startGanesha(server)
    expect(await online()).toEqual([true])
    for (const version of [3, 4]) {
      const nfs = await connect({ version })
      await nfs.call('put', `/v${version}`, 'text')
      expect(await nfs.call('get', `/v${version}`)).toBe('text')
      expect(await client.sh(`stat -c %u /mnt/v${version}`)).not.toBe('0\n')
      await expect(new NfsClient(server).mount(server, { version })).rejects.toThrow(/ACCES|NOENT/)
    }
  })

  test('stands beside a read-only share of a directory', async () => {
    await client.sh('cp /run/text /mnt/a*/')
    await share('nfs on name part directory "/a %U;b" read-only hosts 0.0.0.0/0')
    expect(await shares()).toMatchObject([
      { online: true, lastingHandles: true },
      { online: true, lastingHandles: false },
    ])
    const nfs = await connect({ path: '/part' })
    expect(await nfs.call('list', '/')).toEqual(['text'])
    await expect(nfs.call('mkdir', '/new')).rejects.toThrow('EROFS')
    await expect(server.gluster('volume set gv0 features.shard on')).rejects.toThrow('shared whole')
    await share('nfs off name part')
    await expect(connect({ path: '/part' })).rejects.toThrow(/ACCES|NOENT/)
  })

  test('keeps its handles when its mount is killed, and when its volume restarts', async () => {
    const nfs = await connect()
    const file = await nfs.call<number>('open', '/v3')
    const write = (text: string) =>
      until('the handle works', SOON.timeout, () => nfs.call('write', file, text))
    await server.sh('kill -9 $(pgrep -f "shares/[n]fs-")')
    await write('kill')
    await server.gluster('volume stop gv0')
    await server.gluster('volume start gv0')
    await write('w')
    expect(await server.sh('cat /data/*/v3')).toBe('will')
  })

  // Ganesha's write verifier outlives the mount, so the client would not send the write again.
  test('has stored an acknowledged write when its mount is killed before the COMMIT', async () => {
    const nfs = await connect()
    await nfs.call('put', '/unstable', 'old')
    const file = await nfs.call<number>('open', '/unstable')
    await nfs.call('write_unstable', file, 'one')
    // The bricks resume a second after the next request, so an early acknowledgement finds them stopped.
    const bricks = '$(cat /run/gluster/vols/gv0/*.pid)'
    await server.sh(`kill -STOP ${bricks}`)
    const resumed = server.sh(`sleep 1; kill -CONT ${bricks}`)
    await nfs.call('write_unstable', file, 'two')
    const stored = await server.sh('kill -9 $(pgrep -f "shares/[n]fs-"); cat /data/*/unstable')
    await resumed
    expect(stored).toBe('two')
    await expect.poll(() => nfs.call('read', file), SOON).toBe('two')
    await nfs.call('close', file)
  })

  test('fails no call during `pool restart`, and reports a mount that hangs', async () => {
    const mountPid = () => server.sh('cat /run/gluster/shares/*.pid')
    const nfs = await connect()
    const file = await nfs.call<number>('open', '/v3')
    const before = await mountPid()
    await server.gluster('pool restart all')
    while ((await mountPid()) === before) await nfs.call('write', file, 'w')
    await nfs.call('write', file, 'w')
    await server.sh(`kill -STOP ${await mountPid()}`)
    expect(await share('status')).toContain('Its mount does not reply')
    await server.sh(`kill -CONT ${await mountPid()}`)
  })

  test('keeps a handle waiting while the brick of its file is down', async () => {
    const nfs = await connect()
    const file = await nfs.call<number>('open', '/v4')
    await share('nfs off')
    await server.sh('kill -9 $(cat /run/gluster/vols/gv0/*$(echo /data/*/v4 | cut -d/ -f3).pid)')
    await share('nfs on hosts 0.0.0.0/0')
    const [text] = await Promise.all([
      nfs.call('read', file),
      server.gluster('volume start gv0 force'),
    ])
    expect(text).toBe('text')
  })

  test('withdraws access even if Ganesha rejects its configuration', async () => {
    const nfs = await connect()
    await server.sh('echo "broken {" >> /etc/ganesha/ganesha.conf')
    expect(await share('nfs on hosts 192.0.2.1')).toContain('has not loaded the export')
    await expect(nfs.call('put', '/late', 'text')).rejects.toThrow()
  })
})

describe.skipIf(skipped)('shares in a pool', { timeout: 2 * STEP_MS_MAX }, () => {
  withVolume(3, 'replica 3 server{1,2,3}:/data/b')

  test('survive the loss of a brick, a reboot and a move, with their handles', async () => {
    // A machine's /etc does not outlast its power.
    const keepConfiguration = () =>
      server.sh(
        'for d in samba ganesha; do [ -d /data/$d ] || cp -a /etc/$d /data/; mount --bind /data/$d /etc/$d; done',
      )
    const nfsOn = `nfs on hosts ${client.address} no-root-squash`
    await keepConfiguration()
    await pool.server(2).gluster('volume share gv0 smb on users daemon server server1')
    await share(nfsOn)
    await Promise.all([startSamba(server), startGanesha(server)])
    const nfs = await new NfsClient(client).mount(server)
    await nfs.call('mkdir', '/d')
    await nfs.call('put', '/d/file', '0')
    const file = await nfs.call<number>('open', '/d/file')
    const check = async (step: number): Promise<void> => {
      expect(await nfs.call('read', file)).toBe(String(step - 1))
      await nfs.call('write', file, String(step))
      await expect
        .poll(() => run(`put /run/text smb${step}; get d/file -`), SOON)
        .toBe(String(step))
    }

    await pool.server(3).sh('kill -9 $(cat /run/gluster/vols/gv0/*.pid)')
    await check(1)

    await server.powerOff()
    await server.powerOn()
    await keepConfiguration()
    await startSamba(server)
    await server.startGlusterd()
    await server.sh(`eval "$(sed -n 's/^ExecStartPre=-//p' packaging/nfs-ganesha.conf)"`)
    await startGanesha(server)
    await nfs.mount(server)
    await check(2)

    await share(`${nfsOn} server server2`)
    await startGanesha(pool.server(2))
    await nfs.mount(pool.server(2))
    await check(3)
    expect(await shares()).toMatchObject([
      { server: 'server1', online: true },
      { server: 'server2', online: true },
    ])
    await expect(nfs.mount(server)).rejects.toThrow(/ACCES|NOENT/)
  })
})
