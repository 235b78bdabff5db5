/** The rows of the everyday benchmark: ordinary commands on a small source tree. */

import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { run } from '../command.ts'

const TREE_FILES = 1000

export interface Row {
  readonly name: string
  /**
   * `warm`: timed on its second run, after the short caches have expired. `cold`: after the kernel's
   * caches are dropped. `new`: on a new volume, whose daemons have compiled and cached nothing.
   */
  readonly state: 'warm' | 'cold' | 'new'
  /** For a new volume: a distributed one of so many bricks, instead of the chosen type. */
  readonly bricks?: number
  /** Runs before the timing. On a new volume, the daemons are restarted after it. */
  readonly prepare?: Work
  readonly work: Work
}

/** `scratch` is the local directory that `prepareScratch` has filled. */
type Work = (directory: string, scratch: string) => void

function shell(script: string): Work {
  const env = { ...process.env, GIT_CONFIG_GLOBAL: '/dev/null', LC_ALL: 'C' }
  return (directory, scratch) => {
    run('bash', ['-ec', `cd "$1"; scratch=$2; ${script}`, 'bash', directory, scratch], env)
  }
}

/** Creates a git repository of files of 1 to 8 KB in 50 directories, its archives, and a 1 MB file. */
export function prepareScratch(scratch: string): void {
  const names = Array.from(
    { length: TREE_FILES },
    (_, i) => `src/a${Math.floor((i % 50) / 10)}/b${i % 10}/f${i}.c`,
  )
  for (const [i, name] of names.entries()) {
    mkdirSync(dirname(`${scratch}/tree/${name}`), { recursive: true })
    writeFileSync(`${scratch}/tree/${name}`, randomBytes(500 + ((i * 7919) % 3500)).toString('hex'))
  }
  writeFileSync(`${scratch}/list`, names.join('\n'))
  writeFileSync(`${scratch}/messages`, randomBytes(1_000_000))
  shell(`git -C tree init -q; git -C tree add .
    git -C tree -c user.name=bench -c user.email=bench@example.test commit -qm tree; git -C tree gc -q
    tar cf tree.tar tree; tar cf src.tar -C tree src`)(scratch, scratch)
}

/** Unpacks the repository. The pause keeps git from treating the new files as racily clean. */
export const fill: Work = shell('tar xf $scratch/tree.tar; sleep 1; git -C tree status')

function statMissingNames(directory: string): void {
  for (let i = 0; i < 1000; i++) {
    const path = `${directory}/tree/src/a${i % 5}/b${i % 10}/module${Math.floor(i / 10)}.py`
    if (existsSync(path)) throw new Error(`${path} exists`)
  }
}

const listTree = shell('ls -lR tree/src >/dev/null')
const untar = shell('mkdir unpacked; tar xf $scratch/src.tar -C unpacked')
const createFiles = shell('for i in {1..1000}; do echo $i >f$i; done')

// biome-ignore format: one line for each row
export const ROWS: readonly Row[] = [
  { name: 'warm git status', state: 'warm', work: shell('test -z "$(git -C tree status --porcelain)"') },
  { name: 'reading files again', state: 'warm', work: shell('cd tree; xargs cat <$scratch/list >/dev/null') },
  { name: 'missing names', state: 'warm', work: statMissingNames },
  { name: 'second ls -lR', state: 'warm', work: listTree },
  { name: 'cold ls -lR', state: 'cold', work: listTree },
  { name: 'untar', state: 'cold', prepare: shell('rm -rf unpacked'), work: untar },
  { name: 'rm -rf', state: 'cold', prepare: shell('[ -d unpacked ] || { mkdir unpacked; tar xf $scratch/src.tar -C unpacked; }'), work: shell('rm -rf unpacked') },
  { name: 'new: copy 100 files of 1 MB', state: 'new', work: shell('for i in {1..100}; do cp -rp $scratch/messages copy-$i; done') },
  { name: 'new: write 256 MiB, no fsync', state: 'new', work: shell('dd if=/dev/zero of=large bs=1M count=256 status=none') },
  { name: 'new: cold ls -l of 1,000', state: 'new', prepare: createFiles, work: shell('ls -l >/dev/null') },
  { name: 'new: create 1,000, 2 bricks', state: 'new', bricks: 2, work: createFiles },
  ...[2, 8, 32].map((bricks): Row => ({ name: `new: touch 500, ${bricks} bricks`, state: 'new', bricks, work: shell('touch f{1..500}') })),
]
