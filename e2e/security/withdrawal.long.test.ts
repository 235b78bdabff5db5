/** Access that is withdrawn: without quorum, across a recovery, from an authority and from a primary. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  BIN,
  poolSkipReason,
  programObstacle,
  skipReason,
  TestCertificates,
  TestPool,
  type TestServer,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

const LIMIT = { timeout: 400_000 }
const skipped =
  (poolSkipReason() ?? skipReason('withdrawal', programObstacle('curl', 'openssl'))) !== undefined

const lastLine = (text: string) => text.trim().split('\n').at(-1) ?? ''
const prints = (machine: TestServer, script: string, text: string) =>
  until(`${script} prints ${text}`, WAIT_MS, async () => {
    const output = await machine.sh(`(${script}) 2>&1 || true`)
    if (output.includes(text)) return true
    throw new Error(output)
  })
/** Mounts at /mnt/NAME with the credentials /run/NAME.pem, and returns the warnings. */
const mount = (machine: TestServer, name: string, options = 'defaults', source = 'server1:/gv0') =>
  machine.sh(`mkdir -p /mnt/${name}
    ${BIN}/mount.glusterfs ${source} /mnt/${name} -o credentials=/run/${name}.pem,${options} 2> /run/err || { cat /run/err >&2; exit 1; }
    cat /run/err`)
/** Prints the status of a request to the server's own API. */
const curl = (token: string, path: string, body?: object) =>
  `curl -s --noproxy '*' --cacert /var/lib/glusterd/api-ca.pem -o /dev/null -w '%{http_code}' --oauth2-bearer ${token} \
    ${body === undefined ? '' : `-H content-type:application/json -d '${JSON.stringify(body)}'`} https://localhost:24080/v1${path}`
const NAMED = { name: 'x', id: '11111111-1111-4111-8111-111111111111' }

