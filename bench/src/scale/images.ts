/**
 * ImageStore: an XFS image that holds one filled disk image for each number of files. A brick's disk
 * is a reflink of such an image, so every job starts from the same state, with nothing in the page cache.
 */

import {
  existsSync,
  mkdirSync,
  renameSync,
  rmdirSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { writeSnapshotRecord } from '@ashlar/brick'
import { createImage, succeed } from '@ashlar/testkit'
import { run, until } from '../command.ts'
import { fill } from './fill.ts'

const GiB = 2 ** 30
const STORE_BYTES = 20 * GiB
const DISK_BYTES = 16 * GiB
const DETACH_SECONDS_MAX = 300
const DETACH_POLL_MS = 250

export async function mountDisk(image: string, path: string): Promise<void> {
  mkdirSync(path, { recursive: true })
  await succeed('mount', ['-o', 'loop,nouuid', image, path])
}

function isAttached(image: string): boolean {
  return run('losetup', ['--associated', image]) !== ''
}

async function unmount(image: string, path: string): Promise<void> {
  run('umount', ['--lazy', path])
  // This also unmounts it in the mount namespaces that were created meanwhile.
  rmdirSync(path)
  await until(`${image} is detached`, DETACH_SECONDS_MAX, () => !isAttached(image), DETACH_POLL_MS)
}

function format(image: string): void {
  writeFileSync(image, '')
  truncateSync(image, DISK_BYTES)
  // The xattrs of all features together do not fit into the default of 512 bytes.
  run('mkfs.xfs', ['-q', '-i', 'size=1024', image])
}

export class ImageStore {
  readonly #path: string

  constructor(home: string) {
    const image = `${home}/store.img`
    this.#path = `${home}/store`
    mkdirSync(this.#path, { recursive: true })
    if (isAttached(image))
      throw new Error(`${image} is in use: end the other run, or unmount ${this.#path}`)
    if (!existsSync(image)) createImage(image, 'xfs', STORE_BYTES)
    const device = run('losetup', ['--find', '--show', '--direct-io=on', image]).trim()
    try {
      run('mount', [device, this.#path])
    } finally {
      // This takes effect with the unmount.
      run('losetup', ['--detach', device])
    }
  }

  /** Fills an image unless it exists. It has a brick's contents in `files`, and a snapshot of them in `spare`. */
  async prepare(files: number): Promise<void> {
    if (existsSync(this.#filled(files))) return
    const [image, path] = [`${this.#path}/filling.img`, `${this.#path}/filling`]
    format(image)
    await mountDisk(image, path)
    try {
      fill(`${path}/files`, files, false)
      fill(`${path}/spare`, files, true)
      // A recycled tree trusts only the files from before the second in its record.
      await delay(1000)
      const since = Math.floor(Date.now() / 1000)
      writeSnapshotRecord(`${path}/spare`, { method: 'reflink', since })
    } finally {
      await unmount(image, path)
    }
    renameSync(image, this.#filled(files))
  }

  /** Returns the image of disk `n`, which replaces the previous one. Without `files` it is empty. */
  disk(n: number, files?: number): string {
    const image = `${this.#path}/disk-${n}.img`
    rmSync(image, { force: true })
    if (files === undefined) format(image)
    else run('cp', ['--reflink=always', this.#filled(files), image])
    return image
  }

  [Symbol.asyncDispose](): Promise<void> {
    return unmount(`${this.#path}.img`, this.#path)
  }

  #filled(files: number): string {
    return `${this.#path}/${files}.img`
  }
}
