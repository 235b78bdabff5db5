/** Compares the bricks of each set by reading their disks, without a mount or `volume check`. */

import { closeSync, constants, openSync, readSync } from 'node:fs'
import { encodeName } from '@ashlar/core'
import { lgetxattr } from '@ashlar/sys'
import { Codec } from '@ashlar/xlators'
import { exactly, type Facts, violations } from './history.ts'
import { digest, factsOf, scanTree, type Tree } from './scan.ts'
import type { Brick, Site } from './site.ts'

/** 1 MiB in pages of 64 KiB. O_DIRECT needs aligned memory, which only WebAssembly guarantees. */
const BUFFER_PAGES = 16
/** Xattrs that all bricks of a set must share. */
const SHARED_XATTRS = ['trusted.gfid', 'trusted.ec.size', 'trusted.glusterfs.shard.block-size']

declare const WebAssembly: { Memory: new (pages: { initial: number }) => { buffer: ArrayBuffer } }
let aligned: Buffer | undefined

/** Bypasses the page cache, which keeps a page whose writeback has failed. */
function readDisk(path: string): Buffer {
  aligned ??= Buffer.from(new WebAssembly.Memory({ initial: BUFFER_PAGES }).buffer)
  const fd = openSync(encodeName(path), constants.O_DIRECT | constants.O_NOATIME)
  try {
    const chunks: Buffer[] = []
    do chunks.push(Buffer.from(aligned.subarray(0, readSync(fd, aligned))))
    while (chunks.at(-1)?.length === aligned.length)
    return Buffer.concat(chunks)
  } finally {
    closeSync(fd)
  }
}

/** The path by which the test's process reaches an entry of a brick. */
export function pathOn(brick: Brick, path: string): string {
  return brick.server.machine.path(`${brick.path}/${path}`)
}

export function entriesOf(brick: Brick): Tree {
  return scanTree(pathOn(brick, ''), { contentOf: () => '', skip: /^\.glusterfs/ })
}

function metadataOf(brick: Brick, tree: Tree): Facts {
  const facts = factsOf(tree)
  for (const path of Object.keys(facts)) {
    for (const name of SHARED_XATTRS) {
      const value = lgetxattr(pathOn(brick, path), name)
      if (typeof value !== 'number') facts[path] += ` ${name}=${value.toString('hex')}`
    }
  }
  return facts
}

/** Replicas must be equal. Fragments must be the encoding of the data that the first ones decode to. */
function isConsistent(contents: readonly Buffer[], codec: Codec | undefined): boolean {
  const first = contents[0] as Buffer
  if (codec === undefined) return contents.every(each => each.equals(first))
  if (contents.some(each => each.length !== first.length)) return false
  const data = Buffer.alloc(first.length * codec.dataCount)
  const encoded = contents.map(each => Buffer.alloc(each.length))
  codec.decode(contents, data)
  codec.encode(data, encoded)
  return encoded.every((each, n) => contents[n]?.equals(each))
}

function compareSet(set: readonly Brick[], codec: Codec | undefined): string[] {
  const [first, ...others] = set as [Brick, ...Brick[]]
  const tree = entriesOf(first)
  const expected = exactly(metadataOf(first, tree))
  const findings = others.flatMap(brick =>
    violations(expected, metadataOf(brick, entriesOf(brick))).map(
      line => `${brick.name}: ${line} as on ${first.name}`,
    ),
  )
  if (findings.length > 0) return findings
  return Object.keys(tree).flatMap(path => {
    if (tree[path]?.kind !== 'file') return []
    const contents = set
      .filter(brick => !brick.isArbiter)
      .map(brick => readDisk(pathOn(brick, path)))
    if (isConsistent(contents, codec)) return []
    const found = contents.map(each => `${each.length} bytes ${digest(each)}`).join(', ')
    return [`the data of ${JSON.stringify(path)} differs in the set of ${first.name}: ${found}`]
  })
}

/** A line for each difference in entries, gfids, owners, modes, xattrs or data. */
export async function brickDifferences(site: Site): Promise<string[]> {
  const { isRedundant, dataCount, setSize } = site.type
  if (!isRedundant) return []
  const codec = dataCount === undefined ? undefined : new Codec(dataCount, setSize)
  return (await site.sets()).flatMap(set => compareSet(set, codec))
}
