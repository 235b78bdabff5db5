/**
 * The requests that wait for the next graph if distribute refuses them (core/next-graph.ts). A write
 * or a close is not among them: it may report the refusal of an earlier write, which a repetition would hide.
 */

import type { Graph } from '@ashlar/core'
import { Opcode } from '../protocol/constants.ts'

/** These are refused from the moment that a brick announces an add-brick, also if they are in progress then. */
const ALWAYS: ReadonlySet<number> = new Set([Opcode.RMDIR, Opcode.RENAME, Opcode.RENAME2])
const WHILE_OUTGROWN: ReadonlySet<number> = new Set([
  Opcode.LOOKUP,
  Opcode.CREATE,
  Opcode.MKNOD,
  Opcode.MKDIR,
  Opcode.SYMLINK,
  Opcode.LINK,
  Opcode.UNLINK,
  Opcode.OPENDIR,
  Opcode.READDIR,
  Opcode.READDIRPLUS,
])

export function isPostponable(opcode: number, { info }: Graph): boolean {
  return ALWAYS.has(opcode) || (info.outgrownLeaves.size > 0 && WHILE_OUTGROWN.has(opcode))
}
