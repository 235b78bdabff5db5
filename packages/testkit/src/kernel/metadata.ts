/** Metadata: the calls for attributes and xattrs, by path or by descriptor. Facts: Linux fs/fuse/dir.c and xattr.c. */

import { Dict, type Iatt, SetAttr } from '@ashlar/core'
import { Fattr, GETXATTR_IN, Opcode, SETATTR_IN, SETXATTR_IN } from '@ashlar/fuse'
import type { InodeCache } from './cache.ts'
import { Attributes, type KernelFile, type KernelInode } from './inode.ts'
import { attributesOf, encode, nameOf } from './messages.ts'
import type { SystemCall } from './process.ts'

const XATTR_BYTES_MAX = 65_536

export type Target = KernelInode | KernelFile

export class Metadata {
  readonly #cache: InodeCache

  constructor(cache: InodeCache) {
    this.#cache = cache
  }

  /** Even fstat sends no file handle. */
  async stat(call: SystemCall, on: Target): Promise<Iatt> {
    const reply = await call.step({ fop: 'fh' in on ? 'fstat' : 'stat', on }, async () => ({
      stat: await this.#cache.attributes(call, inodeOf(on), Attributes.ALL),
    }))
    return reply.stat
  }

  access(call: SystemCall, on: Target): Promise<void> {
    return call.step({ fop: 'access', on }, () => this.#cache.permit(call, inodeOf(on)))
  }

  statfs(call: SystemCall, on: Target): Promise<void> {
    return call.step(
      { fop: 'statfs', on },
      async () => void (await this.#request(call, on, Opcode.STATFS)),
    )
  }

  /** chmod, chown or utimes. */
  async change(
    call: SystemCall,
    on: Target,
    stat: Pick<Iatt, 'mode'> | Pick<Iatt, 'uid' | 'gid'> | Pick<Iatt, 'mtime'>,
  ): Promise<void> {
    const inode = inodeOf(on)
    const valid =
      'mode' in stat ? SetAttr.MODE : 'mtime' in stat ? SetAttr.MTIME : SetAttr.UID | SetAttr.GID
    using _ = await call.lock(inode)
    await call.step({ fop: 'setattr', on, args: { stat, valid } }, () =>
      this.#setattr(call, inode, encode(SETATTR_IN, { valid, ...stat })),
    )
    if (inode.isDirectory && 'mode' in stat)
      for (const dentry of inode.dentries) dentry.validUntil = 0
  }

  async truncate(call: SystemCall, on: Target, size: number): Promise<void> {
    const inode = inodeOf(on)
    const valid = Fattr.SIZE | Fattr.LOCKOWNER
    const head = encode(SETATTR_IN, {
      size,
      lockOwner: call.process.owner,
      valid,
      ...('fh' in on && { fh: on.fh, valid: valid | Fattr.FH }),
    })
    if (on === inode) await this.access(call, on)
    using _ = await call.lock(inode)
    inode.isResizing = true
    await call
      .step({ fop: 'fh' in on ? 'ftruncate' : 'truncate', on, args: { offset: size } }, () =>
        this.#setattr(call, inode, head),
      )
      .finally(() => (inode.isResizing = false))
  }

  async getxattr(call: SystemCall, on: Target, name: string): Promise<string> {
    const reply = await call.step({ fop: 'getxattr', on, args: { name } }, async () => {
      await this.#permit(call, on, name)
      const value = await this.#request(
        call,
        on,
        Opcode.GETXATTR,
        encode(GETXATTR_IN, { size: XATTR_BYTES_MAX }),
        nameOf(name),
      )
      return { value, dict: new Dict().setBytes(name, value) }
    })
    return String(reply.value)
  }

  /** No fop returns names without values, so the step claims only that the object is there. */
  async listxattr(call: SystemCall, on: Target): Promise<string[]> {
    const reply = await call.step({ fop: 'access', on }, async () => ({
      names: await this.#request(
        call,
        on,
        Opcode.LISTXATTR,
        encode(GETXATTR_IN, { size: XATTR_BYTES_MAX }),
      ),
    }))
    return String(reply.names).split('\0').slice(0, -1)
  }

  async setxattr(call: SystemCall, on: Target, name: string, text: string): Promise<void> {
    const value = Buffer.from(text)
    using _ = await call.lock(inodeOf(on))
    await call.step(
      { fop: 'setxattr', on, args: { dict: new Dict().setBytes(name, value) } },
      async () => {
        await this.#permit(call, on, name)
        await this.#request(
          call,
          on,
          Opcode.SETXATTR,
          encode(SETXATTR_IN, { size: value.length }),
          nameOf(name),
          value,
        )
        inodeOf(on).invalid |= Attributes.CTIME
      },
    )
  }

  async removexattr(call: SystemCall, on: Target, name: string): Promise<void> {
    using _ = await call.lock(inodeOf(on))
    await call.step({ fop: 'removexattr', on, args: { name } }, async () => {
      await this.#permit(call, on, name)
      await this.#request(call, on, Opcode.REMOVEXATTR, nameOf(name))
      inodeOf(on).invalid |= Attributes.CTIME
    })
  }

  async #permit(call: SystemCall, on: Target, xattr: string): Promise<void> {
    if (xattr.startsWith('user.')) await this.#cache.permit(call, inodeOf(on))
  }

  /** Only another size drops the pages here. Attributes that were invalidated meanwhile are taken, but not trusted. */
  async #setattr(call: SystemCall, inode: KernelInode, head: Buffer): Promise<void> {
    const { version } = this.#cache
    const reply = attributesOf(await this.#request(call, inode, Opcode.SETATTR, head))
    const { size } = inode.stat
    this.#cache.setAttributes(
      inode,
      inode.version > version ? { ...reply, attributesMs: 0 } : reply,
    )
    if (reply.stat.isRegular && size !== reply.stat.size) await call.wait('page', inode.dropPages())
  }

  #request(call: SystemCall, on: Target, opcode: number, ...parts: Buffer[]): Promise<Buffer> {
    return this.#cache.connection.request(call, opcode, inodeOf(on).nodeid, ...parts)
  }
}

function inodeOf(target: Target): KernelInode {
  return 'fh' in target ? target.inode : target
}
