/** Compares the flags of a remount with the command line of the mount's process. */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** The flags that the mount was not started with; all of them if its process is not visible. */
export function newFlags(
  mountpoint: string,
  flags: readonly string[],
  proc = '/proc',
): readonly string[] {
  const lines = readdirSync(proc)
    .filter(name => /^\d+$/.test(name))
    .map(pid => clientArguments(join(proc, pid)))
    .filter(line => line.includes(mountpoint))
  // Another mount namespace can have a mount at the same path, so all must agree.
  return lines.length === 0
    ? flags
    : flags.filter(flag => !lines.every(line => line.includes(flag)))
}

function clientArguments(directory: string): string[] {
  try {
    // Reading the command line of an arbitrary process can block on its memory.
    if (readFileSync(join(directory, 'comm'), 'utf8') !== 'glusterfs\n') return []
    return readFileSync(join(directory, 'cmdline'), 'utf8').split('\0')
  } catch {
    // The process has exited, or is hidden.
    return []
  }
}
