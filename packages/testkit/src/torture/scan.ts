/** Describes a directory tree, of a mount or of a brick, with plain system calls. Names are bytes. */

import { createHash } from 'node:crypto'
import { lstatSync, readdirSync, readlinkSync } from 'node:fs'
import { decodeName, encodeName, Errno } from '@ashlar/core'
import { lgetxattr, llistxattr } from '@ashlar/sys'
import type { Facts } from './history.ts'

export interface Entry {
  readonly kind: 'file' | 'directory' | 'symlink'
  /** Of a file, the result of `ScanOptions.contentOf`. Of a symbolic link, the target. */
  readonly content: string
  /** In octal. */
  readonly mode: string
  readonly owner: string
  /** The result of `describeXattrs`. */
  readonly xattrs: string
  readonly inode: string
}

/** Entries by their path below the root. */
export type Tree = Record<string, Entry>

export interface ScanOptions {
  readonly contentOf: (path: string) => string
  /** Matches the paths to leave out. */
  readonly skip?: RegExp
}

export function digest(data: Buffer | string): string {
  return createHash('sha1').update(data).digest('hex').slice(0, 10)
}

/** The number and the digest of `NAME=VALUE` pairs. */
export function describeXattrs(pairs: readonly string[]): string {
  return pairs.length === 0 ? 'none' : `${pairs.length}:${digest(pairs.toSorted().join())}`
}

function userXattrs(path: string): string {
  const names = llistxattr(path)
  // Linux cannot list more than 64 KiB of names.
  if (names === -Errno.E2BIG) return 'unlistable'
  if (typeof names === 'number') throw new Error(`listxattr of ${path}: errno ${-names}`)
  const own = names.filter(name => name.startsWith('user.'))
  return describeXattrs(own.map(name => `${name}=${String(lgetxattr(path, name))}`))
}

function entryAt(path: string, { contentOf }: ScanOptions): Entry {
  const stat = lstatSync(encodeName(path), { bigint: true })
  const common = {
    mode: (stat.mode & 0o7777n).toString(8),
    owner: `${stat.uid}:${stat.gid}`,
    inode: String(stat.ino),
    xattrs: stat.isSymbolicLink() ? 'none' : userXattrs(path),
  }
  if (stat.isDirectory()) return { kind: 'directory', content: '', ...common }
  if (stat.isFile()) return { kind: 'file', content: contentOf(path), ...common }
  return { kind: 'symlink', content: readlinkSync(encodeName(path)), ...common }
}

export function scanTree(root: string, options: ScanOptions): Tree {
  const tree: Tree = {}
  const visit = (prefix: string): void => {
    for (const name of readdirSync(encodeName(`${root}/${prefix}`), 'buffer')) {
      const path = prefix + decodeName(name)
      if (options.skip?.test(path) === true) continue
      tree[path] = entryAt(`${root}/${path}`, options)
      if (tree[path].kind === 'directory') visit(`${path}/`)
    }
  }
  visit('')
  return tree
}

/** The properties of each entry that a copy of the tree keeps. */
export function factsOf(tree: Tree): Facts {
  return Object.fromEntries(
    Object.entries(tree).map(([path, { kind, content, mode, owner, xattrs }]) => [
      path,
      `(${kind} ${content} mode ${mode} owner ${owner} xattrs ${xattrs})`,
    ]),
  )
}

/**
 * For each content of a file, the number of inodes that have it. No rename changes that, so it reveals
 * a file that is lost under both names, and a hard link that has become a copy.
 */
export function inodeFacts(tree: Tree): Facts {
  const inodes = new Map<string, Set<string>>()
  for (const { kind, content, inode } of Object.values(tree))
    if (kind === 'file') inodes.set(content, (inodes.get(content) ?? new Set<string>()).add(inode))
  return Object.fromEntries(
    [...inodes].map(([content, { size }]) => [`inodes with ${content}`, `${size}`]),
  )
}
