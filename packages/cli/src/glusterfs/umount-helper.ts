/**
 * umount.fuse.glusterfs: the helper that umount(8) runs for a volume. The kernel does not wait for
 * a FUSE server when it unmounts, so the helper has the mount's changes synced first.
 */

import { spawnSync } from 'node:child_process'
import { parseArgs } from 'node:util'
import { VERSION } from '@ashlar/core'
import { syncMountAt } from '@ashlar/host'
import { geteuid } from '@ashlar/sys'

/** umount(8)'s exit status for "mount failure". */
const FAILURE = 32
const USAGE = 'Usage: umount.fuse.glusterfs MOUNT-POINT [-flnrv] [-N NAMESPACE] [-t TYPE]\n'

const OPTIONS = {
  force: { type: 'boolean', short: 'f' },
  lazy: { type: 'boolean', short: 'l' },
  'no-mtab': { type: 'boolean', short: 'n' },
  'read-only': { type: 'boolean', short: 'r' },
  verbose: { type: 'boolean', short: 'v' },
  namespace: { type: 'string', short: 'N' },
  types: { type: 'string', short: 't' },
  help: { type: 'boolean', short: 'h' },
  version: { type: 'boolean', short: 'V' },
} as const

/** Returns the exit status. As on a local disk, a failed sync does not keep the volume mounted. */
export async function runUmountHelper(words: string[]): Promise<number> {
  const parsed = parse(words)
  if (parsed === undefined) return 1
  const { values, positionals } = parsed
  if (values.help) return print(USAGE)
  if (values.version) return print(`glusterfs (Ashlar) ${VERSION}\n`)
  const [mountpoint] = positionals
  if (mountpoint === undefined || positionals.length > 1) {
    complain(`expected one mount point\n${USAGE.trimEnd()}`)
    return 1
  }
  // These two are for a mount that hangs. Its process still syncs when the mount has ended.
  const problem = values.force || values.lazy ? undefined : await syncMountAt(mountpoint)
  const [program, ...flags] =
    geteuid() === 0
      ? ['umount', '--internal-only', '--no-canonicalize', ...words]
      : ['fusermount3', values.lazy ? '-uz' : '-u', '--', mountpoint]
  const { status, error } = spawnSync(program as string, flags, { stdio: 'inherit' })
  if (error !== undefined) complain(error.message)
  if (status !== 0 || problem === undefined) return status ?? FAILURE
  complain(`${mountpoint} is unmounted, but its last changes may be lost: ${problem}`)
  return FAILURE
}

function parse(args: string[]) {
  try {
    return parseArgs({ args, options: OPTIONS, allowPositionals: true })
  } catch (error) {
    complain(`${(error as Error).message}\n${USAGE.trimEnd()}`)
    return undefined
  }
}

function print(text: string): number {
  process.stdout.write(text)
  return 0
}

function complain(message: string): void {
  process.stderr.write(`umount.fuse.glusterfs: ${message}\n`)
}
