/**
 * The functions of Node that a brick uses to reach its disk. They pass through this package so that the
 * simulator can replace them together with the system calls. As in Node, they throw on failure.
 */

export {
  closeSync,
  existsSync,
  fsyncSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
export { open, readdir, rmdir, unlink } from 'node:fs/promises'
