/** ModelInode: an object of the modelled file system, as the running kernel sees it. */

import { S_IFDIR, S_IFLNK, S_IFMT, S_IFREG } from '@ashlar/core'
import { Content } from './content.ts'

export interface Time {
  readonly sec: number
  readonly nsec: number
}

export interface Attributes {
  mode: number
  uid: number
  gid: number
  atime: Time
  mtime: Time
}

export interface ModelEntry {
  readonly inode: ModelInode
  /** Its position in listings. Entries keep theirs when others are removed. */
  readonly cookie: number
}

export class ModelInode implements Attributes {
  readonly ino: number
  mode: number
  uid = 0
  gid = 0
  atime: Time
  mtime: Time
  ctime: Time
  readonly btime: Time
  rdev = 0
  /** The entries that lead to it. */
  links = 0
  /** Of a symbolic link. */
  target = ''
  /** Of a directory. */
  parent: ModelInode = this
  readonly entries = new Map<string, ModelEntry>()
  readonly xattrs = new Map<string, Buffer>()
  #content: Content | undefined

  constructor(ino: number, mode: number, now: Time) {
    this.ino = ino
    this.mode = mode
    this.atime = this.mtime = this.ctime = this.btime = now
  }

  get content(): Content {
    this.#content ??= new Content()
    return this.#content
  }

  get isDirectory(): boolean {
    return (this.mode & S_IFMT) === S_IFDIR
  }

  get isRegular(): boolean {
    return (this.mode & S_IFMT) === S_IFREG
  }

  get isSymlink(): boolean {
    return (this.mode & S_IFMT) === S_IFLNK
  }

  child(name: string): ModelInode | undefined {
    return this.entries.get(name)?.inode
  }
}
