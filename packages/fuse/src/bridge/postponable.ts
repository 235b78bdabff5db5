/** The requests that wait for the next graph if distribute refuses them (core/next-graph.ts). */

import type { Graph } from '@ashlar/core'
import { Opcode } from '../protocol/constants.ts'

/** These can be refused although they began before a brick announced the add-brick. */
const ALWAYS: ReadonlySet<number> = new Set([
  Opcode.CREATE,
  Opcode.MKNOD,
  Opcode.MKDIR,
  Opcode.SYMLINK,
  Opcode.LINK,
  Opcode.UNLINK,
  Opcode.RMDIR,
  Opcode.RENAME,
  Opcode.RENAME2,
  Opcode.SETXATTR,
  Opcode.REMOVEXATTR,
])
const WHILE_OUTGROWN: ReadonlySet<number> = new Set([
  Opcode.LOOKUP,
  Opcode.OPENDIR,
  Opcode.READDIR,
  Opcode.READDIRPLUS,
  // The file may have migrated, and shard looks up and creates blocks.
  Opcode.GETATTR,
  Opcode.OPEN,
  Opcode.READ,
  Opcode.WRITE,
  Opcode.SETATTR,
  Opcode.FALLOCATE,
  Opcode.LSEEK,
  Opcode.FSYNC,
])

export function isPostponable(opcode: number, { info }: Graph): boolean {
  return ALWAYS.has(opcode) || (info.outgrownLeaves.size > 0 && WHILE_OUTGROWN.has(opcode))
}
