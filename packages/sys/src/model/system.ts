/**
 * The model of the machine and the process. The process is root, and the file system has neither
 * reflinks nor subvolumes nor a map of extents.
 */

import { Errno } from '@ashlar/core'
import { Machine } from './machine.ts'
import { machineOf } from './paths.ts'

export function bootId(): string {
  return `00000000-0000-4000-8000-${String(Machine.running.boots).padStart(12, '0')}`
}

export function umask(mask: number): number {
  const old = Machine.running.umask
  Machine.running.umask = mask
  return old
}

export function nextTurn(): Promise<void> {
  return Machine.running.after(0, () => {})
}

export function blocksRead(): number {
  return Machine.running.isSlow ? Machine.running.completed : 0
}

export function isCached(): boolean {
  return Machine.running.isCached()
}

export function warmObject(path: string): Promise<void> {
  return machineOf(path).onThread(() => {})
}

export function warmEntries(dirfd: number): Promise<void> {
  return machineOf(dirfd).onThread(() => {})
}

export function warmAttributes(paths: readonly string[]): Promise<number> {
  return machineOf(paths[0] ?? '').onThread(() => paths.length)
}

export function whenThawed(path: string): Promise<void> {
  const machine = machineOf(path)
  return machine.after(machine.hangMs, () => {})
}

export function alignedBuffer(length: number): Buffer {
  return Buffer.alloc(length)
}

export const kernelRelease = (): string => '6.12.0'
export const geteuid = (): number => 0
export const effectiveCapabilities = (): number => 0
export const maySetAnyAttributes = (): boolean => true
/** The limit is never reached: the bricks of a simulation share the counters of one real process. */
export const openFilesMax = (): number => 2 ** 40
export const mountId = (path: string): number => (path === '/' ? 0 : Machine.running.mounts)
export const flock = (): number => 0
export const readahead = (): number => 0
export const dropCachedPages = (): number => 0

export const hasReflinks = (): boolean => false
export const isSubvolume = (): boolean => false
export const createSubvolume = (): number => -Errno.ENOTTY
export const deleteSubvolume = (): Promise<number> => Promise.resolve(-Errno.EINVAL)
export const unwrittenRanges = (): number => -Errno.EOPNOTSUPP
export const diskExtents = (): number => -Errno.EOPNOTSUPP
export const unsharedShare = (): number => -Errno.EOPNOTSUPP
export const sharedExtentsDigest = (): undefined => undefined
