/** FilledVolume: a started volume of one set on filled disks, with a mount for the concurrent client. */

import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, readFileSync, renameSync } from 'node:fs'
import { readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { type Cluster, type Mount, succeed } from '@ashlar/testkit'
import { CONTENT, FILES_PER_DIRECTORY, LARGE_SHARE, TIME_S } from './fill.ts'
import { type ImageStore, mountDisk } from './images.ts'

export const TYPES = {
  'one brick': { bricks: 1, words: '', fileBytes: CONTENT.length },
  'replica 2': { bricks: 2, words: 'replica 2', fileBytes: CONTENT.length },
  'disperse 2+1': { bricks: 3, words: 'disperse 3 redundancy 1', fileBytes: 2 * CONTENT.length },
} as const
export type VolumeType = keyof typeof TYPES

export class FilledVolume {
  readonly cluster: Cluster
  readonly type: VolumeType
  readonly files: number
  mount!: Mount
  readonly #store: ImageStore
  readonly #images: string[] = []

  constructor(cluster: Cluster, store: ImageStore, type: VolumeType, files: number) {
    this.cluster = cluster
    this.#store = store
    this.type = type
    this.files = files
  }

  async start(): Promise<void> {
    const { bricks, words } = TYPES[this.type]
    const places: string[] = []
    while (places.length < bricks) places.push(await this.addDisk(this.files))
    await this.command(`volume create gv0 ${words} ${places.join(' ')} force`)
    for (let n = 0; n < bricks; n++) {
      const [from, to] = [`${this.disk(n)}/files`, this.brick(n)]
      const handles = readdirSync(`${from}/.glusterfs`).filter(name => name.length === 2)
      mkdirSync(`${to}/.glusterfs`, { recursive: true, mode: 0o700 })
      for (const name of ['large', 'tree', ...handles.map(each => `.glusterfs/${each}`)])
        renameSync(`${from}/${name}`, `${to}/${name}`)
    }
    await this.command('volume start gv0')
    this.mount = await this.cluster.mount('gv0')
    await this.#verify()
  }

  command(line: string): Promise<string> {
    return this.cluster.command(...line.split(/ +/))
  }

  /** Bricks are counted from 0. */
  brick(n: number): string {
    return `${this.cluster.path}/disk-${n}/brick`
  }

  disk(n: number): string {
    return dirname(this.brick(n))
  }

  /** Returns `HOST:PATH` of its brick. */
  async addDisk(files?: number): Promise<string> {
    const n = this.#images.length
    this.#images.push(this.#store.disk(n, files))
    await mountDisk(this.#images[n] as string, this.disk(n))
    return `${this.cluster.host}:${this.brick(n)}`
  }

  /** The file system writes nothing more, not even its log. */
  async cutPower(n: number): Promise<void> {
    await succeed('xfs_io', ['-x', '-c', 'shutdown', this.disk(n)])
  }

  async remount(n: number): Promise<void> {
    await succeed('umount', [this.disk(n)])
    await mountDisk(this.#images[n] as string, this.disk(n))
  }

  /** The process of a brick, and the address of its control calls. */
  process(n: number): { pid: number; socket: string; path: string } {
    const path = this.brick(n)
    for (const pid of this.cluster.processes()) {
      const words = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')
      const socket = words.find(word => word.endsWith('.socket'))
      if (socket !== undefined && words.some(word => word.endsWith(path)))
        return { pid, socket, path }
    }
    throw new Error(`${path} has no process`)
  }

  /** Spares the next job the writeback of this one. */
  async [Symbol.asyncDispose](): Promise<void> {
    for (const n of this.#images.keys()) await this.cutPower(n)
  }

  async #verify(): Promise<void> {
    const { path } = this.mount
    assert.equal((await readdir(`${path}/tree/d0`)).length, FILES_PER_DIRECTORY)
    for (const name of ['tree/d1/file-0', `large/file-${this.files / LARGE_SHARE - 1}`]) {
      assert.deepEqual(await readFile(`${path}/${name}`), Buffer.alloc(TYPES[this.type].fileBytes))
      const { nlink, ctimeMs } = await stat(`${path}/${name}`)
      assert.deepEqual([nlink, ctimeMs], [1, TIME_S * 1000])
    }
    // This also gives the root of a dispersed volume a version.
    await writeFile(`${path}/first`, CONTENT)
  }
}
