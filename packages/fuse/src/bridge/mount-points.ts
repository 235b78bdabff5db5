/**
 * MountPoints: the names of the mount points on GlusterFS mounts, in every mount namespace that /proc
 * shows. A name stands for all files of that name, which errs on the side of keeping a dentry.
 */

import { readdir, readFile, readlink } from 'node:fs/promises'
import { type Clock, decodeName } from '@ashlar/core'
import { unescapePath } from '../mount-table.ts'
import { FS_SUBTYPE } from '../mount.ts'

/** How long one scan of /proc is used. */
const SCAN_VALID_MS = 1000

export class MountPoints {
  readonly #clock: Clock
  #names: Promise<ReadonlySet<string>> | undefined
  #validUntil = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  names(): Promise<ReadonlySet<string>> {
    if (this.#names !== undefined && this.#clock.monotonic() < this.#validUntil) return this.#names
    this.#validUntil = Number.POSITIVE_INFINITY
    this.#names = scan().finally(() => {
      this.#validUntil = this.#clock.monotonic() + SCAN_VALID_MS
    })
    return this.#names
  }
}

/** A read fails if the process has exited or belongs to another user. */
async function scan(): Promise<Set<string>> {
  const pids = (await readdir('/proc').catch(() => [])).filter(name => /^\d+$/.test(name))
  const namespaces = new Set<string | undefined>([undefined])
  const names = new Set<string>()
  for (const pid of ['self', ...pids]) {
    const namespace = await readlink(`/proc/${pid}/ns/mnt`).catch(() => undefined)
    if (namespaces.has(namespace)) continue
    const table = await readFile(`/proc/${pid}/mountinfo`, 'latin1').catch(() => undefined)
    if (table === undefined) continue
    namespaces.add(namespace)
    for (const name of mountPointNames(table)) names.add(name)
  }
  return names
}

/** The last component of each mount point whose parent is a GlusterFS mount; see proc(5). */
export function mountPointNames(mountinfo: string): string[] {
  const mounts = mountinfo.split('\n').map(line => line.split(' '))
  const volumes = mounts.filter(fields => fields[fields.indexOf('-') + 1] === `fuse.${FS_SUBTYPE}`)
  const ids = new Set(volumes.map(([id]) => id))
  return mounts
    .filter(([, parent]) => ids.has(parent))
    .map(([, , , , path = '']) => {
      const name = unescapePath(path.slice(path.lastIndexOf('/') + 1))
      return decodeName(Buffer.from(name, 'latin1'), 0, name.length)
    })
}
