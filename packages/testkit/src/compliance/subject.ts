/** The graph under a compliance test, with the calls and assertions that the cases share. */

import assert from 'node:assert/strict'
import {
  callFop,
  Errno,
  type Fd,
  type FopArgs,
  type FopName,
  type FopReplies,
  type Loc,
  OpenFlag,
  type Reply,
} from '@ashlar/core'
import { errnoOf, good, type TestVolume } from '../test-volume.ts'

export type ErrnoName = keyof typeof Errno

/** A case runs in an empty directory of its own, and names the fops that it verifies. */
export interface Case {
  readonly fops: readonly FopName[]
  readonly title: string
  run(subject: Subject): Promise<void>
}

/** Spans several stripe blocks and disperse stripes, and is aligned with neither. */
export const LARGE_BYTES = 300_001
/** Enough names that some hash to each subvolume. */
export const NAMES: readonly string[] = ['a', 'bb', 'ccc', 'dddd']
const READ_BYTES = 128 * 1024

function outcomeOf(reply: { readonly ok: boolean }): string {
  const errno = errnoOf(reply)
  if (errno === 0) return 'success'
  return Object.entries(Errno).find(([, value]) => value === errno)?.[0] ?? `errno ${errno}`
}

/** Asserts that the reply is a failure with one of the errnos. */
export function fails(reply: { readonly ok: boolean }, ...expected: ErrnoName[]): void {
  const outcome = outcomeOf(reply)
  assert(
    expected.includes(outcome as ErrnoName),
    `expected ${expected.join(' or ')}, got ${outcome}`,
  )
}

/** Bytes without zeros whose period, a prime, reveals a block at the wrong offset. */
export function pattern(length: number): Buffer {
  return Buffer.alloc(length, Buffer.from(Array.from({ length: 251 }, (_, i) => i + 1)))
}

export class Subject {
  readonly volume: TestVolume
  readonly #directory: string
  readonly #fds: Fd[] = []

  constructor(volume: TestVolume, directory: string) {
    this.volume = volume
    this.#directory = directory
  }

  /** The path of `name` in the case's directory. */
  at(name = ''): string {
    return name === '' ? this.#directory : `${this.#directory}/${name}`
  }

  loc(name = ''): Promise<Loc> {
    return this.volume.loc(this.at(name))
  }

  /** Sends a fop, as the volume's default caller unless `lkOwner` names another. */
  send<F extends FopName>(fop: F, args: FopArgs[F], lkOwner?: string): Promise<Reply<F>> {
    const { top, ctx } = this.volume
    return callFop(top, fop, { ...ctx, lkOwner: lkOwner ?? ctx.lkOwner }, args)
  }

  /** Sends a fop that must succeed. */
  async ok<F extends FopName>(fop: F, args: FopArgs[F], lkOwner?: string): Promise<FopReplies[F]> {
    const reply = await this.send(fop, args, lkOwner)
    assert(reply.ok, `${fop}: expected success, got ${outcomeOf(reply)}`)
    return reply as FopReplies[F]
  }

  /** Creates a file, which stays open until the case ends. */
  async file(name: string, content: Buffer | string = ''): Promise<Fd> {
    const { reply, fd } = await this.volume.create(this.at(name))
    this.#fds.push(fd)
    good(reply)
    if (content.length > 0) await this.write(fd, content, 0)
    await this.ok('flush', { fd })
    return fd
  }

  async open(name: string, flags: number = OpenFlag.RDWR): Promise<Fd> {
    const fd = await this.volume.open(this.at(name), flags)
    this.#fds.push(fd)
    return fd
  }

  /** An fd that no fop has opened yet. */
  unopened({ inode }: Loc, flags: number): Fd {
    const fd = this.volume.graph.openFd(inode, { flags, pid: this.volume.ctx.pid })
    this.#fds.push(fd)
    return fd
  }

  async opendir(name = ''): Promise<Fd> {
    const loc = await this.loc(name)
    const fd = this.unopened(loc, OpenFlag.DIRECTORY)
    await this.ok('opendir', { loc, fd })
    return fd.bind()
  }

  async write(fd: Fd, content: Buffer | string, offset: number, flags = 0): Promise<void> {
    const data = Buffer.from(content)
    assert.equal((await this.ok('writev', { fd, data, offset, flags })).written, data.length)
  }

  /** Asserts the size and every byte of an open file. */
  async holds(fd: Fd, content: Buffer | string): Promise<void> {
    const expected = Buffer.from(content)
    assert.equal((await this.ok('fstat', { fd })).stat.size, expected.length)
    for (let offset = 0; offset <= expected.length; offset += READ_BYTES) {
      const { data } = await this.ok('readv', { fd, offset, size: READ_BYTES, flags: 0 })
      const same = data.equals(expected.subarray(offset, offset + READ_BYTES))
      assert(same, `the ${data.length} bytes read at ${offset} are wrong`)
    }
  }

  /** Asserts the entries of a directory. */
  async lists(names: readonly string[], directory = ''): Promise<void> {
    assert.deepEqual(await this.volume.names(this.at(directory)), names.toSorted())
  }

  close(): void {
    for (const fd of this.#fds.splice(0)) fd.unref()
  }
}
