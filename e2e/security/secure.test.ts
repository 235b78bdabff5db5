/** A secure volume on one server: credentials, read-only clients and revocation. */

import { BIN, poolSkipReason, TestPool, type TestServer } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

const mount = (options = 'defaults') => `${BIN}/mount.glusterfs server1:/gv0 /mnt -o ${options}`

describe.skipIf(poolSkipReason() !== undefined)('a secure volume', () => {
  let pool: TestPool
  let server: TestServer
  let client: TestServer

  async function create(name: string, words: string): Promise<string> {
    const credentials = await server.gluster(`client create ${name} ${words}`)
    await client.sh(`printf %s '${credentials}' > /run/${name}.pem`)
    return `credentials=/run/${name}.pem`
  }

  beforeAll(async () => {
    pool = await TestPool.create()
    ;[server, client] = [pool.server(1), pool.server(2)]
    await Promise.all([server.boot(), client.powerOn()])
    await server.gluster('volume create gv0 replica 2 server1:/data/a server1:/data/b force')
    await server.gluster('volume start gv0')
  })
  afterAll(() => pool?.[Symbol.asyncDispose]())

  test('cuts off a client without credentials only with force', async () => {
    await client.sh(`${mount()}; echo one > /mnt/f`)
    expect((await server.attempt('volume secure gv0 on')).err).toContain(`${client.address} (fuse)`)
    await server.gluster('volume secure gv0 on force')
    await expect(client.sh('echo two > /mnt/g')).rejects.toThrow('not connected')
    await expect(client.sh(`umount /mnt; ${mount()}`)).rejects.toThrow('credentials=FILE')
  })

  test('serves a client until it is revoked', async () => {
    const credentials = await create('web1', 'gv0')
    await client.sh(`${mount(credentials)}; echo two >> /mnt/f`)
    expect(await server.gluster('volume status gv0 clients')).toMatch(/ yes +web1$/m)
    expect((await server.attempt('client revoke web1')).err).toBe('')
    await expect(client.sh('echo three > /mnt/g')).rejects.toThrow('not connected')
    await expect(client.sh(`umount /mnt; ${mount(credentials)}`)).rejects.toThrow('are revoked')
  })

  test('lets a read-only client of the library only read', async () => {
    await create('reader', 'gv0 read-only')
    const options = { server: 'server1', volume: 'gv0', credentials: '/run/reader.pem' }
    const output = await client.sh(`node --input-type=module -e '
      const volume = await (await import("ashlar")).connect(${JSON.stringify(options)})
      const changes = [() => volume.appendFile("/f", "x"), () => volume.unlink("/f"), () => volume.mkdir("/d")]
      for (const change of changes) await change().catch(({ code }) => console.log(code))
      console.log(String(await volume.readFile("/f")).trim())
      await volume[Symbol.asyncDispose]()'`)
    expect(output).toBe('EROFS\nEROFS\nEROFS\none\ntwo\n')
  })
})
