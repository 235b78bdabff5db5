/** Starts another process of a mount, with the same arguments. It stays in the mount's namespaces and cgroup. */

import { resolve } from 'node:path'
import { BUILD_VARIABLE, installedBuild } from '../build.ts'
import { type Settled, startInBackground } from '../daemonize.ts'
import type { Program } from './protocol.ts'

/** JSON of `Origin`. */
export const ORIGIN_VARIABLE = 'ASHLAR_MOUNT_ORIGIN'

export interface Origin {
  /** The working directory of the mount's first process, for relative paths in the arguments. */
  readonly directory: string
  /** The control socket from which to take the mount over. Without it, the process mounts. */
  readonly socket?: string | undefined
}

/** Undefined in the first process of a mount. */
export function mountOrigin(): Origin | undefined {
  const text = process.env[ORIGIN_VARIABLE]
  return text === undefined ? undefined : (JSON.parse(text) as Origin)
}

export interface Launched {
  readonly child: { readonly pid?: number | undefined; kill(signal: NodeJS.Signals): unknown }
  readonly settled: Promise<Settled>
}

export type Launch = (program: Program, socket?: string) => Launched

/** Call it before the process leaves its working directory. */
export function launcher(words: readonly string[]): Launch {
  const directory = mountOrigin()?.directory ?? workingDirectory()
  const variables: Record<string, string> = {}
  for (const name of ['ASHLAR_LOGDIR', 'ASHLAR_RUNDIR', 'ASHLAR_WORKDIR']) {
    const path = process.env[name]
    if (path !== undefined) variables[name] = resolve(directory, path)
  }
  return ([node, script], socket) =>
    startInBackground(node, [...process.execArgv, script, ...words], 'inherit', 'when-ready', {
      ...variables,
      [BUILD_VARIABLE]: installedBuild(),
      [ORIGIN_VARIABLE]: JSON.stringify({ directory, socket } satisfies Origin),
    })
}

export function exitText({ status, signal, error }: Settled): string {
  if (error !== undefined) return `cannot be started: ${error.message}`
  return signal === null ? `exited with status ${status}` : `was killed by ${signal}`
}

function workingDirectory(): string {
  try {
    return process.cwd()
  } catch {
    // It was deleted, so the arguments have no relative path.
    return '/'
  }
}
