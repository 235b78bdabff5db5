/** A file system under measurement: somewhere to work, and how to begin and end it. */

import { existsSync } from 'node:fs'
import { ArgumentError } from './arguments.ts'
import { say } from './report.ts'

export interface Target {
  readonly name: string
  /** Resolves with the directory to work in. */
  start(): Promise<string>
  stop(): Promise<void>
}

/** A volume, and what can be done to it. */
export interface VolumeTarget extends Target {
  readonly volume: string
  /** Runs its command; gives the output, throws when it fails. */
  gluster(...words: readonly string[]): string
  /** Where the brick lies, counted from 0. */
  brickPath(index: number): string
  /** Mounts it; `start` has done so once. `flags` are those of `glusterfs`. Resolves with the directory. */
  mount(flags?: readonly string[]): Promise<string>
  unmount(): void
}

/** What kind of volume is measured. */
export interface VolumeShape {
  /** Words of `volume create` before the bricks. */
  readonly words: readonly string[]
  /** Number of bricks. */
  readonly bricks: number
  /** GlusterFS gets its TLS, and Ashlar a secure volume. */
  readonly tls?: boolean
  /** Keys and values, in turn, of a `volume set` before the volume starts. */
  readonly settings?: readonly string[]
}

/** `distribute 2`, `replica 3`, `replica 3 arbiter 1`, `disperse 6 redundancy 2`, `stripe 2`; throws for anything else. */
export function volumeShape(text: string): VolumeShape {
  const match = /^(distribute|replica|disperse|stripe) (\d+)( arbiter 1| redundancy \d+)?$/.exec(
    text,
  )
  if (match === null)
    throw new ArgumentError(
      `--volume takes 'distribute N', 'replica N [arbiter 1]', 'stripe N' or 'disperse N redundancy M', not '${text}'`,
    )
  const bricks = Number(match[2])
  return { bricks, words: match[1] === 'distribute' ? [] : text.split(' ') }
}

/** Parses `KEY=VALUE,…`. Throws ArgumentError. */
export function volumeSettings(text: string | undefined): string[] {
  return (text?.split(',') ?? []).flatMap(setting => {
    const [, key, value] = /^([^=]+)=(.+)$/.exec(setting) ?? []
    if (key !== undefined && value !== undefined) return [key, value]
    throw new ArgumentError(`--set takes KEY=VALUE, not '${setting}'`)
  })
}

/** A target that is not to be had on this machine, with the reason. */
export class UnavailableError extends Error {
  override name = 'UnavailableError'
}

/** Takes a program's path for each Debian package. Throws UnavailableError if any is missing. */
export function requirePrograms(programs: Readonly<Record<string, string>>): void {
  const missing = Object.entries(programs).filter(([, path]) => !existsSync(path))
  if (missing.length > 0)
    throw new UnavailableError(`not installed: ${missing.map(([name]) => name).join(', ')}`)
}

/** Starts those that are to be had; gives the directories to work in. */
export async function startAll<T extends Target>(targets: readonly T[]): Promise<Map<T, string>> {
  const started = new Map<T, string>()
  for (const target of targets) {
    try {
      started.set(target, await target.start())
    } catch (error) {
      if (!(error instanceof UnavailableError)) throw error
      say(`${target.name}: left out: ${error.message}`)
    }
  }
  return started
}
