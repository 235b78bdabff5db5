/** Snapshots as a client on another machine sees them: below `.snaps`, and mounted by themselves. */

import { existsSync } from 'node:fs'
import {
  BIN,
  poolSkipReason,
  skipReason,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

const GLUSTERFS = '/usr/sbin/glusterfs'
const AS_USER = 'setpriv --reuid 1000 --regid 1000 --clear-groups'

describe.skipIf(poolSkipReason() !== undefined)('a client of snapshots', () => {
  let pool: TestPool
  let server: TestServer
  let client: TestServer

  const mount = (source: string, name: string, options = 'defaults') =>
    client.sh(
      `mkdir -p /mnt/${name}; ${BIN}/mount.glusterfs server1:/${source} /mnt/${name} -o ${options}`,
    )
  const output = (script: string) => client.sh(`(${script}) 2>&1 || true`)
  const prints = (script: string, text: string) =>
    until(`${script} prints ${text}`, WAIT_MS, async () => (await output(script)).includes(text))

  beforeAll(async () => {
    pool = await TestPool.create()
    ;[server, client] = [pool.server(1), pool.server(2)]
    await Promise.all([server.boot(), client.powerOn()])
    await server.gluster('volume create gv0 replica 2 server1:/data/a server1:/data/b force')
    await server.gluster('volume start gv0')
    await mount('gv0', 'live', 'acl')
    await client.sh(`cd /mnt/live; mkdir -p d/e; echo old > d/e/f; ln d/e/f d/link
      for n in opened left tenants; do mkdir -p $n/d; echo $n > $n/d/f; chmod 700 $n; done
      mkdir -p $'open\\xff/é'; echo open > $'open\\xff/é/f'
      echo x > denied; setfacl -m u:1000:- denied; echo granted > granted; chmod 600 granted; setfacl -m u:1000:r granted`)
    await server.gluster('snapshot create s1 gv0 no-timestamp')
    await server.gluster('snapshot activate s1')
    await client.sh('echo new > /mnt/live/d/e/f; mkdir /mnt/live/later')
    await server.gluster('volume set gv0 features.uss on')
    await prints('ls /mnt/live/.snaps', 's1')
  })
  afterAll(() => pool?.[Symbol.asyncDispose]())

  test('restores a file over the live one, and obeys the ACLs', async () => {
    expect(await output('cd /mnt/live/d/e; cp .snaps/s1/f f; diff f .snaps/s1/f; cat f')).toBe(
      'old\n',
    )
    expect(await output(`${AS_USER} cat /mnt/live/.snaps/s1/{granted,denied}`)).toMatch(
      /^granted\n.*Permission denied/,
    )
    expect(await output('touch /mnt/live/.snaps/s1/new')).toContain('Read-only file system')
  })

  test('obeys the directories above, except those above a subdirectory mount', async () => {
    await client.sh('cd /mnt/live; chmod 755 opened; mv left/d moved')
    for (const path of ['/mnt/live/opened/d', '/mnt/live/moved']) {
      await client.sh(`${AS_USER} cat ${path}/f; stat ${path}/.snaps/s1`)
      expect(await output(`${AS_USER} cat ${path}/.snaps/s1/f`)).toContain('Permission denied')
      expect(await output(`${AS_USER} ls ${path}/.snaps/s1`)).toContain('Permission denied')
    }
    expect(await output('cat /mnt/live/moved/.snaps/s1/f')).toBe('left\n')
    expect(await output(`${AS_USER} cat /mnt/live/$'open\\xff/é'/.snaps/s1/f`)).toBe('open\n')
    await mount('gv0/tenants/d', 'tenant')
    expect(await output(`${AS_USER} cat /mnt/tenant/.snaps/s1/f; umount /mnt/tenant`)).toBe(
      'tenants\n',
    )
  })

  test('reads through a subdirectory mount and the library', async () => {
    await mount('gv0/d', 'sub')
    expect(await output('cat /mnt/sub/.snaps/s1/e/f; umount /mnt/sub')).toBe('old\n')
    const read = await client.sh(`node --input-type=module -e '
      for (const [volume, path] of [["gv0", "/d/.snaps/s1/link"], ["/snaps/s1/gv0", "/d/link"]]) {
        const files = await (await import("ashlar")).connect({ server: "server1", volume })
        process.stdout.write(await files.readFile(path))
        await files[Symbol.asyncDispose]()
      }'`)
    expect(read).toBe('old\nold\n')
  })

  test.skipIf(
    skipReason('GlusterFS', existsSync(GLUSTERFS) ? undefined : 'it is not installed') !==
      undefined,
  )("may be GlusterFS's", async () => {
    const read = await client.sh(`mkdir /mnt/a /mnt/b
      ${GLUSTERFS} -s server1 --volfile-id gv0 /mnt/a
      ${GLUSTERFS} -s server1 --volfile-id /snaps/s1/gv0 /mnt/b
      diff -r /mnt/a/.snaps/s1 /mnt/b; cat /mnt/a/d/.snaps/s1/link; umount /mnt/a /mnt/b`)
    expect(read).toBe('old\n')
  })

  test('sees snapshots come and go', async () => {
    expect(await output('ls /mnt/live/later/.snaps')).toBe('')
    await server.gluster('snapshot create s2 gv0 no-timestamp')
    await server.gluster('snapshot activate s2')
    expect(await output('ls /mnt/live/later/.snaps')).toBe('s2\n')
    await server.gluster('snapshot delete s2')
    expect(await output('ls /mnt/live/.snaps')).toBe('s1\n')
  })

  test('keeps the live volume while the daemon hangs, and .snaps returns with the daemon', async () => {
    const status = await server.gluster('volume status gv0 snapd')
    const pid = /Snapshot Daemon on localhost +\d+ +0 +Y +(\d+)/.exec(status)?.[1]
    await server.sh(`kill -STOP ${pid}`)
    expect(
      await output('cd /mnt/live; echo a > d/g; ls -lR > /dev/null; rm d/g; echo served'),
    ).toBe('served\n')
    await server.sh(`kill -KILL ${pid}`)
    await prints('cat /mnt/live/.snaps/s1/d/e/f', 'old')
    await until('the exit is an event', WAIT_MS, async () =>
      (await server.gluster('event list')).includes('snapd-gv0 has exited'),
    )
  })

  test("follows the volume's access rules, also for a snapshot that is mounted", async () => {
    await mount('snaps/s1/gv0', 'frozen')
    await server.gluster(`volume set gv0 auth.reject ${client.address}`)
    await prints('ls /mnt/live/.snaps/s1', 'not connected')
    await prints('stat -f /mnt/frozen', 'not connected')
    await server.gluster('volume reset gv0 auth.reject')
    await client.sh('umount /mnt/frozen /mnt/live')
  })

  test('needs the credentials of a secure volume, until they are revoked', async () => {
    await server.gluster('volume secure gv0 on force')
    await expect(mount('snaps/s1/gv0', 'frozen')).rejects.toThrow('credentials=FILE')
    await client.sh(`printf %s '${await server.gluster('client create web1 gv0')}' > /run/web1.pem`)
    await mount('gv0', 'live', 'credentials=/run/web1.pem')
    await mount('snaps/s1/gv0', 'frozen', 'credentials=/run/web1.pem')
    expect(await output('cat /mnt/live/.snaps/s1/d/link /mnt/frozen/d/link')).toBe('old\nold\n')
    expect((await server.attempt('client revoke web1')).err).toBe('')
    expect(await output('cat /mnt/live/.snaps/s1/granted')).toContain('not connected')
    expect(await output('cat /mnt/frozen/granted')).toContain('not connected')
  })
})
