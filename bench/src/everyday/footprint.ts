/** The memory of a replica 3 volume's daemons and its mount: after a little work, and a minute later. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { setTimeout } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { rowsOf } from '../arguments.ts'
import { run } from '../command.ts'
import { pssMebibytes } from '../pss.ts'
import { say } from '../report.ts'
import { volumeShape } from '../target.ts'
import { ashlar, PORT } from '../targets/ashlar.ts'
import { glusterfs } from '../targets/glusterfs.ts'
import { workload } from './rows.ts'

const IDLE_MS = 60_000

export async function footprint(args: readonly string[]): Promise<void> {
  parseArgs({ args: [...args] })
  const directory = mkdtempSync(`${tmpdir()}/ashlar-bench-`)
  const shape = volumeShape('replica 3')
  const { rows, prepareScratch } = workload({ files: 1000, mebibytes: 0 })
  prepareScratch(`${directory}/scratch`)
  const targets = [glusterfs(directory, shape), ashlar(directory, PORT, shape)]
  const daemons = new Map<string, number[]>()
  try {
    for (const target of targets) {
      const others = daemonPids()
      const path = await target.start()
      for (const row of rowsOf('untar,rm -rf,new: copy', rows)) row.work(path)
      const pids = daemonPids().filter(pid => !others.includes(pid))
      daemons.set(target.name, pids)
      report(`${target.name}, after the work`, pids)
    }
    await setTimeout(IDLE_MS)
    for (const [name, pids] of daemons) report(`${name}, idle`, pids)
  } finally {
    for (const target of targets.filter(({ name }) => daemons.has(name))) await target.stop()
    rmSync(directory, { recursive: true, force: true })
  }
}

/** The benchmark has a pid namespace of its own. Zombies are left out. */
function daemonPids(): number[] {
  const lines = run('ps', ['-e', '-o', 'pid=,state=,comm='])
  return [...lines.matchAll(/(\d+) [^Z] gluster/g)].map(([, pid]) => Number(pid))
}

function report(title: string, pids: readonly number[]): void {
  const total = pids.reduce((sum, pid) => sum + pssMebibytes(pid), 0)
  say(`${title}: ${pids.length} processes, ${total.toFixed(0)} MiB`)
}
