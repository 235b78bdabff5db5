/**
 * FormerNames: the names that each directory has held since the last sync. A power failure can undo the rename of a
 * directory and keep a later change in it, or the reverse. An entry then has a path that it has never had.
 */

import { basename, dirname } from 'node:path'
import type { Entry, Tree } from '../scan.ts'

export class FormerNames {
  readonly #tops: readonly string[]
  /** By the inode of a directory, or the name of a top. No name is used twice. */
  readonly #entries = new Map<string, Map<string, Entry>>()
  readonly #paths = new Set<string>()

  constructor(tops: readonly string[], tree: Tree) {
    this.#tops = tops
    this.add(tree)
  }

  /** Adds the names of `tree`. Returns the entries whose paths have become possible, and that `tree` lacks. */
  add(tree: Tree): Tree {
    for (const [path, entry] of Object.entries(tree)) {
      const parent = tree[dirname(path)]?.inode ?? dirname(path)
      const entries = this.#entries.get(parent) ?? new Map<string, Entry>()
      this.#entries.set(parent, entries.set(basename(path), entry))
    }
    const possible: Tree = {}
    const visit = (prefix: string, inode: string, ancestors: readonly string[]): void => {
      for (const [name, entry] of this.#entries.get(inode) ?? []) {
        if (ancestors.includes(entry.inode)) continue
        const path = `${prefix}/${name}`
        if (!this.#paths.has(path) && !(path in tree)) possible[path] = entry
        this.#paths.add(path)
        visit(path, entry.inode, [...ancestors, inode])
      }
    }
    for (const top of this.#tops) visit(top, top, [])
    return possible
  }
}
