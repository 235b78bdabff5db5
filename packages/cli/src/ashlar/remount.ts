/** `ashlar remount`: hands live mounts to new processes of the installed version. */

import { realpathSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { type MountedVolume, mountedVolumes, volumeAt } from '@ashlar/fuse'
import { findWorker, listed, type Program, REMOUNT_MS_MAX } from '@ashlar/host'
import type { Terminal } from '../terminal.ts'
import { isRoot } from './executables.ts'

export const REMOUNT_USAGE = `Usage: ashlar remount [--json] MOUNTPOINT ... | --all
Hands each mount to a new process of the installed version. Programs keep their files and locks.
Exits with 1 if a mount was not handed over; its old process then serves on.`

export const NO_CONTROL =
  'its process has no control socket: it is of Ashlar 0.2.0 or earlier or of GlusterFS, or it has died'

interface Outcome {
  readonly mountpoint: string
  /** Of the process that has taken over. */
  readonly pid?: number
  readonly pauseMs?: number
  readonly error?: string
}

/** Resolves with the exit status: 2 for bad arguments. */
export async function runRemount(args: readonly string[], terminal: Terminal): Promise<number> {
  const options = { all: { type: 'boolean' }, json: { type: 'boolean' } } as const
  let parsed
  let mounts: MountedVolume[]
  try {
    parsed = parseArgs({ args: [...args], options, allowPositionals: true })
    const all = parsed.values.all === true
    if (all === parsed.positionals.length > 0) throw new Error('name either mount points or --all')
    mounts = all ? ownMounts() : parsed.positionals.map(mountAt)
  } catch (error) {
    terminal.err(`ashlar remount: ${(error as Error).message}\n${REMOUNT_USAGE}`)
    return 2
  }
  const outcomes: Outcome[] = []
  for (const mount of mounts) {
    const outcome = await remount(mount)
    outcomes.push(outcome)
    if (parsed.values.json === true) continue
    const { mountpoint, pid, pauseMs, error } = outcome
    if (error === undefined)
      terminal.out(plain(`${listed([mountpoint])}: process ${pid} took over in ${pauseMs} ms`))
    else terminal.err(`ashlar remount: ${listed([mountpoint])}: ${plain(error)}`)
  }
  if (parsed.values.json === true) terminal.out(JSON.stringify({ mounts: outcomes }, null, 2))
  else if (mounts.length === 0) terminal.out('No volume is mounted.')
  return outcomes.some(({ error }) => error !== undefined) ? 1 : 0
}

/** The mounts that this user may hand over, without their bind mounts. */
export function ownMounts(): MountedVolume[] {
  return mountedVolumes()
    .filter(({ uid }) => isRoot() || uid === process.getuid?.())
    .filter((mount, _, all) => all.find(({ device }) => device === mount.device) === mount)
}

/** Another user's process may have written the text. */
function plain(text: string): string {
  return text.replaceAll(/\p{Cc}/gu, '?')
}

function mountAt(path: string): MountedVolume {
  // The path as typed comes first: resolving links waits for a mount that hangs.
  const mount = volumeAt(resolve(path)) ?? volumeAt(realpathSync(path))
  if (mount === undefined) throw new Error(`no volume is mounted at ${listed([path])}`)
  return mount
}

async function remount(mount: MountedVolume): Promise<Outcome> {
  const { mountpoint } = mount
  const program: Program = [
    process.execPath,
    join(dirname(realpathSync(process.argv[1] ?? '')), 'glusterfs'),
  ]
  try {
    using worker = await findWorker(mount)
    if (worker === undefined)
      return { mountpoint, error: `${NO_CONTROL}. Unmount it, and mount again` }
    const { pid, pauseMs, lost } = await worker.channel.call(
      'remount',
      { program },
      2 * REMOUNT_MS_MAX,
    )
    const error = `process ${pid} took over, but these files have lost their locks: ${listed(lost)}`
    return { mountpoint, pid, pauseMs, ...(lost.length > 0 && { error }) }
  } catch (error) {
    return { mountpoint, error: (error as Error).message }
  }
}
