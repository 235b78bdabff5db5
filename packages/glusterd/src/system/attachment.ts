/**
 * The record beside the pid file of a brick that runs in a shared process. That process's command
 * line names none of its bricks, so glusterd identifies them by these records.
 */

import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import * as z from 'zod'

const attachment = z.object({
  /** The control socket of the shared process. No later process has the same. */
  process: z.string(),
  /** The command line that the brick would have in a process of its own. */
  words: z.array(z.string()).readonly(),
})
export type Attachment = z.infer<typeof attachment>

function fileOf(pidFile: string): string {
  return `${pidFile}.attached`
}

/** Undefined for a brick that has its own process. */
export function readAttachment(pidFile: string): Attachment | undefined {
  try {
    return attachment.parse(JSON.parse(readFileSync(fileOf(pidFile), 'utf8')))
  } catch {
    return undefined
  }
}

export function writeAttachment(pidFile: string, record: Attachment): void {
  mkdirSync(dirname(pidFile), { recursive: true })
  writeFileSync(fileOf(pidFile), JSON.stringify(record))
}

export function removeAttachment(pidFile: string): void {
  rmSync(fileOf(pidFile), { force: true })
}
