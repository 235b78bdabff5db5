/** Bricks of GlusterFS die one after the other under our clients and our self-heal daemon. */

import { SeededRandom, longOnly, until, WAIT_MS } from '@ashlar/testkit'
import { describe, expect, it } from 'vitest'
import {
  audit,
  compareCopies,
  isHealed,
  SECONDS,
  type Trouble,
  Users,
} from '../e2e/support/users.ts'
import { obstacle, Site } from './servers.ts'

const VOLUME = 'gv0'
const BRICKS = 6
const COPIES = 3
const TEST_MS = 300_000 + SECONDS * 1000

/** Two directories, files in both. Says which brick the name `new` hashes to. */
const MAKE = `
mkdir -p old/sub
for i in $(seq 40); do echo $i > old/f$i; echo $i > old/sub/f$i; done
touch new
ls -d /data/brick?/new | tr -dc 0-9
rm new`
/** Renames the directory on one brick, which keeps a way to it by its gfid. */
const RENAME = `
id=$(getfattr --only-values -n trusted.gfid old | od -An -tx1 | tr -d ' \n')
gfid=\${id:0:8}-\${id:8:4}-\${id:12:4}-\${id:16:4}-\${id:20}
mv old new
ln -sfn ../../00/00/00000000-0000-0000-0000-000000000001/new .glusterfs/\${gfid:0:2}/\${gfid:2:2}/$gfid`

/** A brick of each set dies, and is started again by the command that started it first. */
function killing(site: Site, rng: SeededRandom): Trouble {
  let commands: string[] = []
  return {
    async begin() {
      const victims = [1, 1 + COPIES].map(first => first + rng.integer(COPIES))
      commands = await Promise.all(victims.map(victim => site.killBrick(victim)))
    },
    async end() {
      for (const command of commands) await site.machine.script(command)
    },
  }
}

describe.skipIf(obstacle !== undefined)('outages of bricks of GlusterFS', () => {
  longOnly(it)(
    'lose no change that was acknowledged to Ashlar clients, and restore no deleted file',
    async () => {
      const seed = Number(process.env['ASHLAR_SEED'] ?? 34)
      const rng = new SeededRandom(seed, 'outages')
      await using site = await Site.start('glusterfs', BRICKS, `replica ${COPIES}`)
      const trouble = killing(site, rng)
      await site.replaceDaemon('ours')
      await until('our healer takes orders', WAIT_MS, async () =>
        (await site.run(`volume heal ${VOLUME}`)) === 0 ? true : undefined,
      )
      const mounts = ['/mnt/one', '/mnt/other']
      for (const mount of mounts) await site.mount('ours', mount)
      const [one, other] = mounts.map(mount => site.machine.path(mount)) as [string, string]
      const told = await new Users([one, other, one], seed).endure([trouble], rng)
      await until('all is healed', WAIT_MS, async () =>
        isHealed(await site.gluster(`volume heal ${VOLUME} info summary`), BRICKS),
      )
      await site.mount('ours', '/mnt/later')
      const wrong = await audit(site.machine.path('/mnt/later'), told)
      if (wrong.length > 0 && process.env['ASHLAR_KEEP'])
        await site.machine.script(
          `tar cf ${process.env['ASHLAR_KEEP']}/data.tar --xattrs --xattrs-include='*' /data /var/log/glusterfs /var/log/mount* 2>/dev/null || true`,
        )
      expect(wrong, `ASHLAR_SEED=${seed}`).toEqual([])
      for (let brick = 1; brick <= BRICKS; brick++) {
        const first = brick - ((brick - 1) % COPIES)
        const [one, copy] = [first, brick].map(each => site.machine.path(`/data/brick${each}`))
        await compareCopies(one as string, copy as string)
      }
    },
    TEST_MS,
  )

  it(
    'interrupt a directory rename, and all files are found under one name',
    async () => {
      await using site = await Site.start('glusterfs', 2, '')
      for (const name of ['old', 'new']) {
        await site.mount('ours', '/mnt/before')
        const first = await site.in('/mnt/before', MAKE)
        await site.unmount('/mnt/before')
        await site.in(`/data/brick${first}`, RENAME)
        await site.mount('ours', '/mnt/after')
        const look = `stat ${name} > /dev/null 2>&1 || true; ls; find . -name 'f*' -type f | wc -l`
        expect(['old\n80', 'new\n80'], name).toContain(await site.in('/mnt/after', look))
        await site.in('/mnt/after', 'rm -r *')
        await site.unmount('/mnt/after')
      }
    },
    TEST_MS,
  )
})
