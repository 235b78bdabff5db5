/** The processor time and the TCP data segments of the daemons on some servers, from the kernel's counters. */

import { readFileSync } from 'node:fs'
import type { TestServer } from '@ashlar/testkit'

const TICK_MS = 10

/** By process name. `glusterfs` is the self-heal daemon if the server has no mount. */
export type Daemon = 'glusterd' | 'glusterfsd' | 'glusterfs'

export interface Cost {
  readonly seconds: number
  /** On the connections that are still open at the end. */
  packets(daemon: Daemon): number
  cpuMs(daemon: Daemon): number
}

export async function costOf(
  servers: readonly TestServer[],
  work: () => Promise<unknown>,
): Promise<Cost> {
  const before = new Map((await Promise.all(servers.map(countersOf))).flat())
  const start = performance.now()
  await work()
  const after = (await Promise.all(servers.map(countersOf))).flat()
  const growth = (prefix: string): number => {
    const counters = after.filter(([key]) => key.startsWith(prefix))
    if (counters.length === 0) throw new Error(`no counter of ${prefix}`)
    return counters.reduce((sum, [key, value]) => sum + value - (before.get(key) ?? 0), 0)
  }
  return {
    seconds: (performance.now() - start) / 1000,
    packets: daemon => growth(`packets ${daemon} `),
    cpuMs: daemon => growth(`ticks ${daemon} `) * TICK_MS,
  }
}

async function countersOf(server: TestServer): Promise<[string, number][]> {
  const lines = (await server.sh('ss -tinpHO')).split('\n')
  const counters = new Map<string, number>()
  for (const line of lines) {
    const [, name, pid] = /users:\(\("(gluster\w+)",pid=(\d+)/.exec(line) ?? []
    if (name === undefined) continue
    const ends = line.split(/\s+/).slice(3, 5).join(' ')
    const packets = Number(/ data_segs_out:(\d+)/.exec(line)?.[1] ?? 0)
    counters.set(`packets ${name} ${server.name} ${ends}`, packets)
    // utime and stime are the fields 14 and 15 (proc(5)).
    const stat = readFileSync(server.machine.path(`/proc/${pid}/stat`), 'utf8').split(' ')
    counters.set(`ticks ${name} ${server.name} ${pid}`, Number(stat[13]) + Number(stat[14]))
  }
  return [...counters]
}
