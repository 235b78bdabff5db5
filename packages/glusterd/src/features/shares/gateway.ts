/** Gateway: the distribution's server of one protocol. glusterd configures it, and systemd runs it. */

import { existsSync } from 'node:fs'
import { machine } from 'node:os'
import { basename, join } from 'node:path'
import type { Volume } from '../../model/volume/volume.ts'
import { commandLineOf, pidIn } from '../../system/launcher.ts'
import type { Share } from './records.ts'

export interface MountedShare {
  readonly share: Share
  readonly volume: Volume
  /** The mount point. */
  readonly path: string
}

export interface Gateway {
  readonly title: string
  /** The operator's configuration, and the file that glusterd writes. */
  readonly mainFile: string
  readonly includeFile: string
  readonly includeLine: string
  readonly mountFlags: readonly string[]
  /** The name of its systemd unit. */
  unit(): string
  missingPackages(): string[]
  /** True if the operator's configuration has a share of this name. */
  defines(main: string, name: string): boolean
  /** Why the operator's configuration would keep every client out of this share. */
  conflict?(main: string, share: Share): string | undefined
  render(shares: readonly MountedShare[], main: string): string
  pid(): number | undefined
  /** Sentences for the status of each share. */
  notices?(main: string, nowMs: number): string[]
  /** Makes the running gateway apply a change of the include file's text. */
  reload(pid: number, before: string, after: string): Promise<void>
  /** Whether it exports the mount. Absent if it opens a share only for a client. */
  holds?(pid: number, path: string): Promise<boolean>
}

export function hasLibrary(path: string): boolean {
  const directories = [`/usr/lib/${machine()}-linux-gnu`, '/usr/lib64', '/usr/lib']
  return directories.some(directory => existsSync(join(directory, path)))
}

/** The pid in one of the files, unless another program has reused it. */
export function runningPid(program: string, pidFiles: readonly string[]): number | undefined {
  return pidFiles
    .flatMap(file => pidIn(file) ?? [])
    .find(pid => basename(commandLineOf(pid)?.[0] ?? '').startsWith(program))
}
