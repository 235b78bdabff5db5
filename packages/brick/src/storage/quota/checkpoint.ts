/** The checkpoint of a brick's accounts, `.glusterfs/quota.json`. */

import type { Log } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import * as z from 'zod/mini'
import type { Brick } from '../posix/brick.ts'
import { attempt } from '../posix/custody.ts'
import { StateFile } from '../state-file.ts'
import { LIMIT_KINDS } from './protocol.ts'

const gfid = z.guid()
const usage = z.object({ bytes: z.number(), files: z.number(), directories: z.number() })
const whole = z.number().check(z.refine(Number.isInteger))
const limit = z.nullable(z.object({ hard: whole, softPercent: z.nullable(whole) }))
const limits = z.array(z.object({ gfid, kind: z.enum(LIMIT_KINDS), serial: z.number(), limit }))
const schema = z.object({
  custody: z.optional(z.string()),
  /** A restore has replaced the limits' xattrs with those of its snapshot. */
  restored: z.optional(z.boolean()),
  /** Absent from release 0.2.0, whose counters omit the space reserved beyond the end of files. */
  countsReserved: z.optional(z.boolean()),
  settings: z.object({ version: z.number(), sets: z.number(), scale: z.number() }),
  /** `exact`: written at a clean stop, after a complete scan. */
  accounts: z.array(z.object({ gfid, limits, usage, elsewhere: usage, exact: z.boolean() })),
})
export type Checkpoint = z.infer<typeof schema>

const file = new StateFile('.glusterfs/quota.json', schema)

/** `foreign`: another program has served the brick since. Undefined if there is no usable file. */
export function readCheckpoint(brick: Brick): (Checkpoint & { foreign: boolean }) | undefined {
  const saved = file.readIfUsable(brick.root, brick.self.env.log)
  return saved && { ...saved, foreign: saved.custody !== brick.custody.id }
}

/** On a full disk the old file is removed instead, because it may claim to be exact. */
export function writeCheckpoint(brick: Brick, checkpoint: Checkpoint, durably: boolean): void {
  const written = attempt(() => {
    const custody = durably ? brick.custody.claim() : brick.custody.id
    file.write(brick.root, { custody, ...checkpoint }, durably)
    return true
  })
  if (written === undefined && durably) removeCheckpoint(brick)
}

export function removeCheckpoint(brick: Brick): void {
  attempt(() => sys.rmSync(file.path(brick.root), { force: true }))
}

/** For a stopped brick whose files were replaced: keeps the limits, and has the usage counted again. */
export function invalidateCheckpoint(root: string, custody: string, log: Log): void {
  const saved = file.readIfUsable(root, log)
  for (const account of saved?.accounts ?? []) account.exact = false
  const written =
    saved && attempt(() => (file.write(root, { ...saved, custody, restored: true }, true), true))
  if (written === undefined) sys.rmSync(file.path(root), { force: true })
}
