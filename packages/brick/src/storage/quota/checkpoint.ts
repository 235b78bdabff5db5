/** The checkpoint of a brick's accounts, `.glusterfs/quota.json`. */

import { rmSync } from 'node:fs'
import type { Brick } from '../posix/brick.ts'
import { attempt, readText, writeAtomically, writeDurably } from '../posix/custody.ts'
import type { LimitRecord, QuotaSettings, Usage } from './protocol.ts'

export interface SavedAccount {
  readonly gfid: string
  readonly limits: readonly LimitRecord[]
  readonly usage: Usage
  readonly elsewhere: Usage
  /** Written at a clean stop, after a complete scan. */
  readonly exact: boolean
}

export interface Checkpoint {
  readonly settings: QuotaSettings
  readonly accounts: readonly SavedAccount[]
}

function pathOf({ root }: Pick<Brick, 'root'>): string {
  return `${root}/.glusterfs/quota.json`
}

/** `foreign`: another program has served the brick since. Undefined if there is no usable file. */
export function readCheckpoint(brick: Brick): (Checkpoint & { foreign: boolean }) | undefined {
  try {
    const saved = JSON.parse(readText(pathOf(brick)) ?? '') as Checkpoint & { custody: string }
    const { settings, accounts, custody } = saved
    return { settings, accounts: [...accounts], foreign: custody !== brick.custody.id }
  } catch {
    return undefined
  }
}

/** On a full disk the old file is removed instead, because it may claim to be exact. */
export function writeCheckpoint(brick: Brick, checkpoint: Checkpoint, durably: boolean): void {
  const written = attempt(() => {
    const custody = durably ? brick.custody.claim() : brick.custody.id
    const write = durably ? writeDurably : writeAtomically
    write(pathOf(brick), JSON.stringify({ custody, ...checkpoint }))
    return true
  })
  if (written === undefined && durably) removeCheckpoint(brick)
}

export function removeCheckpoint(brick: Brick): void {
  attempt(() => rmSync(pathOf(brick), { force: true }))
}

/** For a stopped brick whose files were replaced: keeps the limits, and has the usage counted again. */
export function invalidateCheckpoint(root: string, custody: string): void {
  const path = pathOf({ root })
  try {
    const { settings, accounts } = JSON.parse(readText(path) ?? '') as Checkpoint
    const inexact = accounts.map(account => ({ ...account, exact: false }))
    writeDurably(path, JSON.stringify({ custody, settings, accounts: inexact }))
  } catch {
    rmSync(path, { force: true })
  }
}
