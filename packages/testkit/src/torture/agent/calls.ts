/** The file operations that the agent runs in a client machine. Arguments and results are JSON. */

import { constants, readFileSync } from 'node:fs'
import * as fs from 'node:fs/promises'
import { encodeName } from '@ashlar/core'
import { flockAsync, LOCK_EX, LOCK_UN, lsetxattr } from '@ashlar/sys'
import { succeed } from '../../cluster/processes.ts'
import { readToEnd } from '../../cluster/read-to-end.ts'
import { digest, scanTree, type Tree } from '../scan.ts'
import { HELD_FILE_CALLS, syncAfterLoss } from './held-files.ts'
import { type Content, stamped, stampOf } from './stamps.ts'

export type SyncMethod = 'fsync' | 'fdatasync' | 'O_DSYNC' | 'none'

const COUNTER_DIGITS = 12
const BUSY_MS_MAX = 110_000

async function withFile<T>(
  path: string,
  flags: string | number,
  use: (file: fs.FileHandle) => Promise<T>,
): Promise<T> {
  const file = await fs.open(encodeName(path), flags, 0o644)
  try {
    return await use(file)
  } finally {
    await file.close()
  }
}

function checked(call: string, result: number): void {
  if (result < 0) throw new Error(`${call}: errno ${-result}`)
}

function writeSynced(
  path: string,
  flags: number,
  offset: number | null,
  content: Content,
  method: SyncMethod,
): Promise<void> {
  const syncFlag = method === 'O_DSYNC' ? constants.O_DSYNC : 0
  return withFile(path, constants.O_WRONLY | flags | syncFlag, async file => {
    const { bytesWritten } = await file.write(stamped(content), 0, content.bytes, offset)
    if (bytesWritten < content.bytes) throw new Error(`a short write of ${bytesWritten} bytes`)
    if (method === 'fsync') await file.sync()
    if (method === 'fdatasync') await file.datasync()
  })
}

async function sql(path: string, statements: string): Promise<string> {
  // Only EXTRA syncs the deletion of the journal, which is the commit.
  const input = `.timeout ${BUSY_MS_MAX}\npragma synchronous = extra; ${statements}`
  return (await succeed('sqlite3', ['-bail', path], { input })).trim()
}

const read = (path: string): Buffer => readFileSync(encodeName(path))
const readWhole = (path: string): Promise<Buffer> => withFile(path, 'r', readToEnd)

export const CALLS = {
  mkdir: (path: string) => fs.mkdir(encodeName(path), 0o755),
  rmdir: (path: string) => fs.rmdir(encodeName(path)),
  unlink: (path: string) => fs.unlink(encodeName(path)),
  rename: (from: string, to: string) => fs.rename(encodeName(from), encodeName(to)),
  link: (from: string, to: string) => fs.link(encodeName(from), encodeName(to)),
  symlink: (target: string, path: string) => fs.symlink(target, encodeName(path)),
  chmod: (path: string, mode: string) => fs.chmod(encodeName(path), mode),
  truncate: (path: string, bytes: number) => withFile(path, 'a', file => file.truncate(bytes)),
  fsync: (path: string) => withFile(path, 'r', file => file.sync()),
  syncAfterLoss: (path: string) => withFile(path, 'r', syncAfterLoss),
  list: (path: string) => fs.readdir(path),
  readText: async (path: string) => (await readWhole(path)).toString('latin1'),
  readStamp: async (path: string) => stampOf(await readWhole(path)),
  sql,
  ...HELD_FILE_CALLS,

  create: (path: string, content: Content) =>
    writeSynced(
      path,
      constants.O_CREAT | constants.O_EXCL,
      content.holeBytes ?? 0,
      content,
      'fsync',
    ),
  overwrite: (path: string, offset: number, content: Content, method: SyncMethod) =>
    writeSynced(path, 0, offset, content, method),
  append: (path: string, content: Content, method: SyncMethod) =>
    writeSynced(path, constants.O_APPEND, null, content, method),

  setXattrs(path: string, names: readonly string[], value: string): void {
    for (const name of names) checked('setxattr', lsetxattr(path, name, Buffer.from(value)))
  },

  readBlocks: (path: string, offsets: readonly number[], bytes: number) =>
    withFile(path, 'r', async file => {
      const stamps: string[] = []
      for (const offset of offsets)
        stamps.push(stampOf((await file.read(Buffer.alloc(bytes), 0, bytes, offset)).buffer))
      return stamps
    }),

  async readRecords(path: string, bytes: number): Promise<string[]> {
    const data = await readWhole(path)
    const length = Math.ceil(data.length / bytes)
    return Array.from({ length }, (_, n) => stampOf(data.subarray(n * bytes, (n + 1) * bytes)))
  },

  /** Adds 1 to the number in a file under a lock, and returns the sum. */
  increment: (path: string) =>
    withFile(path, 'r+', async file => {
      checked('flock', await flockAsync(file.fd, LOCK_EX))
      const value = String(Number((await readToEnd(file)).toString('latin1')) + 1)
      await file.write(value.padStart(COUNTER_DIGITS), 0)
      await file.sync()
      checked('unlock', await flockAsync(file.fd, LOCK_UN))
      return value
    }),

  /** Queries a copy, because SQLite cannot roll a journal back on a read-only volume. */
  async sqlOnCopy(directory: string, name: string, statements: string): Promise<string> {
    const copy = await fs.mkdtemp('/run/database-')
    for (const each of await fs.readdir(directory))
      await fs.writeFile(`${copy}/${each}`, await readWhole(`${directory}/${each}`))
    const output = await sql(`${copy}/${name}`, statements)
    await fs.rm(copy, { recursive: true })
    return output
  },

  scanStamps: (root: string): Tree => scanTree(root, { contentOf: path => stampOf(read(path)) }),
  scanDigests: (root: string): Tree =>
    scanTree(root, { contentOf: path => digest(read(path)), skip: /^\.snaps$/ }),
}

export type Calls = typeof CALLS
