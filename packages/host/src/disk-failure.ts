/**
 * The record that a brick leaves for glusterd when it stops because its disk has failed. It is a file
 * beside the control socket: the brick's own disk cannot store it, and glusterd may be down.
 */

import { readFileSync, rmSync, writeFileSync } from 'node:fs'

export interface DiskFailure {
  /** The device and its mount point. */
  readonly disk: string
  readonly error: string
}

function fileOf(controlSocket: string): string {
  return `${controlSocket}.disk-failure`
}

/** Throws. */
export function recordDiskFailure(controlSocket: string, failure: DiskFailure): void {
  writeFileSync(fileOf(controlSocket), JSON.stringify(failure))
}

export function clearDiskFailure(controlSocket: string): void {
  rmSync(fileOf(controlSocket), { force: true })
}

/** Undefined without a complete record. */
export function readDiskFailure(controlSocket: string): DiskFailure | undefined {
  try {
    const { disk, error } = JSON.parse(readFileSync(fileOf(controlSocket), 'utf8'))
    return typeof disk === 'string' && typeof error === 'string' ? { disk, error } : undefined
  } catch {
    return undefined
  }
}
