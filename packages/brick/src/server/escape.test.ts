/**
 * Names by which a client could reach what lies outside of the brick, or what the brick keeps for itself:
 * nothing of it is read or changed.
 */

import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { scratchParent, SocketBrick, type TestVolume } from '@ashlar/testkit'
import { lgetxattr } from '@ashlar/sys'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { posix } from '../storage/posix/index.ts'

let home: string
let brick: SocketBrick

beforeEach(async () => {
  home = mkdtempSync(join(scratchParent(), 'ashlar-escape-'))
  mkdirSync(join(home, 'brick'))
  writeFileSync(join(home, 'secret'), 'of the server')
  brick = await SocketBrick.start({ layers: [[posix, { directory: join(home, 'brick') }]] })
})

afterEach(async () => {
  await brick.stop()
  rmSync(home, { recursive: true, force: true })
})

const ATTEMPTS: Readonly<Record<string, (client: TestVolume, name: string) => Promise<unknown>>> = {
  lookup: (client, name) => client.lookup(`/${name}`),
  'lookup below it': (client, name) => client.lookup(`/${name}/secret`),
  mkdir: (client, name) => client.mkdir(`/${name}/made`),
  create: (client, name) => client.write(`/${name}/made`, 'x'),
  unlink: (client, name) => client.unlink(`/${name}/secret`),
  'rename to it': (client, name) => client.rename('/file', `/${name}`),
  'rename below it': (client, name) => client.rename('/file', `/${name}/made`),
  link: (client, name) => client.link('/file', `/${name}/made`),
  symlink: (client, name) => client.symlink(`/${name}/made`, 'x'),
  listing: (client, name) => client.names(`/${name}`),
}

test.each(['..', '..\0x', '.\0', '.glusterfs', '.glusterfs\0x'])(
  'the name %j does not resolve',
  async name => {
    const owner = await brick.mount()
    await owner.write('/file', 'kept')
    const inside = readdirSync(join(home, 'brick')).toSorted()
    for (const [what, attempt] of Object.entries(ATTEMPTS)) {
      // Who sends what no client sends may lose his connection.
      const client = await brick.mount()
      const reply = await attempt(client, name).catch(() => ({ ok: false }))
      expect(reply, what).toMatchObject({ ok: false })
    }
    expect(readdirSync(home).toSorted()).toEqual(['brick', 'secret'])
    expect(readFileSync(join(home, 'secret'), 'utf8')).toBe('of the server')
    for (const key of ['trusted.gfid', 'user.trusted.gfid']) expect(lgetxattr(home, key)).toBe(-61)
    expect(readdirSync(join(home, 'brick')).toSorted()).toEqual(inside)
    expect(await owner.read('/file')).toBe('kept')
  },
)

test('an extended attribute of the brick is not changed by a name that ends early', async () => {
  const owner = await brick.mount()
  const { gfid } = await owner.write('/file', 'kept')
  const client = await brick.mount()
  const reply = await client.setxattr('/file', { 'trusted.gfid\0x': Buffer.alloc(16, 1) })
  expect(reply.ok).toBe(false)
  expect((await (await brick.mount()).stat('/file')).gfid).toBe(gfid)
})
