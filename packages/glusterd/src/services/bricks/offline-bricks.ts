/**
 * OfflineBricks: recognizes the directory that a brick was serving when `reset-brick start` stopped
 * it. The other bricks' changelogs record all that this directory has missed, so it keeps its files
 * at the commit. Any other directory at that path, such as a restored backup, is of unknown age.
 */

import { lstatSync, rmSync } from 'node:fs'
import { lstat, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { Errno, type Log } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import * as z from 'zod'
import { testAttributes } from '../../system/brick-directory.ts'
import { commitFile, readIfPresent } from '../../system/files.ts'

const recordsSchema = z.array(z.tuple([z.string(), z.string()]))

export class OfflineBricks {
  readonly #file: string
  readonly #log: Log
  /** By path: the fingerprint of the directory after its brick has stopped. */
  readonly #fingerprints: Map<string, string>
  /** Directories that are still served by a brick which is about to stop. */
  readonly #stopping = new Set<string>()

  constructor(file: string, log: Log) {
    this.#file = file
    this.#log = log
    this.#fingerprints = new Map(this.#tolerate(() => this.#read()) ?? [])
  }

  /** Call with the paths of all offline bricks, both before and after bricks are stopped. */
  follow(offline: readonly string[]): void {
    for (const path of new Set([...this.#fingerprints.keys(), ...this.#stopping])) {
      if (offline.includes(path)) continue
      this.#stopping.delete(path)
      if (this.#fingerprints.delete(path)) this.#tolerate(() => this.#save())
    }
    for (const path of offline) {
      if (isServed(path)) this.#stopping.add(path)
      else if (this.#stopping.delete(path)) this.record(path)
    }
  }

  /** False also for a tree that cannot be checked before `timeIsUp`. */
  async isUnchanged(path: string, timeIsUp: () => boolean): Promise<boolean> {
    const recorded = this.#fingerprints.get(path)
    if (recorded === undefined || recorded !== this.#tolerate(() => fingerprintOf(path)))
      return false
    return isOlderThanRoot(path, timeIsUp).catch(() => false)
  }

  record(path: string): void {
    this.#tolerate(() => {
      // This changes the ctime, so that no earlier snapshot of the disk has the same fingerprint.
      testAttributes({ host: 'localhost', path })
      this.#fingerprints.set(path, fingerprintOf(path))
      this.#save()
    })
  }

  #read(): [string, string][] {
    return recordsSchema.parse(JSON.parse(readIfPresent(this.#file) ?? '[]'))
  }

  #save(): void {
    if (this.#fingerprints.size === 0) rmSync(this.#file, { force: true })
    else commitFile(this.#file, JSON.stringify([...this.#fingerprints]))
  }

  /** A directory without a record is merely healed from scratch. */
  #tolerate<T>(action: () => T): T | undefined {
    try {
      return action()
    } catch (error) {
      const reason = (error as Error).message
      this.#log.warning('cannot track the directory of an offline brick', { reason })
      return undefined
    }
  }
}

function fingerprintOf(path: string): string {
  return [path, join(path, '.glusterfs')]
    .map(each => lstatSync(each, { bigint: true, throwIfNoEntry: false }))
    .map(stats => `${stats?.ino}:${stats?.ctimeNs}`)
    .join(' ')
}

/** Finds files that were restored in place. `record` has given the root the latest ctime. */
async function isOlderThanRoot(root: string, timeIsUp: () => boolean): Promise<boolean> {
  const { ctimeNs: recorded } = await lstat(root, { bigint: true })
  const handles = Buffer.from(join(root, '.glusterfs'))
  const directories = [Buffer.from(root)]
  for (let parent = directories.pop(); parent !== undefined; parent = directories.pop()) {
    for (const name of await readdir(parent, 'buffer')) {
      const path = Buffer.concat([parent, Buffer.from('/'), name])
      if (path.equals(handles)) continue
      const stats = await lstat(path, { bigint: true })
      if (stats.ctimeNs > recorded || timeIsUp()) return false
      if (stats.isDirectory()) directories.push(path)
    }
  }
  return true
}

/** A brick process holds a flock on the directory that it serves. */
function isServed(path: string): boolean {
  const fd = sys.openat(sys.AT_FDCWD, path, sys.O.RDONLY | sys.O.DIRECTORY | sys.O.CLOEXEC)
  if (fd < 0) return false
  const locked = sys.flock(fd, sys.LOCK_EX | sys.LOCK_NB) === -Errno.EAGAIN
  sys.close(fd)
  return locked
}
