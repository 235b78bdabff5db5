/** Random changes of a small tree through any client graph, and a description of a tree for comparisons. */

import { createHash } from 'node:crypto'
import {
  entryLoc,
  Errno,
  errnoName,
  gfidText,
  type Inode,
  inodeLoc,
  type Loc,
  OpenFlag,
  S_IFIFO,
  SetAttr,
} from '@ashlar/core'
import type { SeededRandom } from './seeded-random.ts'
import { errnoOf, good, type TestVolume } from './test-volume.ts'

const NAMES = ['a', 'b', 'c', 'd', 'e']
const DIRECTORIES = ['x', 'y', 'z']
const READ_BYTES = 128 * 1024
const WEIGHTS = {
  create: 8,
  write: 8,
  truncate: 3,
  discard: 1,
  mkdir: 5,
  symlink: 1,
  fifo: 0.3,
  link: 3,
  unlink: 3,
  rmdir: 2,
  rename: 5,
  move: 4,
  attributes: 2,
  xattr: 2,
}

export class TreeChurn {
  readonly #volume: TestVolume
  readonly #rng: SeededRandom
  readonly #fileBytes: number
  /** Paths that have existed. Many no longer do, and their operations fail. */
  readonly #files: string[] = []
  readonly #directories: string[] = ['']

  constructor(volume: TestVolume, rng: SeededRandom, fileBytes: number) {
    this.#volume = volume
    this.#rng = rng
    this.#fileBytes = fileBytes
  }

  /** Makes one change, which may fail. Returns its description. */
  async step(): Promise<string> {
    const rng = this.#rng
    const kind = rng.weighted(WEIGHTS)
    const isDirectory = kind === 'mkdir' || kind === 'rmdir' || kind === 'move'
    const known =
      isDirectory || (['attributes', 'xattr'].includes(kind) && rng.chance(0.3))
        ? this.#directories
        : this.#files
    const old = rng.pick(known.slice(-6)) ?? '/a'
    const fresh = `${rng.pick(this.#directories.slice(-5).concat(''))}/${rng.pick(isDirectory || rng.chance(0.05) ? DIRECTORIES : NAMES)}`
    try {
      const errno = errnoOf(await this.#change(kind, old, fresh))
      const adds = ['create', 'mkdir', 'link', 'rename', 'move'].includes(kind)
      if (errno === 0 && adds) known.push(fresh)
      return `${kind} ${old} ${fresh}: ${errno === 0 ? 'ok' : errnoName(errno)}`
    } catch (error) {
      if (!(error as Error).message.startsWith('errno ')) throw error
      return `${kind} ${old} ${fresh}: ${(error as Error).message}`
    }
  }

  /** The checks of the kernel come first, because a graph relies on them. */
  async #change(kind: keyof typeof WEIGHTS, old: string, fresh: string): Promise<{ ok: boolean }> {
    const volume = this.#volume
    const rng = this.#rng
    const invalid = { ok: false, errno: Errno.EINVAL }
    const target = await volume.lookup(fresh)
    if (
      ['create', 'mkdir', 'symlink', 'fifo', 'link'].includes(kind) &&
      errnoOf(target) !== Errno.ENOENT
    )
      return invalid
    if (kind === 'mkdir') return volume.mkdir(fresh)
    if (kind === 'symlink') return volume.symlink(fresh, `../${old}`)
    if (kind === 'fifo') return volume.mknod(fresh, S_IFIFO | 0o640)
    if (kind === 'create') {
      good(await volume.mknod(fresh))
      return this.#changeData('write', fresh)
    }
    const { stat } = good(await volume.lookup(old || '/'))
    if (kind === 'attributes') {
      const change = {
        mode: 0o700 | rng.integer(0o100),
        uid: rng.integer(3),
        mtime: 1e9 + rng.integer(9),
      }
      const valid = rng.pick([SetAttr.MODE, SetAttr.UID, SetAttr.MTIME])
      return stat.isSymlink ? invalid : volume.setattr(old, valid, change)
    }
    if (kind === 'xattr') {
      const name = `user.${rng.pick(NAMES.slice(0, 2))}`
      if (!stat.isRegular && !stat.isDirectory) return invalid
      if (rng.chance(0.7)) return volume.setxattr(old, { [name]: rng.bytes(1 + rng.integer(8)) })
      return volume.top.removexattr(volume.ctx, { loc: await volume.loc(old), name })
    }
    if (old === '' || stat.isDirectory !== (kind === 'rmdir' || kind === 'move')) return invalid
    if (kind === 'link') return volume.link(old, fresh)
    if (kind === 'unlink') return volume.unlink(old)
    if (kind === 'rmdir') return this.#removeTree(old)
    if (kind !== 'rename' && kind !== 'move')
      return stat.isRegular ? this.#changeData(kind, old) : invalid
    const clashes =
      target.ok && (target.stat.gfid === stat.gfid || target.stat.isDirectory !== stat.isDirectory)
    const nested = fresh.startsWith(`${old}/`) || old.startsWith(`${fresh}/`)
    return clashes || nested ? invalid : volume.rename(old, fresh)
  }

