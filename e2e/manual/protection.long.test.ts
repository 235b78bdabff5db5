/** Runs the commands of "First steps" and of each page under the README's "Protect against" on one volume. */

import { readFileSync } from 'node:fs'
import { diskPoolSkipReason, TestPool, type TestServer, until, WAIT_MS } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { blocksOf } from '../support/manual.ts'

const README = readFileSync(new URL('../../README.md', import.meta.url), 'utf8')
const TABLE = README.split('\n\n').find(each => each.startsWith('| Protect against')) ?? ''
const PAGES = [
  'first-steps',
  ...[...TABLE.matchAll(/\(docs\/([\w-]+)\.md/g)].map(match => match[1]),
]

/** Blocks that cannot run here. The tests of the packages and of TLS have them. */
const OMITTED = /apt install|\/usr\/lib\/ssl|server\.ssl on/
const CREDENTIALS = '-o credentials=/etc/ashlar/web1.pem'

/** The pages' placeholders and example names, as a reader would replace them. */
const NAMES: readonly [RegExp, string][] = [
  [/\b(VOL|archive|records)\b/g, 'gv0'],
  [/\/mnt\/reports/g, '/mnt/gv0/reports'],
  [/ \/mnt$/, ' /mnt/second'],
  [/create web1 gv0 >web1/, 'create web2 gv0 >web1'],
  [/10\.0\.0\./g, '10.99.0.'],
  // `volume protect` has enabled it, and GlusterFS's command refuses a repetition.
  [
    /^gluster volume bitrot gv0 enable/,
    'gluster volume bitrot gv0 disable; gluster volume bitrot gv0 enable',
  ],
  [/glusterfs server1:\/snaps/, `glusterfs ${CREDENTIALS} server1:/snaps`],
  [/\/tmp\/list/, '/run/list'],
]

/** The steps that the pages give in prose, after the command that they follow. */
const AFTER: readonly [RegExp, string][] = [
  [
    /^mkdir \/mnt\/gv0\/projects/,
    'mkdir /mnt/gv0/reports; echo text | tee report.pdf /mnt/gv0/reports/q3.ods',
  ],
  [/client renew app1/, 'gluster client renew web1 >web1.new; cat web1.new >/etc/ashlar/web1.pem'],
  [/create just-in-case/, 'umount /mnt/gv0 /mnt/second /mnt/old'],
  [
    /snapshot clone copy/,
    `mount -t glusterfs ${CREDENTIALS} server1:/gv0 /mnt/gv0; gluster snapshot create monday gv0 no-timestamp`,
  ],
  // Failback needs features.read-only, which this option excludes.
  [/features\.worm on/, 'gluster volume reset gv0 features.worm'],
  [/^glusterfind pre .* --full/, 'cp /run/list /run/full-list; glusterfind post nightly gv0'],
]

/** These wait for a scheduled snapshot, or for a mount to learn of a snapshot. */
const RETRIED = /\.snaps|snapshot create/

describe.skipIf(diskPoolSkipReason() !== undefined)(
  'the manual on one volume',
  { timeout: 400_000 },
  () => {
    let pool: TestPool
    let primary: TestServer
    let secondary: TestServer
    let invitation = ''

    beforeAll(async () => {
      pool = await TestPool.create({ fileSystem: 'xfs' })
      await Promise.all([1, 2, 3, 4].map(n => pool.server(n).boot()))
      for (const n of [1, 2, 3]) await pool.server(n).sh('mkdir /data/brick1')
      ;[primary, secondary] = [pool.server(1), pool.server(4)]
      await primary.sh('mkdir /mnt/second; ln -sf "$(command -v mount.glusterfs)" /usr/sbin/')
      await secondary.gluster('volume create gv1 server4:/data/gv1')
      await secondary.gluster('volume start gv1')
    }, 180_000)
    afterAll(() => pool?.[Symbol.asyncDispose]())

    async function type(server: TestServer, line: string): Promise<void> {
      const command = NAMES.reduce((text, [name, value]) => text.replace(name, () => value), line)
      const sh = (text: string) =>
        server.sh(`cd /run; gluster() { command gluster --mode=script "$@"; }\n${text}`)
      const run = () => sh(command.replace('INVITATION', invitation))
      const printed = await (RETRIED.test(command) ? until(command, WAIT_MS, run) : run())
      if (/ invite\b/.test(command)) invitation = printed.trim().split('\n').at(-1) ?? ''
      for (const [pattern, script] of AFTER) if (pattern.test(command)) await sh(script)
      if (/snapshot schedule|^mkdir \/mnt\/gv0\/projects/.test(command))
        await until('the first snapshot', WAIT_MS, () => sh('ls /mnt/gv0/.snaps | grep scheduled'))
      if (command.includes('checkpoint now')) await checkpoint()
      if (command.includes('start gv1-drill')) await failOver()
    }

    function checkpoint(): Promise<true> {
      return until('the checkpoint', WAIT_MS, async () => {
        const { sessions } = await primary.get<{ sessions: unknown[] }>('/geo-replication')
        expect(sessions, JSON.stringify(sessions)).toMatchObject([
          { checkpoint: { completed: expect.any(String) } },
        ])
        return true
      })
    }

    async function failOver(): Promise<void> {
      await primary.gluster('volume geo-replication gv0 server4::gv1 stop')
      await secondary.gluster('volume geo-replication gv1 promote')
      await secondary.mount('gv1', { from: 'server4' })
      expect(await secondary.sh('cat /mnt/projects/plan.txt')).toBe('draft\n')
    }

    async function follow(page: string): Promise<void> {
      const blocks = blocksOf(page, 'sh').filter(block => !OMITTED.test(block))
      expect(blocks).not.toEqual([])
      for (const block of blocks) {
        let server = primary
        for (const line of block.split('\n').filter(Boolean)) {
          if (line.startsWith('# On the')) server = line.includes('secondary') ? secondary : primary
          else await type(server, line)
        }
      }
      expect(await primary.sh('cat /mnt/gv0/projects/plan.txt')).toBe('draft\n')
    }

    test.each(PAGES)('the commands of %s succeed', follow)

    test('the full backup has listed the files', async () => {
      expect(await primary.sh('cat /run/full-list')).toContain('NEW projects/plan.txt')
    })
  },
)
