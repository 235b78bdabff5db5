/** The program glusterfind, across an outage and a rebalance. Its lists are tested in glusterd/src/features/find. */

import { existsSync, readFileSync } from 'node:fs'
import { appendFile, mkdir, rename, rm, writeFile } from 'node:fs/promises'
import { BIN, Cluster, isAlive, run, signal, succeed, until, WAIT_MS } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

/** Applies a list as docs/backups.md says. */
const REPLAY = `
import os, shutil, subprocess, sys
from urllib.parse import unquote
listing, mount, copy = sys.argv[1:]
for tag, *paths in (map(unquote, line.split()) for line in open(listing)):
    to = f'{copy}/{paths[0]}'
    if tag == 'RENAME': os.rename(to, f'{copy}/{paths[1]}')
    elif tag == 'DELETE': subprocess.run(['rm', '-rf', to], check=True)
    elif os.path.isdir(f'{mount}/{paths[0]}'): os.makedirs(to, exist_ok=True)
    else: shutil.copy2(f'{mount}/{paths[0]}', to)`

test.skipIf(obstacle !== undefined)(
  'glusterfind keeps a copy current',
  { timeout: 600_000 },
  async () => {
    await using cluster = await Cluster.start()
    const gluster = (words: string) => cluster.command(...words.split(' '))
    const attempt = (words: string) =>
      run(`${BIN}/glusterfind`, words.split(' '), { env: cluster.env })
    const find = (words: string) =>
      succeed(`${BIN}/glusterfind`, words.split(' '), { env: cluster.env })
    const [list, copy] = [`${cluster.path}/list`, `${cluster.path}/copy`]
    await cluster.volume('gv0', 2, {}, ['replica', '2'])
    const { path } = await cluster.mount('gv0')
    const backUp = async (flags = '') => {
      await find(`pre nightly gv0 ${list}${flags}`)
      await succeed('python3', ['-c', REPLAY, list, path, copy])
      await succeed('diff', ['-r', path, copy])
      await find('post nightly gv0')
      return readFileSync(list, 'utf8')
    }
    await Promise.all([mkdir(copy), mkdir(`${path}/d`)])
    for (let n = 0; n < 20; n++) await writeFile(`${path}/d/${n}`, String(n))
    expect(await find('create nightly gv0')).toBe('Session nightly created with volume gv0\n')
    expect((await attempt('create nightly gv0')).err).toContain('already created')
    expect((await attempt('post nightly gv0')).err).toContain('Pre script is not run')
    await backUp(' --full')

    await rename(`${path}/d`, `${path}/100% new`)
    const pid = cluster.brickPid('gv0', 1) as number
    await find(`pre nightly gv0 ${list}`)
    expect((await attempt(`pre nightly gv0 ${list}`)).err).toContain('--regenerate-outfile')
    signal(pid, 'SIGKILL')
    await until('the brick has exited', WAIT_MS, () => !isAlive(pid))
    expect(await backUp(' --regenerate-outfile')).toBe('RENAME d 100%25%20new\n')

    // The brick that missed the post still has the rename, which must not be applied again.
    await mkdir(`${path}/d`)
    await gluster('volume start gv0 force')
    await until('the heal', WAIT_MS, () => existsSync(`${cluster.brickPath('gv0', 1)}/d`))
    expect(await backUp()).not.toContain('RENAME')

    const added = [3, 4].map(n => `${cluster.host}:${cluster.brickPath('gv0', n)}`)
    await gluster(`volume add-brick gv0 ${added.join(' ')} force`)
    await gluster('volume rebalance gv0 start --wait')
    expect((await backUp()).replaceAll(/^MODIFY .*\n/gm, '')).toBe('')
    for (let n = 0; n < 10; n++) await rm(`${path}/100% new/${n}`)
    for (let n = 10; n < 20; n++) await appendFile(`${path}/100% new/${n}`, 'more')
    await backUp()

    await find(`query gv0 ${list} --since-time 0 --output-prefix /mnt --no-encode`)
    expect(readFileSync(list, 'utf8')).toContain('MODIFY /mnt/100% new/10\n')
    expect(await find('list')).toMatch(
      /^SESSION {19}VOLUME.*\n-{75}\nnightly {19}gv0 {23}\d{4}-\d\d-\d\d \d\d:/,
    )

    const passing = [5, 6].map(n => `${cluster.host}:${cluster.brickPath('gv0', n)}`).join(' ')
    await gluster(`volume add-brick gv0 ${passing} force`)
    await gluster(`volume remove-brick gv0 ${passing} force`)
    expect((await attempt(`pre nightly gv0 ${list}`)).err).toContain('has been removed')
    await backUp(' --full')
    await backUp()

    await find('delete nightly gv0')
    await until('the bricks stop recording', WAIT_MS, () =>
      [1, 4].every(n => !existsSync(`${cluster.brickPath('gv0', n)}/.glusterfs/journal`)),
    )
  },
)
