/**
 * Directory and File: the objects that bindings of libgfapi offer (libgfapi-ruby's GFS::Directory
 * and GFS::File), each for one path of a volume.
 */

import type { PathLike as LocalPath } from 'node:fs'
import { open } from 'node:fs/promises'
import type { Dirent, Stats } from './stats.ts'
import type { PathLike } from './path-walk.ts'
import type { Volume } from './volume.ts'

/** A directory of a volume. It need not exist yet. */
export class Directory {
  readonly volume: Volume
  readonly path: PathLike

  constructor(volume: Volume, path: PathLike) {
    this.volume = volume
    this.path = path
  }

  /** Creates the directory. Rejects with EEXIST if the path exists. */
  async create(mode = 0o755): Promise<void> {
    await this.volume.mkdir(this.path, mode)
  }

  entries(): Promise<Dirent[]> {
    return this.volume.readdir(this.path, { withFileTypes: true })
  }

  stat(): Promise<Stats> {
    return this.volume.stat(this.path)
  }

  /** Removes it when it is empty. */
  async delete(): Promise<void> {
    await this.volume.rmdir(this.path)
  }
}

/** A file of a volume. It need not exist yet. */
export class File {
  readonly volume: Volume
  readonly path: PathLike

  constructor(volume: Volume, path: PathLike) {
    this.volume = volume
    this.path = path
  }

  /** Replaces the content with `data`. Resolves with the number of bytes. */
  async write(data: string | Uint8Array, mode = 0o644): Promise<number> {
    const bytes = typeof data === 'string' ? Buffer.from(data) : data
    await this.volume.writeFile(this.path, bytes, { mode })
    return bytes.length
  }

  /** Replaces the content by streaming a local file. Resolves with the number of bytes. */
  async writeFile(local: LocalPath, mode = 0o644): Promise<number> {
    let count = 0
    // Open the source first, so that a missing one does not truncate the target.
    await using source = await open(local)
    const stream = source.createReadStream({ autoClose: false, highWaterMark: 1024 * 1024 })
    const counted = async function* (): AsyncGenerator<Buffer> {
      for await (const piece of stream) {
        count += (piece as Buffer).length
        yield piece as Buffer
      }
    }
    await this.volume.writeFile(this.path, counted(), { mode })
    return count
  }

  read(): Promise<Buffer>
  read(encoding: BufferEncoding): Promise<string>
  read(encoding?: BufferEncoding): Promise<Buffer | string> {
    return encoding === undefined
      ? this.volume.readFile(this.path)
      : this.volume.readFile(this.path, encoding)
  }

  stat(): Promise<Stats> {
    return this.volume.stat(this.path)
  }

  async delete(): Promise<void> {
    await this.volume.unlink(this.path)
  }
}
