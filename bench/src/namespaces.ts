/**
 * The namespaces in which everything runs: daemons and mounts are the bench's own and end with it,
 * and nothing of the machine's own GlusterFS is touched.
 */

import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { run } from './command.ts'

const INSIDE = 'ASHLAR_BENCH_INSIDE'
/** GlusterFS's option groups, which the private state directory would hide. */
const GROUPS = '/var/lib/glusterd/groups'

/** True in the process that `enterNamespaces` has started. */
export function isInside(): boolean {
  return process.env[INSIDE] !== undefined
}

/** The first process of a namespace takes in the orphans: without it dead bricks would stay zombies. */
const FIRST = ['sh', '-c', '"$@"; exit $?', 'sh']

/** Runs `script` with this program's words in namespaces of its own; gives its status. */
export function enterNamespaces(script: string): number {
  const result = spawnSync(
    'unshare',
    ['-mnpf', '--mount-proc', ...FIRST, process.execPath, script, ...process.argv.slice(2)],
    {
      stdio: 'inherit',
      // Clients behind a delayed link are other hosts, and GlusterFS's volumes are open to them too.
      env: { ...process.env, ASHLAR_NEW_VOLUME_ALLOW: '*', [INSIDE]: '1' },
    },
  )
  return result.status ?? 1
}

/** Addresses and folders that both glusterds want. */
export function prepareNamespaces(): void {
  run('mount', ['--make-rprivate', '/'])
  run('ip', ['link', 'set', 'lo', 'up'])
  for (const address of ['10.77.0.1/24', '10.77.0.2/24'])
    run('ip', ['address', 'add', address, 'dev', 'lo'])
  const groups = existsSync(GROUPS) ? readdirSync(GROUPS) : []
  const contents = new Map(groups.map(name => [name, readFileSync(`${GROUPS}/${name}`)]))
  // All of /run: GlusterFS's glusterd has its socket there, beside its folder.
  for (const path of ['/var/lib/glusterd', '/run', '/run/gluster', '/var/log/glusterfs']) {
    mkdirSync(path, { recursive: true })
    run('mount', ['-t', 'tmpfs', 'none', path])
  }
  mkdirSync(GROUPS)
  for (const [name, content] of contents) writeFileSync(`${GROUPS}/${name}`, content)
}

/** USER_HZ, the unit of the times in /proc. */
const TICKS_PER_SECOND = 100

/** User and system time of all processes in the pid namespace, and of their reaped children. */
export function processorSeconds(): number {
  let ticks = 0
  for (const pid of readdirSync('/proc').filter(name => /^\d+$/.test(name))) {
    try {
      const stat = readFileSync(`/proc/${pid}/stat`, 'latin1')
      const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
      for (const field of fields.slice(11, 15)) ticks += Number(field)
    } catch {
      // The process has exited, and its time has gone to its parent.
    }
  }
  return ticks / TICKS_PER_SECOND
}
