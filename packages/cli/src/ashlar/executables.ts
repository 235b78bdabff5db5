/** Access checks for devices, and the search for programs in PATH. */

import { accessSync, constants } from 'node:fs'
import { resolve } from 'node:path'

export function canAccess(path: string, mode: number): boolean {
  try {
    accessSync(path, mode)
    return true
  } catch {
    return false
  }
}

/** `program` is a path, or a name to search for in PATH. */
export function findProgram(program: string): string | undefined {
  const directories = program.includes('/') ? [''] : (process.env['PATH'] ?? '').split(':')
  return directories
    .map(directory => resolve(directory, program))
    .find(path => canAccess(path, constants.X_OK))
}

export function isRoot(): boolean {
  return process.getuid?.() === 0
}