describe.skipIf(skipped)('credentials', LIMIT, () => {
  let pool: TestPool
  let server: TestServer

  beforeAll(async () => {
    pool = await TestPool.create()
    server = pool.server(1)
    await server.boot()
    await server.gluster('volume create gv0 server1:/data/a force')
    await server.sh('gluster volume start gv0; gluster client create web gv0 > /run/web.pem')
  }, LIMIT.timeout)
  afterAll(() => pool?.[Symbol.asyncDispose]())

  test('warn of cleartext, which require-tls refuses', async () => {
    await expect(mount(server, 'web', 'require-tls')).rejects.toThrow('is not encrypted')
    expect(await mount(server, 'web')).toContain('data is sent in cleartext')
    await server.sh('gluster client revoke web; gluster client create web gv0 > /run/web.pem')
    expect((await server.attempt('volume secure gv0 on')).err).toContain('would be cut off')
    await server.sh('umount /mnt/web; gluster volume secure gv0 on force')
    expect(await mount(server, 'web', 'require-tls')).toBe('')
  })

  test('get a new authority while their mount stays connected', async () => {
    await server.sh(
      'cp /run/web.pem /run/old.pem; cp /var/lib/glusterd/server-credentials.pem /run/backup.pem',
    )
    await mount(server, 'backup')
    expect(await server.gluster('client authority replace')).toContain('Clients to renew: web')
    expect((await server.attempt('client authority replace')).err).toContain('being replaced')
    expect((await server.attempt('client authority retire')).err).toContain('connect again: web')
    await prints(server, 'gluster pool health', 'gluster client renew web')
    await mount(server, 'old')
    await server.sh(
      'umount /mnt/old; gluster client renew web > /run/new.pem; cp /run/new.pem /run/web.pem',
    )
    await mount(server, 'new')
    expect(await server.gluster('client authority retire --xml')).toContain('<current>ashlar-pool-')

    await prints(server, 'stat -f /mnt/backup', 'not connected')
    await expect(mount(server, 'old')).rejects.toThrow('not signed by an authority')
    expect(await server.sh('echo one > /mnt/web/f; cat /mnt/new/f')).toBe('one\n')
    const log = await server.sh('cat /var/log/glusterfs/mnt-web.log')
    expect(log.slice(log.lastIndexOf('unmounted'))).not.toContain('disconnected from the brick')
    const events = await server.gluster('event list --json')
    for (const event of ['RENEW', 'AUTHORITY_REPLACE', 'AUTHORITY_RETIRE'])
      expect(events).toContain(`CLIENT_${event}`)

    await server.gluster('client revoke web')
    for (const name of ['web', 'new'])
      await expect(server.sh(`echo > /mnt/${name}/g`)).rejects.toThrow('not connected')
    await server.sh('umount /mnt/{web,new,backup}')
  })

  test('of a client need auth.allow on a server too, unlike the server’s own', async () => {
    await server.sh(`gluster client create local gv0 > /run/local.pem; gluster volume set gv0 auth.allow 10.99.0.9
      ln -s /var/lib/glusterd/server-credentials.pem /run/own.pem`)
    await expect(mount(server, 'local')).rejects.toThrow('Authentication failed')
    await mount(server, 'own')
    await server.sh('echo > /mnt/own/g; umount /mnt/own')
  })

  test('work with GlusterFS’s TLS, whose authority and revocation list are watched', async () => {
    const files = new TestCertificates(join(server.disk, 'tls'))
    files.issue('root')
    for (const name of ['server1', 'guest']) files.issue(name, { issuer: 'root', days: 365 })
    await server.sh(`openssl x509 -in ${files.pem('server1')} > /run/leaf.pem
      gluster volume create gv1 server1:/data/b force
      gluster volume set gv1 ssl.own-cert /run/leaf.pem ssl.private-key ${files.key('server1')} ssl.ca-list ${files.pem('root')} server.ssl on client.ssl on
      gluster volume start gv1; gluster client create guest gv1 > /run/guest.pem`)
    await prints(
      server,
      'gluster pool health',
      `The authority "root" in ${files.pem('root')} expires on`,
    )
    const own = `require-tls,ssl-own-cert=${files.pem('guest')},ssl-private-key=${files.key('guest')}`
    expect(await mount(server, 'guest', own, 'server1:/gv1')).toBe('')
    await server.gluster(`volume set gv1 ssl.crl-path ${files.revoke('guest', 'root')}`)
    await prints(server, 'stat -f /mnt/guest', 'not connected')
  })
})