  async #changeData(kind: string, path: string): Promise<{ ok: boolean }> {
    const { top, ctx } = this.#volume
    const rng = this.#rng
    const fd = await this.#volume.open(path)
    const offset = rng.chance(0.3) ? 0 : rng.integer(this.#fileBytes)
    const length = 1 + rng.integer(this.#fileBytes / rng.pick([2, 50]))
    const data = Buffer.alloc(length, rng.bytes(13))
    const reply = await (kind === 'write'
      ? top.writev(ctx, { fd, data, offset, flags: 0 })
      : kind === 'truncate'
        ? top.ftruncate(ctx, { fd, offset })
        : top.discard(ctx, { fd, offset, length }))
    await top.flush(ctx, { fd })
    fd.unref()
    return reply
  }

  async #removeTree(path: string): Promise<{ ok: boolean }> {
    const volume = this.#volume
    for (const name of await volume.names(path)) {
      const { stat } = good(await volume.lookup(`${path}/${name}`))
      await (stat.isDirectory
        ? this.#removeTree(`${path}/${name}`)
        : volume.unlink(`${path}/${name}`))
    }
    return await volume.rmdir(path)
  }
}

/** A line for each object, with everything that a faithful copy of a volume keeps. */
export async function describeTree(volume: TestVolume, path = '', entry?: Loc): Promise<string[]> {
  const { top, ctx, graph } = volume
  const found = await volume.lookup(entry ?? '/')
  const { stat } = good(found)
  const inode = graph.inodes.find(stat.gfid) as Inode
  const loc = inodeLoc(inode)
  const listed = await top.getxattr(ctx, { loc, name: '' })
  const dict = listed.ok ? listed.dict : undefined
  const xattrs = [...(dict?.keys() ?? [])]
    .filter(name => /^(user|system|security)\.(?!trusted\.)/.test(name))
    .map(name => `${name}=${dict?.getBytes(name)?.toString('hex')}`)
  const line = [path || '/', gfidText(stat.gfid), stat.mode.toString(8), stat.uid, stat.gid]
  line.push(`${stat.mtime}.${stat.mtimeNsec}`, ...xattrs.sort())
  if (stat.isSymlink) line.push(good(await top.readlink(ctx, { loc, size: 4096 })).target)
  if (!stat.isDirectory) line.push(`links=${stat.nlink}`)
  if (stat.isRegular) {
    const hash = createHash('sha256')
    const fd = graph.anonymousFd(inode, OpenFlag.RDONLY)
    for (let offset = 0; offset < stat.size; offset += READ_BYTES)
      hash.update(good(await top.readv(ctx, { fd, size: READ_BYTES, offset, flags: 0 })).data)
    fd.unref()
    line.push(stat.size, hash.digest('hex').slice(0, 12))
  }
  const lines = [line.join(' ')]
  const names = new Set(stat.isDirectory ? (await volume.list(loc)).map(({ name }) => name) : [])
  for (const name of [...names].filter(each => each !== '.' && each !== '..').sort()) {
    const child = entryLoc(inode, name, graph.inodes.create())
    lines.push(...(await describeTree(volume, `${path}/${name}`, child)))
  }
  return lines
}
