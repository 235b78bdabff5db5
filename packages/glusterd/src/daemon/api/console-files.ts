/** The console's files, held in memory. A request selects one by name and never becomes a path. */

import { readdir, readFile } from 'node:fs/promises'
import { extname, join } from 'node:path'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  '.css': 'text/css; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.woff2': 'font/woff2',
}

export interface Asset {
  readonly type: string
  readonly plain: Buffer
  readonly gzipped: Buffer
}

export interface ConsoleFiles {
  /** index.html, with `CSP_NONCE` in place of each nonce. */
  readonly page: string
  readonly assets: ReadonlyMap<string, Asset>
}

export async function readConsoleFiles(directory: string): Promise<ConsoleFiles> {
  const page = await readFile(join(directory, 'index.html'), 'utf8')
  const assets = new Map<string, Asset>()
  for (const name of await readdir(join(directory, 'assets'))) {
    const plain = await readFile(join(directory, 'assets', name))
    const type = CONTENT_TYPES[extname(name)] ?? 'application/octet-stream'
    assets.set(name, { type, plain, gzipped: await promisify(gzip)(plain) })
  }
  return { page, assets }
}
