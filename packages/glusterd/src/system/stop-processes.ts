/** Ends the processes that outlive glusterd, for the shutdown of the machine. */

import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import { DAEMONS } from '@ashlar/contract'
import { awaitHeals, type HealWait, querySoleSources } from './await-heals.ts'
import { endProcess } from './end-process.ts'
import { commandLineOf, ETCD_PROCESS, flagValue, pidIn, sendSignal } from './launcher.ts'
import type { Settings } from './settings.ts'

/** A brick waits for its clients and syncs its file system. Killed before that, it suspects a power failure. */
const EXIT_MS_MAX = 10_000

/**
 * Ends the bricks, daemons and etcd that have pid files in the run directory, after the heals that need
 * these bricks. Returns the survivors' pids.
 */
export async function stopProcesses({ runDirectory }: Settings, wait: HealWait): Promise<number[]> {
  const { clock } = wait.env
  const pids = new Set(pidFilesIn(runDirectory).flatMap(file => pidIn(file) ?? []))
  // The pid may have been reused.
  const isOurs = (pid: number): boolean => {
    const commandLine = commandLineOf(pid)
    return (
      commandLine?.[0] === join(runDirectory, ETCD_PROCESS) ||
      flagValue(commandLine, '-p')?.startsWith(`${runDirectory}/`) === true
    )
  }
  const end = async (pid: number): Promise<number[]> => {
    const ended = await endProcess(clock, {
      alive: () => isOurs(pid),
      signal: signal => sendSignal(pid, signal),
      exitMs: EXIT_MS_MAX,
    })
    return ended ? [] : [pid]
  }
  const healer = [...pids]
    .filter(isOurs)
    .map(commandLineOf)
    .find(words => flagValue(words, '--process-name') === DAEMONS.selfHeal.process)
  const socket = flagValue(healer, '-S')
  if (socket !== undefined) await awaitHeals(ms => querySoleSources(wait.env, socket, ms), wait)
  return (await Promise.all([...pids].map(end))).flat()
}

/** Skips mount points: GlusterFS mounts volumes below the run directory, and they may hang. */
function pidFilesIn(directory: string, mounts = mountPoints()): string[] {
  if (!existsSync(directory)) return []
  return readdirSync(directory, { withFileTypes: true }).flatMap(entry => {
    const path = join(directory, entry.name)
    if (entry.isDirectory())
      return mounts.has(join(realpathSync(directory), entry.name)) ? [] : pidFilesIn(path, mounts)
    return entry.name.endsWith('.pid') ? [path] : []
  })
}

function mountPoints(): Set<string> {
  const lines = readFileSync('/proc/self/mounts', 'utf8').split('\n')
  return new Set(lines.flatMap(line => line.split(' ')[1] ?? []))
}