describe.skipIf(skipped)('revocations', LIMIT, () => {
  let pool: TestPool
  let first: TestServer
  let second: TestServer

  beforeAll(async () => {
    pool = await TestPool.create()
    ;[first, second] = (await pool.form(2)) as [TestServer, TestServer]
    await first.sh(`gluster volume create gv0 server2:/data/a force; gluster volume start gv0
      gluster volume secure gv0 on; gluster api enable`)
  }, LIMIT.timeout)
  afterAll(() => pool?.[Symbol.asyncDispose]())

  test('need no quorum, and outlast a restart without a peer', async () => {
    const token = lastLine(await first.gluster('api token create wall read-only'))
    const invitation = lastLine(await first.gluster('volume geo-replication gv0 invite'))
    const pairing = JSON.parse(
      String(Buffer.from(invitation.replace('ashlar_geo_', ''), 'base64url')),
    )
    const requests = `${curl(token, '/session')}; ${curl(pairing.token, '/geo-replication/snapshot', NAMED)}`
    await first.gluster('client create web gv0 > /run/web.pem')
    await mount(first, 'web')
    expect(await second.sh(requests)).not.toContain('401')

    await first.sh('kill -STOP $(cat /run/gluster/etcd.pid)')
    const commands = [
      'api token revoke wall',
      'client revoke web',
      'volume geo-replication gv0 revoke',
    ]
    for (const outcome of await Promise.all(commands.map(words => first.attempt(words))))
      expect(outcome).toMatchObject({ status: 0, err: expect.stringContaining('has quorum again') })
    expect(await second.sh(requests)).toBe('401401')
    await expect(first.sh('echo > /mnt/web/f')).rejects.toThrow('not connected')

    await Promise.all([first.powerOff(), second.powerOff()])
    await second.boot()
    await prints(second, requests, '401401')
    expect(await second.get('/clients')).toEqual([])
    await until('the brick runs', WAIT_MS, async () => (await second.online('gv0'))[0])
    await first.boot()
    for (const server of [first, second])
      await prints(server, 'ls /var/lib/glusterd/pool/revocations.json', 'No such file')
    expect(await second.sh(requests)).toBe('401401')
  })

  test('of the API, of authorities and of a webhook survive a recovery', async () => {
    await first.sh('gluster webhook add http://127.0.0.1:9/; gluster client create app gv0')
    const [webhook] = await first.get<{ id: string }[]>('/webhooks')
    const authority = async () =>
      (await second.get<{ current: string | null }>('/client-authority')).current
    const retired = await authority()
    await first.gluster('client renew app')
    await second.powerOff()
    await first.sh(`gluster api enable new-authority; gluster api disable; gluster --mode=script webhook delete ${webhook?.id}
      gluster client authority replace; gluster client authority retire force`)
    await first.powerOff()
    await second.boot()
    await second.gluster('pool recover')
    expect(await authority()).toBe(retired)
    await first.boot()
    await until(
      'another authority',
      WAIT_MS,
      async () => ((await authority()) ?? retired) !== retired,
    )
    expect(await second.get('/api')).toMatchObject({ enabled: false, authority: null })
    expect(await second.get('/webhooks')).toEqual([])
    expect(await second.gluster('api enable')).toContain('API: enabled')
    await first.gluster('client renew app > /run/app.pem')
    expect(await mount(first, 'app')).toBe('')
  })
})

describe.skipIf(skipped)('a secondary', LIMIT, () => {
  let pool: TestPool
  let server: TestServer
  let invitation: string
  const geo = (volume: string) => `volume geo-replication ${volume} server1::copy`

  beforeAll(async () => {
    pool = await TestPool.create()
    server = pool.server(1)
    await server.boot()
    await server.sh(`for v in one two copy; do gluster volume create $v server1:/data/$v force; gluster volume start $v; done
      gluster api enable; gluster volume secure one on`)
    invitation = lastLine(await server.gluster('volume geo-replication copy invite'))
  }, LIMIT.timeout)
  afterAll(() => pool?.[Symbol.asyncDispose]())

  test('is named if it is open and its primary is secure, and takes no API token', async () => {
    await server.gluster(`${geo('one')} accept ${invitation}`)
    expect((await server.attempt(`${geo('one')} create`)).err).toContain('volume secure copy on')
    const token = lastLine(await server.gluster('api token create wall read-only'))
    const attach = { primary: NAMED, force: true, failback: false }
    expect(await server.sh(curl(token, '/geo-replication/attach', attach))).toBe('401')
    expect(await server.sh(curl(token, '/geo-replication/snapshot', NAMED))).toBe('401')
  })

  test('shuts out its first primary, and holds the second to its quota', async () => {
    await server.gluster(`${geo('one')} start`)
    await prints(server, `gluster ${geo('one')} status`, 'Active')
    await server.gluster(`${geo('two')} accept ${invitation}`)
    expect((await server.attempt(`${geo('two')} create force`)).err).toContain('one, is shut out')
    await prints(server, `gluster ${geo('one')} status`, 'replaced or revoked')
    await server.sh(`gluster ${geo('one')} stop; gluster ${geo('two')} start
      gluster volume quota copy enable; gluster volume quota copy limit-usage / 1MB`)
    const root = await server.mount('two')
    writeFileSync(join(root, 'small'), 'second')
    await prints(server, 'cat /data/copy/small', 'second')
    await server.sh('head -c 4M /dev/urandom > /mnt/large')
    await prints(server, `gluster ${geo('two')} status detail`, 'quota exceeded')
    await server.sh('umount /mnt')
    expect((await server.attempt('volume secure two on force')).err).toContain(
      'volume secure copy on',
    )
  })
})
