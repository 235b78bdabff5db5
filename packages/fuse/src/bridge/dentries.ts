/**
 * Dentries: makes the kernel look names up again or forget inodes, without disturbing their users.
 *
 * A plain INVAL_ENTRY unhashes the dentry (`d_invalidate`, Linux fs/dcache.c). That detaches every
 * mount on or below it, in all namespaces, and turns a working directory into "(deleted)". Linux 6.5
 * offers EXPIRE_ONLY and Linux 6.18 has PRUNE, which do neither. Older kernels get a plain invalidation
 * only for a name that no longer exists, or for a file that is neither open nor a mount point.
 */

import { type Clock, encodeName, Errno, type Inode, type Reply } from '@ashlar/core'
import type { Device } from '../device.ts'
import { EXPIRE_ONLY, Init2, Notify, PRUNE_MINOR } from '../protocol/constants.ts'
import { INVAL_ENTRY_OUT, PRUNE_OUT } from '../protocol/table.ts'
import { write64 } from '../protocol/words.ts'
import { MountPoints } from './mount-points.ts'
import { NameExpiry } from './name-expiry.ts'
import type { Node, NodeTable } from './nodes.ts'
import type { Session } from './session.ts'

const NODEID_BYTES = 8

export interface DentriesDeps {
  readonly clock: Clock
  readonly device: Device
  readonly nodes: NodeTable
  session(): Session | undefined
  /** Looks an entry up on the bricks. */
  lookup(directory: Node, name: string): Promise<Reply<'lookup'>>
}

export class Dentries {
  readonly #deps: DentriesDeps
  readonly #checkResult: (result: number) => void
  readonly #mountPoints: MountPoints
  readonly expiry = new NameExpiry((directory, names) => this.#sendExpiry(directory, names))

  constructor(deps: DentriesDeps, checkResult: (result: number) => void) {
    this.#deps = deps
    this.#checkResult = checkResult
    this.#mountPoints = new MountPoints(deps.clock)
  }

  /** Makes the kernel look the names up again, and resolves when that is done. */
  expire(directory: Node, names: readonly string[]): Promise<void> {
    return this.expiry.expire(directory, names)
  }

  /** Makes the kernel forget those of the nodes that are not in use. */
  async evict(nodes: readonly Node[]): Promise<void> {
    if ((this.#deps.session()?.minor ?? 0) < PRUNE_MINOR) return this.#evictByName(nodes)
    this.#checkResult(await this.#deps.device.notify(Notify.PRUNE, pruning(nodes)))
  }

  async #evictByName(nodes: readonly Node[]): Promise<void> {
    for (const node of nodes) {
      // Any directory can be a working directory.
      if (node.inode.isDirectory) continue
      for (const { parent, name } of [...node.inode.dentries]) {
        if ((await this.#mountPoints.names()).has(name) || node.opened > 0) continue
        const directory = this.#deps.nodes.find(parent.gfid)
        if (directory === undefined) continue
        const body = entryInvalidation(directory.id, name, 0)
        this.#checkResult(await this.#deps.device.notify(Notify.INVAL_ENTRY, body))
      }
    }
  }

  async #sendExpiry(directory: Node, names: readonly string[]): Promise<void> {
    const expires = ((this.#deps.session()?.flags2 ?? 0) & Init2.HAS_EXPIRE_ONLY) !== 0
    let sent = names
    if (!expires) {
      const harmless = await Promise.all(names.map(name => this.#mayUnhash(directory, name)))
      sent = names.filter((_, index) => harmless[index])
    }
    if (sent.length === 0) return
    const flags = expires ? EXPIRE_ONLY : 0
    const bodies = sent.map(name => entryInvalidation(directory.id, name, flags))
    for (const result of await this.#deps.device.notifyEach(Notify.INVAL_ENTRY, bodies))
      this.#checkResult(result)
  }

  /** A name that may be in use and still exists is left to its timeout. */
  async #mayUnhash(directory: Node, name: string): Promise<boolean> {
    const inode: Inode | undefined = directory.inode.children.get(name)?.inode
    const plainFile = inode?.isDirectory === false && !(await this.#mountPoints.names()).has(name)
    if (plainFile && (this.#deps.nodes.find(inode.gfid)?.opened ?? 0) === 0) return true
    const reply = await this.#deps.lookup(directory, name)
    if (reply.ok) return inode !== undefined && reply.stat.gfid !== inode.gfid
    // An open file loses only its path in /proc, which is better than a write to a renamed file.
    return reply.errno === Errno.ENOENT || plainFile
  }
}

function entryInvalidation(parent: number, name: string, flags: number): Buffer {
  const bytes = encodeName(name)
  const body = Buffer.allocUnsafe(INVAL_ENTRY_OUT.size + bytes.length + 1).fill(0)
  INVAL_ENTRY_OUT.encode(body, 0, { parent, namelen: bytes.length, flags })
  bytes.copy(body, INVAL_ENTRY_OUT.size)
  return body
}

function pruning(nodes: readonly Node[]): Buffer {
  const body = Buffer.alloc(PRUNE_OUT.size + nodes.length * NODEID_BYTES)
  PRUNE_OUT.encode(body, 0, { count: nodes.length })
  for (const [index, { id }] of nodes.entries())
    write64(body, PRUNE_OUT.size + index * NODEID_BYTES, id)
  return body
}
