/** The rows of the everyday benchmark: ordinary commands on a small source tree, and on new volumes. */

import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, rmdirSync, statSync, writeFileSync } from 'node:fs'
import { writeSourceTree } from '@ashlar/testkit'
import { run } from '../command.ts'
import { writeSmallFile } from '../workloads.ts'

const FILES_PER_DIRECTORY = 20
const DISPERSE = 'disperse 6 redundancy 2'

export interface Sizes {
  /** Files of the tree. The other rows use this number or a fixed share of it. */
  readonly files: number
  readonly mebibytes: number
}

export interface Row {
  readonly name: string
  /**
   * `warm`: timed on its second run, after the short caches have expired. `cold`: after the kernel's
   * caches are dropped. `new`: on a volume of its own, whose daemons have compiled and cached nothing.
   */
  readonly state: 'warm' | 'cold' | 'new'
  /** For a new volume: its type, instead of the chosen one. */
  readonly volume?: string
  /** Runs before the timing. On a new volume, the daemons are restarted after it. */
  readonly prepare?: Work
  readonly work: Work
}

type Work = (directory: string) => void

export interface Workload {
  /** Creates the tree that the other warm and cold rows need. */
  readonly untar: Row
  /** In the order in which they must run. */
  readonly rows: readonly Row[]
  /** Writes the rows' input to a new local directory. Call it before any row runs. */
  readonly prepareScratch: (directory: string) => void
}

export function workload({ files, mebibytes }: Sizes): Workload {
  let scratch = ''
  let paths: readonly string[] = []
  const env = { ...process.env, GIT_CONFIG_GLOBAL: '/dev/null', LC_ALL: 'C' }
  const shell =
    (script: string): Work =>
    directory => {
      // Node's pipes are sockets, for which bash would read ~/.bashrc within the measured time.
      const args = ['--norc', '-ec', `cd "$1"; scratch=$2; ${script}`, 'bash', directory, scratch]
      run('bash', args, env)
    }

  /** A git repository of files of 1 to 8 KB, its archives, and a file of 1 MB. */
  function prepareScratch(directory: string): void {
    scratch = directory
    const leaves = Math.ceil(files / FILES_PER_DIRECTORY)
    paths = writeSourceTree(`${scratch}/tree`, { files, leaves })
    writeFileSync(`${scratch}/list`, paths.join('\n'))
    writeFileSync(`${scratch}/messages`, randomBytes(1_000_000))
    shell(`cd tree; git init -q --template=; git add .
      git -c user.name=bench -c user.email=bench@example.test commit -qm tree; git gc -q
      tar cf ../git.tar .git; tar cf ../src.tar src`)(scratch)
  }

  const statMissingNames: Work = directory => {
    for (const path of paths) {
      const missing = `${directory}/${path}.missing`
      if (existsSync(missing)) throw new Error(`${missing} exists`)
    }
  }
  const [half, tenth] = [Math.ceil(files / 2), Math.ceil(files / 10)]
  const listTree = shell('ls -lR src >/dev/null')
  const untar: Row = { name: 'untar', state: 'cold', work: shell('tar xf "$scratch/src.tar"') }

  // biome-ignore format: one line for each row
  const rows: Row[] = [
    untar,
    { name: 'cold ls -lR', state: 'cold', work: listTree },
    { name: 'cold grep -r', state: 'cold', work: shell('grep -r absent src || [ $? = 1 ]') },
    { name: 'reading files again', state: 'warm', work: shell('xargs cat <"$scratch/list" >/dev/null') },
    { name: 'second ls -lR', state: 'warm', work: listTree },
    { name: 'missing names', state: 'warm', work: statMissingNames },
    { name: 'warm git status', state: 'warm', prepare: shell('tar xf "$scratch/git.tar"; git status'), work: shell('changes=$(git status --porcelain); test -z "$changes"') },
    { name: 'rm -rf', state: 'cold', work: shell('rm -rf src') },
    { name: `new: copy ${tenth} files of 1 MB`, state: 'new', work: shell(`for i in {1..${tenth}}; do cp -rp "$scratch/messages" copy-$i; done`) },
    { name: `new: write ${mebibytes} MiB without fsync`, state: 'new', work: shell(`dd if=/dev/zero of=large bs=1M count=${mebibytes} status=none`) },
    { name: `new: cold ls -l of ${files} files`, state: 'new', prepare: each(files, writeSmallFile), work: shell('ls -l >/dev/null') },
    { name: `new: random reads of 4 KiB with O_DIRECT, ${10 * files}`, state: 'new', prepare: shell('head -c 64M /dev/urandom >large'), work: shell(`fio --name=r --filename=large --rw=randread --bs=4k --direct=1 --numjobs=2 --number_ios=${5 * files} >/dev/null`) },
    { name: `new: create ${files} files on 2 bricks`, state: 'new', volume: 'distribute 2', work: each(files, writeSmallFile) },
    { name: `new: disperse 4+2 create ${half} files`, state: 'new', volume: DISPERSE, work: each(half, writeSmallFile) },
    { name: `new: disperse 4+2 uncached stat of ${half} files`, state: 'new', volume: DISPERSE, prepare: each(half, writeSmallFile), work: each(half, statSync) },
    { name: `new: disperse 4+2 rmdir of ${half} directories`, state: 'new', volume: DISPERSE, prepare: each(half, mkdirSync), work: each(half, rmdirSync) },
    ...[2, 8, 32].map((bricks): Row => ({ name: `wide: touch ${half} files on ${bricks} bricks`, state: 'new', volume: `distribute ${bricks}`, work: shell(`touch f{1..${half}}`) })),
  ]
  return { untar, rows, prepareScratch }
}

/** Calls `action` on `count` entries of the directory, one after the other. */
function each(count: number, action: (path: string) => unknown): Work {
  return directory => {
    for (let i = 0; i < count; i++) action(`${directory}/f${i}`)
  }
}
