/** `ashlar report` and `volume activity` in a pool of three. */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { VolumeActivity } from '@ashlar/contract'
import { poolSkipReason, TestPool, type TestServer } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

describe.skipIf(poolSkipReason() !== undefined)(
  'the diagnosis of a pool',
  { timeout: 180_000 },
  () => {
    let pool: TestPool
    let one: TestServer
    let two: TestServer
    let three: TestServer
    let reports = 0
    beforeAll(async () => {
      pool = await TestPool.create()
      ;[one, two, three] = (await pool.form(3)) as [TestServer, TestServer, TestServer]
      await one.settled(3, 3)
      await one.sh(
        'gluster volume create gv0 replica 3 server{1,2,3}:/data/gv0; gluster volume start gv0',
      )
    }, 240_000)
    afterAll(() => pool?.[Symbol.asyncDispose]())

    /** The command's output, and the archive's files as GNU tar unpacks them. */
    async function report(flags = '') {
      const home = `/data/report${++reports}`
      const output = await one.sh(`mkdir ${home}; cd ${home}; ashlar report ${flags} 2>&1
      mkdir files; tar -C files --strip-components 1 -xzf ashlar-report-*.tar.gz`)
      const root = join(one.disk, home, 'files')
      const entries = readdirSync(root, { recursive: true, withFileTypes: true }).filter(each =>
        each.isFile(),
      )
      const paths = entries.map(each => join(each.parentPath, each.name))
      return {
        output,
        files: new Map(
          paths.map(path => [path.slice(root.length + 1), readFileSync(path, 'utf8')]),
        ),
      }
    }

    test('activity lists each client once, and the busy one before one that has written more', async () => {
      const [idle, busy] = [await pool.client('gv0'), await pool.client('gv0', { number: 2 })]
      await idle.sh('dd if=/dev/zero of=/mnt/large bs=1M count=50 conv=fsync status=none')
      await busy.sh(`(while [ ! -e /run/stop ]; do echo x > /mnt/small; done) >/dev/null 2>&1 &`)
      const { activity } = JSON.parse(await two.gluster('volume activity gv0 --json')) as {
        activity: VolumeActivity
      }
      const text = await two.gluster('volume activity gv0 seconds 1')
      await busy.sh('touch /run/stop')
      const mounts = activity.clients.filter(({ process }) => process === 'fuse')
      expect(mounts.map(({ address }) => address)).toEqual([busy.address, idle.address])
      expect(mounts[0]?.operationsPerSecond).toBeGreaterThan(mounts[1]!.operationsPerSecond)
      expect(activity.bricks.map(({ latencyMs }) => latencyMs! > 0)).toEqual([true, true, true])
      expect(text).toMatch(/^server3:\/data\/gv0 .* ms/m)
      await Promise.all([idle.powerOff(), busy.powerOff()])
    })

    test('a report has the files of every server, and none of the planted credentials', async () => {
      const lastLine = async (words: string) =>
        (await one.gluster(words)).trim().split('\n').at(-1)!
      await one.sh(`gluster api enable; gluster client create web gv0; gluster volume secure gv0 on force
      gluster volume set gv0 user.backup-password planted-option
      gluster alert add slack http://127.0.0.1:9/planted-chat
      echo planted-smtp | gluster alert add mail a@b server 127.0.0.1:9 user u password-file -`)
      const keys = await one.sh(
        `grep -rahzoP -- '-----BEGIN [A-Z ]*PRIVATE KEY-----(\\n|\\\\+n)\\K[\\w+/]{64}' /var/lib/glusterd`,
      )
      const secrets = [
        ...['planted-option', 'planted-chat', 'planted-smtp', 'planted-hook'],
        await lastLine('api token create reader read-only'),
        await lastLine('webhook add http://127.0.0.1:9/planted-hook'),
        (await one.sh(`sed -n 's/^password=//p' /var/lib/glusterd/vols/gv0/info`)).trim(),
        ...new Set(keys.split('\0').filter(Boolean)),
      ]
      expect(secrets.length).toBeGreaterThan(9)
      const leaked = secrets.map(each =>
        each
          .replace('planted-chat', 'http://127.0.0.1:9/$&')
          .replace('planted-hook', 'http://127.0.0.1:9/$&'),
      )
      await two.sh(`cd /var/log/glusterfs; printf '%s\\n' '${leaked.join("' '")}' > leak.log
      find /var/lib/glusterd -name '*.pem' -exec cat {} + >> leak.log
      echo planted-link > /run/key; ln -s /run/key link.log`)
      const { files } = await report()
      expect([...files.keys()]).toEqual(
        expect.arrayContaining([
          ...['health', 'status', 'events', 'definition'].map(name => `pool/${name}.json`),
          ...['server1', 'server2', 'server3'].flatMap(server =>
            [
              'versions.json',
              'doctor.txt',
              'statedumps/data-gv0.txt',
              'logs/glusterd.log',
              'logs/bricks/data-gv0.log',
            ].map(name => `servers/${server}/${name}`),
          ),
          'servers/server2/logs/leak.log',
        ]),
      )
      for (const [name, text] of files) {
        expect([name, [...secrets, 'planted-link'].filter(each => text.includes(each))]).toEqual([
          name,
          [],
        ])
        if (name.endsWith('.json')) JSON.parse(text)
      }
      expect(files.get('servers/server3/doctor.txt')).toContain('3 server(s), with quorum')
      expect(files.get('servers/server3/logs/bricks/data-gv0.log')).not.toContain(
        'no effect in Ashlar',
      )
      expect(await three.sh('ls /run/gluster')).not.toContain('.dump.')
    })

    test('a report keeps its limit, and names the server that is down', async () => {
      await three.powerOff()
      await two.sh('seq 1000000 > /var/log/glusterfs/long.log')
      const { output, files } = await report('--max-size 1MB')
      for (const text of [output, files.get('README.txt')])
        expect(text).toContain('Not reached: servers/server3')
      expect(files.get('README.txt')).toContain('servers/server2/logs/long.log has only its end.')
      expect(files.get('servers/server2/logs/long.log')).toMatch(/\n1000000\n$/)
      expect([...files.values()].join('').length).toBeLessThan(1024 ** 2)
    })

    test("without glusterd, a report has this machine's logs", async () => {
      await one.stopGlusterd()
      const { output, files } = await report()
      expect(output).toContain('glusterd does not reply')
      expect(
        [...files.keys()].filter(name => /(glusterd\.log|doctor\.txt)$/.test(name)),
      ).toHaveLength(2)
      expect(await one.sh('ashlar report --output /run/small --max-size 1.500MB 2>&1')).toContain(
        'is read as 1.5 MB',
      )
      await expect(one.sh('ashlar report --output /etc/hosts')).rejects.toThrow('EEXIST')
    })
  },
)
