/** The demo's mount. */

import { mkdirSync } from 'node:fs'
import { mounts } from '@ashlar/sys'
import { isRoot } from '../executables.ts'
import type { Home } from './home.ts'
import { processIn, signalProcess } from './pid-files.ts'
import { DemoError, execute, EXIT_MS_MAX, type Print, run, within } from './programs.ts'

/** Time for the client to exit by itself after the unmount. */
const OWN_EXIT_MS_MAX = 2_000

export interface MountSource {
  readonly host: string
  readonly port: number
  readonly volume: string
}

export async function mountVolume(home: Home, { host, port, volume }: MountSource): Promise<void> {
  mkdirSync(home.mount, { recursive: true })
  await run(home, 'glusterfs', [
    `--volfile-server=${host}`,
    `--volfile-server-port=${port}`,
    `--volfile-id=${volume}`,
    `--pid-file=${home.mountPidFile}`,
    `--log-file=${home.mountLog}`,
    home.mount,
  ])
}

/**
 * Unmounts and waits until the client has exited. The client is terminated if an open file, or a copy
 * of the mount in another mount namespace, keeps it alive.
 */
export async function unmountVolume(home: Home, print: Print): Promise<void> {
  const lazy = await unmountPath(home.mount)
  if (lazy) print(`${home.mount} was in use: programs with files open there now get errors.`)
  const client = (): number | undefined => processIn(home.mountPidFile, home.mount)
  const exited = (): boolean => client() === undefined
  if (lazy || !(await within(OWN_EXIT_MS_MAX, exited))) signalProcess(client(), 'SIGTERM')
  if (!(await within(EXIT_MS_MAX, exited))) throw new DemoError('The client does not exit.')
}

/** Returns true if the mount was busy and has only been detached. */
export async function unmountPath(path: string): Promise<boolean> {
  if (!mounts().some(mount => mount.path === path)) return false
  if (await unmount(path, false)) return false
  if (await unmount(path, true)) return true
  throw new DemoError(`${path} cannot be unmounted.`)
}

async function unmount(path: string, lazy: boolean): Promise<boolean> {
  const { status } = isRoot()
    ? await execute('umount', [...(lazy ? ['-l'] : []), path])
    : await execute('fusermount3', [lazy ? '-uz' : '-u', path])
  return status === 0
}
