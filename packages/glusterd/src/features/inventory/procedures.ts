/** The pool procedure behind the inventory. */

import { capacity } from '@ashlar/contract'
import { z } from 'zod'

/** `id` is unique on its server. */
export const filesystemReport = capacity.extend({ id: z.string(), isRoot: z.boolean() })
export type FilesystemReport = z.infer<typeof filesystemReport>

const directoryReport = z.object({
  /** The last known one if the directory is missing; null if none is known. */
  filesystem: z.string().nullable(),
  /** Also true if another directory is at its path, as when its disk is not mounted. */
  missing: z.boolean(),
})

const brickReport = z.object({
  online: z.boolean(),
  pid: z.number().int().nullable(),
  port: z.number().int().nullable(),
  pendingHeals: z.number().int().nullable(),
  splitBrains: z.number().int(),
})
export type BrickReport = z.infer<typeof brickReport>

const serverReport = z.object({
  version: z.string(),
  /** A volume needs the self-heal daemon, and it does not run. */
  selfHealDown: z.boolean(),
  /** Absent in the report of an earlier release. */
  serverQuorumLost: z.boolean().optional(),
  filesystems: z.array(filesystemReport),
  /** All bricks and registered storage, by path. */
  directories: z.record(z.string(), directoryReport),
  /** The bricks of started volumes, by path. */
  bricks: z.record(z.string(), brickReport),
})
export type ServerReport = z.infer<typeof serverReport>

export const INVENTORY_PROCEDURES = {
  /** The callee's processes and file systems. It crawls no brick. */
  survey: { open: false, request: z.object({}), reply: serverReport },
} as const
