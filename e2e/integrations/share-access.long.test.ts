// Who can use a share, and how it stays up, with Debian's Samba and NFS-Ganesha and real clients.
import { createInterface } from 'node:readline'
import type { SharesView } from '@ashlar/contract'
import {
  gatewaySkipReason,
  killGanesha,
  NfsClient,
  smb,
  startGanesha,
  startSamba,
  TestPool,
  type TestServer,
  until,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'

const STEP_MS_MAX = 300_000
const SOON = { timeout: 90_000, interval: 300 }

describe.skipIf(gatewaySkipReason() !== undefined)('shares', { timeout: STEP_MS_MAX }, () => {
  let pool: TestPool
  let server: TestServer
  let client: TestServer

  const share = (words: string) => server.sh(`gluster volume share gv0 ${words} 2>&1`)
  const view = async (name: string) =>
    (await server.get<SharesView>('/volumes/gv0/shares')).shares.find(each => each.name === name)
  const run = (commands: string, name = 'gv0') => smb(client, `//server1/${name}`, commands)

  /** One connection for the rest of the test. A call resolves with the output of its commands. */
  function session(name: string) {
    const child = client.machine.spawn('sh', [
      '-c',
      `exec stdbuf -i0 -oL smbclient //server1/${name} -U daemon%secret 2>&1`,
    ])
    onTestFinished(() => void child.stdin.end())
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
    return async (commands: string) => {
      child.stdin.write(`${commands}\npwd\n`)
      let output = ''
      for (let line; (line = await lines.next()).done !== true; output += line.value)
        if (line.value.includes('Current directory is')) return output
      throw new Error(`smbclient has exited: ${output}`)
    }
  }

  beforeAll(async () => {
    pool = await TestPool.create()
    await pool.form(1)
    server = pool.server(1)
    await server.gluster('volume create gv0 server1:/data/{1,2} force')
    await server.gluster('volume start gv0')
    client = await pool.client('gv0')
    await client.sh('chmod 777 /mnt; mkdir -m 777 /mnt/{projects,media}; echo text > /run/text')
    await share('smb on users daemon')
    await share('smb on users daemon name projects directory /projects')
  }, STEP_MS_MAX)
  afterAll(() => pool[Symbol.asyncDispose](), STEP_MS_MAX)

  test('a Samba that is not running is one problem, whose remedy names the server', async () => {
    try {
      await expect
        .poll(() => server.gluster('pool health'), SOON)
        .toMatch(/\nRemedy: ssh server1 systemctl enable --now smbd\nConsequences:\n.* projects /)
    } finally {
      await startSamba(server)
    }
  })

  test.each(['on', 'off'])(
    'with name-search %s, two SMB shares respect the share mode of an open',
    async value => {
      await share(`smb on users daemon name-search ${value}`)
      await run(`put /run/text Budget-${value}`, 'projects')
      const holder = session('gv0')
      expect(await holder(`open projects/BUDGET-${value}`)).not.toContain('NT_STATUS')
      await expect(run(`del budget-${value}`, 'projects')).rejects.toThrow('SHARING_VIOLATION')
    },
  )

  test('SMB stores long names and large resource forks', async () => {
    await run(`put /run/text ${'n'.repeat(255)}; put /run/text ${'資'.repeat(80)}`)
    await client.sh('head -c 100000 /dev/urandom > /run/fork')
    await run(
      'put /run/text font; put /run/fork font:AFP_Resource; get font:AFP_Resource /run/back',
    )
    await client.sh('cmp /run/fork /run/back')
  })

  test('SMB deletes a folder with resource forks', async () => {
    await run('mkdir forks; put /run/text forks/a; put /run/text forks/a:AFP_Resource')
    await run('deltree forks')
    await client.sh('test ! -e /mnt/forks')
  })

  test('the removal of a folder over SMB deletes nothing that the share hides', async () => {
    await client.sh('mkdir -m 777 /mnt/hidden /mnt/hidden/._d; echo kept > /mnt/hidden/._d/f')
    await expect(run('rmdir hidden')).rejects.toThrow('DIRECTORY_NOT_EMPTY')
    expect(await client.sh('cat /mnt/hidden/._d/f')).toContain('kept')
  })

  test('SMB deletes a name of 253 bytes, and a longer one only with `fruit off`', async () => {
    const cycle = (bytes: number) =>
      run(`put /run/text ${'d'.repeat(bytes)}; del ${'d'.repeat(bytes)}`)
    await cycle(253)
    await expect(cycle(255)).rejects.toThrow('OBJECT_NAME_INVALID')
    await share('smb on users daemon fruit off')
    await cycle(255)
    await share('smb on users daemon fruit on')
  })

  test("a share cannot require encryption that the operator's smb.conf forbids", async () => {
    await share('smb on users daemon name sealed encrypt on')
    await server.sh(`sed -i '1i [global]\\nserver smb encrypt = off' /etc/samba/smb.conf`)
    expect(await view('sealed')).toMatchObject({
      online: false,
      reason: expect.stringContaining('server smb encrypt = off'),
    })
    expect((await server.attempt('volume share gv0 smb on users daemon encrypt on')).err).toContain(
      'server smb encrypt = off',
    )
    await server.sh('sed -i 1,2d /etc/samba/smb.conf')
    await share('smb off name sealed')
  })

  test('SMB lets a client cache a file only with `leases on`', async () => {
    const script = `
from samba import credentials
from samba.samba3 import libsmb_samba_internal as smb, param
import subprocess
lp = param.get_context(); lp.load('/etc/samba/smb.conf')
user = credentials.Credentials(); user.guess(lp); user.set_username('daemon'); user.set_password('secret')
connection = smb.Conn('127.0.0.1', 'gv0', lp=lp, creds=user)
# CreateFlags requests a batch oplock.
connection.create('cached', CreateFlags=6, DesiredAccess=3, ShareAccess=7, CreateDisposition=3)
subprocess.run(['smbstatus', '--locks'])`
    const granted = () => server.sh(`/usr/bin/python3 - <<'END' | grep cached\n${script}\nEND`)
    await share('smb on users daemon leases on')
    expect(await granted()).toContain('BATCH')
    await share('smb on users daemon leases off')
    expect(await granted()).toMatch(/RDWR +NONE/)
  })

  test('a hanging mount on the server keeps no SMB client out', async () => {
    const script = `mkdir /run/hung; exec 7<>/dev/fuse
      mount -i -t fuse -o fd=7,rootmode=40000,user_id=0,group_id=0,allow_other hung /run/hung
      timeout 20 smbclient //127.0.0.1/gv0 -U daemon%secret -c 'put /etc/hosts beside' 7>&- && echo stored
      exec 7>&-; umount -l /run/hung`
    expect(await server.sh(script)).toContain('stored')
  })

  test.each([
    ['/projcets', 'is not found'],
    ['/projects/plan', 'is not a directory'],
  ])('a refused change to %s disturbs no client', async (directory, reason) => {
    const connected = session('projects')
    await connected('put /run/text plan')
    expect(
      await server.attempt(
        `volume share gv0 smb on users daemon name projects directory ${directory}`,
      ),
    ).toMatchObject({ status: 1, err: expect.stringContaining(reason) })
    expect(await connected('ls plan')).not.toContain('NT_STATUS')
    expect(await server.sh('ls /run/gluster/shares')).not.toContain('trial')
  })

  test('lists are read as people type them, and an unknown user causes a warning', async () => {
    const output = await share(`smb on name 'data$' users daemon, deamon hosts 'server1 10.99.*'`)
    expect(output).toMatch(/does not know the user 'deamon'/)
    expect(await view('data$')).toMatchObject({
      users: ['daemon', 'deamon'],
      hosts: [server.address, '10.99.0.0/16'],
    })
    await run('ls', 'data$')
    await share(`smb off name 'data$'`)
  })

  test("the status shows Ganesha's grace period, and NFS 4 sends numeric owners", async () => {
    await share('nfs on name media directory /media hosts 10.99.0.0/16')
    await startGanesha(server, undefined, { grace: true })
    expect(await share('nfs status')).toMatch(/grace period .* \d+ s more/)
    await client.sh('install -o daemon /run/text /mnt/media/owned')
    const nfs = await new NfsClient(client).mount(server, { path: '/media', version: 4 })
    expect(await nfs.call('stat', '/owned')).toMatchObject({ uid: 1 })
    await killGanesha(server)
    await startGanesha(server)
    expect(await share('nfs status')).not.toContain('grace')
  })

  test('a user of an NFS host can act as another only with `privileged-ports off`', async () => {
    await client.sh('install -o 1000 -m 600 /run/text /mnt/media/private')
    const read = (version: number, user = 'setpriv --reuid 65534 --regid 65534 --clear-groups') =>
      client.sh(`${user} nfs-cat 'nfs://server1/media/private?uid=1000&version=${version}'`)
    for (const version of [3, 4]) {
      expect(await read(version, '')).toBe('text\n')
      await expect(read(version)).rejects.toThrow()
    }
    await share('nfs on name media directory /media hosts 10.99.0.0/16 privileged-ports off')
    await expect.poll(() => read(3), SOON).toBe('text\n')
    expect(await share('nfs status')).toContain('can impersonate the others')
  })

  test('an NFS share follows its path when its directory is deleted and restored', async () => {
    await client.sh('rm -r /mnt/media')
    await expect
      .poll(() => view('media'), SOON)
      .toMatchObject({
        online: false,
        reason: expect.stringContaining('is not found'),
      })
    await client.sh('mkdir /mnt/media; cp /run/text /mnt/media/restored')
    await expect.poll(() => client.sh('nfs-cat nfs://server1/media/restored'), SOON).toBe('text\n')
  })

  test('an SMB share follows its path when its directory is renamed away', async () => {
    await client.sh(
      'mv /mnt/projects /mnt/old; mkdir -m 777 /mnt/projects; touch /mnt/projects/new',
    )
    await until('the share has the new directory', SOON.timeout, () => run('ls new', 'projects'))
    await run('put /run/text later', 'projects')
    expect(await server.sh('ls /data/*/*/later')).toMatch(/^\S+\/projects\/later\n$/)
  })

  test('a share is offline while no brick can be read', async () => {
    await server.sh('kill -9 $(cat /run/gluster/vols/gv0/*-1.pid)')
    await expect.poll(() => server.online('gv0'), SOON).toEqual([false, true])
    expect(await view('projects')).toMatchObject({ online: true })
    await server.sh('kill -9 $(cat /run/gluster/vols/gv0/*-2.pid)')
    await expect.poll(async () => (await view('gv0'))?.reason, SOON).toContain('from the bricks')
    await server.gluster('volume start gv0 force')
    await expect.poll(() => view('gv0'), SOON).toMatchObject({ online: true })
  })

  test('commands, protection and the doctor name the shares of a secure volume', async () => {
    const open = 'NFS share media admits 10.99.0.0/16 without credentials'
    const protection = () => server.sh('gluster volume protection gv0 | grep ^Access')
    const doctor = () => server.sh(`ashlar doctor | grep -E '^\\w+ +access' || true`)
    expect(await server.sh('gluster volume secure gv0 on force 2>&1')).toContain(open)
    expect(await share('nfs on name media directory /media hosts 10.99.0.0/16')).toContain(open)
    for (const text of [await share('status'), await protection(), await doctor()])
      expect(text).toContain(open)
    expect(await doctor()).toMatch(/^warn/i)

    await share('nfs off')
    await share('smb off')
    await share('smb on users daemon')
    expect(await doctor()).toMatch(/^ok.*SMB share gv0 .*encrypted/i)
    await run('ls')
    await expect(
      client.sh('smbclient //server1/gv0 -U daemon%secret -m SMB2_10 -c ls >&2'),
    ).rejects.toThrow('ACCESS_DENIED')
  })
})
