import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { requireCompatibleEtcd } from '../etcd-versions.ts'
import { findEtcd } from './program.ts'

function etcdOf(version: string): string {
  const directory = mkdtempSync(join(tmpdir(), 'ashlar-etcd-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  writeFileSync(join(directory, 'etcd'), `#!/bin/sh\necho 'etcd Version: ${version}'\n`, {
    mode: 0o755,
  })
  return join(directory, 'etcd')
}

test.each([
  ['3.3.25', /has version 3.3.25.* version 3.4 or later/],
  ['unknown', /prints no version/],
])('etcd %s cannot run a pool', async (version, message) => {
  expect((await findEtcd(etcdOf(version))).obstacle).toMatch(message)
})

test("a new server needs the pool's oldest etcd or the next", async () => {
  const peer = { uuid: 'b', hostnames: ['server2'] }
  const pool = {
    settings: { etcdProgram: etcdOf('3.6.4') },
    state: { serverId: 'a', definition: { peers: new Map([['b', peer]]) } },
    links: { all: () => [{ peer, etcdVersion: '3.5.16' }] },
    etcd: {},
  } as never
  for (const version of ['3.5.0', '3.6.9']) await requireCompatibleEtcd(pool, 'server3', version)
  for (const version of ['3.4.23', '3.7.1']) {
    await expect(requireCompatibleEtcd(pool, 'server3', version)).rejects.toThrow(
      `server3 has etcd ${version}, but server2 has 3.5.16, this server has 3.6.4.`,
    )
  }
})
