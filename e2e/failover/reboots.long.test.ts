// Three Debian roots with the .deb, under their own systemd. Needs root, debootstrap and systemd-nspawn.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Container, skipReason, TestPool, until, WAIT_MS } from '@ashlar/testkit'
import { describe, expect, onTestFinished, test } from 'vitest'
import { buildDeb, containerOf, createImage, systemdObstacle } from '../support/systemd-servers.ts'
import { startWriter } from '../support/writer.ts'

const reason = skipReason('reboots', systemdObstacle())

describe.skipIf(reason !== undefined)('servers under systemd', () => {
  test('reboot in turn, and a writer notices nothing', { timeout: 1_500_000 }, async () => {
    const scratch = mkdtempSync(join(tmpdir(), 'ashlar-reboots-'))
    onTestFinished(() => rmSync(scratch, { recursive: true, force: true }), 300_000)
    const image = await createImage(await buildDeb(scratch))
    await using pool = await TestPool.create()
    await using one = await containerOf(pool.server(1), image)
    await using two = await containerOf(pool.server(2), image)
    await using three = await containerOf(pool.server(3), image)
    const servers = [one, two, three]
    const client = pool.server(4)
    await Promise.all([client.powerOn(), ...servers.map(server => server.boot())])
    await one.sh(`gluster peer probe server2; gluster peer probe server3
      gluster volume create gv0 replica 3 server{1,2,3}:/data/gv0 force; gluster volume start gv0`)
    await client.sh('glusterfs -s server1 --volfile-id gv0 /mnt')
    const writer = startWriter(client)
    const recovered = (server: Container) =>
      until('the server has recovered', WAIT_MS, async () =>
        /healed: yes\n.*can stop: yes/.test(
          await server.sh('gluster peer maintenance localhost status'),
        ),
      )

    const brick = await two.sh('pidof glusterfsd')
    expect(await two.sh('systemctl restart glusterd; pidof glusterfsd')).toBe(brick)
    await recovered(two)
    await two.sh(`kill -KILL ${brick}`)
    await until('the journal names the brick', WAIT_MS, () =>
      two.sh("journalctl -u glusterd -p err | grep 'Brick server2:/data/gv0 is offline'"),
    )
    await two.sh('gluster volume start gv0 force')
    await recovered(two)

    for (const server of servers) {
      await server.shutDown()
      await writer.progress()
      await server.boot()
      await recovered(server)
    }
    const { names, errors, slowestMs } = await writer.stop()
    process.stdout.write(`${names.length} files; the slowest took ${slowestMs} ms\n`)
    expect(errors).toEqual([])
    expect(await client.sh('cat /var/log/glusterfs/*.log')).not.toContain('ping-timeout')

    // After a shutdown of all, a mount waits for the second replica.
    await client.sh('umount /mnt')
    for (const server of servers) await server.shutDown()
    await three.boot()
    expect(await three.sh('journalctl -b -1 -u glusterd -u glusterfsd')).not.toMatch(
      /timed out|Failed/,
    )
    const read = client.sh('glusterfs -s server3 --volfile-id gv0 /mnt; wc -c < /mnt/file-0')
    await two.boot()
    expect(await read).toBe('6000\n')
  })
})
