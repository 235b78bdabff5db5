/**
 * Takes the place of node:fs and node:fs/promises when a test of the brick runs on the model of sys
 * (vitest.config.ts). The same test also runs on a real disk, so that the two cannot drift apart.
 */

import { tmpdir } from 'node:os'
import { decodeName, systemClock } from '@ashlar/core'
import * as sys from '@ashlar/sys/model'
import { SeededRandom } from '../seeded-random.ts'

const { AT_FDCWD, checked } = sys

const name = tmpdir().split('/')[1] as string
new sys.Machine({ name, type: 'xfs', clock: systemClock, dice: new SeededRandom(1, name) }).enter()
sys.mkdirSync(tmpdir(), { recursive: true })

// biome-ignore format: a list of names
export {
  existsSync, mkdirSync, mkdtempSync, readdir, readdirSync, readFileSync, renameSync, rmSync,
  rmSync as unlinkSync, statSync, truncateSync,
} from '@ashlar/sys/model'

export async function mkdtemp(prefix: string): Promise<string> {
  return sys.mkdtempSync(prefix)
}

export function lstatSync(path: string, { throwIfNoEntry = true } = {}): sys.Stat | undefined {
  const isMissing = sys.statat(AT_FDCWD, path, new sys.Stat()) < 0
  return isMissing && !throwIfNoEntry ? undefined : sys.statSync(path, false)
}

export function writeFileSync(path: string | Buffer, data: string | Buffer): void {
  sys.writeFileSync(typeof path === 'string' ? path : decodeName(path), data)
}

export function appendFileSync(path: string, data: string | Buffer): void {
  sys.writeFileSync(path, data, { flag: sys.O.WRONLY | sys.O.CREAT | sys.O.APPEND })
}

export function chmodSync(path: string, mode: number): void {
  checked(sys.fchmodat(AT_FDCWD, path, mode), 'chmod', path)
}

export function linkSync(existing: string, path: string): void {
  checked(sys.linkat(AT_FDCWD, existing, AT_FDCWD, path), 'link', path)
}

export function symlinkSync(target: string, path: string): void {
  checked(sys.symlinkat(target, AT_FDCWD, path), 'symlink', path)
}

export function readlinkSync(path: string): string {
  const target = Buffer.alloc(4096)
  return target.toString('utf8', 0, checked(sys.readlinkat(AT_FDCWD, path, target), 'readlink'))
}

export function rmdirSync(path: string): void {
  checked(sys.unlinkat(AT_FDCWD, path, sys.AT_REMOVEDIR), 'rmdir', path)
}

export function utimesSync(path: string, atime: number, mtime: number): void {
  checked(sys.utimensat(AT_FDCWD, path, { atime, atimeNsec: 0, mtime, mtimeNsec: 0 }), 'utime')
}
