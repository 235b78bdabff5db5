/** Writes a list of changes in GlusterFS's format. The file appears only when it is complete. */

import { mkdir, open, rename, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { encodeName } from '@ashlar/core'
import { type FindLine, IncompleteList } from '@ashlar/services'
import type { FindFlags } from './arguments.ts'

const LINES_PER_WRITE = 1024

export async function writeList(
  file: string,
  flags: FindFlags,
  produce: (write: (line: FindLine) => Promise<void>) => Promise<void>,
): Promise<void> {
  const partial = `${file}.${process.pid}.partial`
  await mkdir(dirname(file), { recursive: true })
  // The names of files can be confidential.
  const handle = await open(partial, 'wx', 0o600)
  const lines: string[] = []
  // Names that are not UTF-8 keep their bytes.
  const flush = (): Promise<void> =>
    handle.writeFile(Buffer.concat(lines.splice(0).map(encodeName)))
  try {
    await produce(async line => {
      if (line.tag === 'MODIFY' && flags['only-namespace-changes'] === true) return
      if (lines.push(lineText(line, flags)) >= LINES_PER_WRITE) await flush()
    })
    await flush()
    await handle.sync()
    await rename(partial, file)
  } catch (error) {
    if (!(error instanceof IncompleteList)) throw error
    await flush()
    await rename(partial, `${file}.incomplete`)
    throw new Error(`${error.message}\nThe other entries are listed in ${file}.incomplete`, {
      cause: error,
    })
  } finally {
    await handle.close()
    await rm(partial, { force: true })
  }
}

export function lineText(line: FindLine, flags: FindFlags): string {
  const prefix = flags['output-prefix'] ?? '.'
  const paths = (line.tag === 'RENAME' ? [line.path, line.to] : [line.path])
    .map(path => (prefix === '.' ? path : `${prefix.replace(/\/$/, '')}/${path}`))
    .map(path => (flags['no-encode'] === true ? path : path.replace(/[% \n]/g, encodeURIComponent)))
  const tag = flags.full === true ? (flags['tag-for-full-find'] ?? line.tag) : line.tag
  return `${(tag === '' ? paths : [tag, ...paths]).join(flags['field-separator'] ?? ' ')}\n`
}
