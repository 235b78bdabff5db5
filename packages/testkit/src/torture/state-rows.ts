/** Finds state on the bricks that has no row in their table, and so no deliberate fate in a snapshot or a move. */

import { readdirSync } from 'node:fs'
import { entryFates, xattrFates } from '@ashlar/brick'
import { llistxattr } from '@ashlar/sys'
import { entriesOf, pathOn } from './bricks.ts'
import type { Brick } from './site.ts'

export function stateWithoutRow(brick: Brick): string[] {
  const entries = readdirSync(pathOn(brick, '.glusterfs'))
  const xattrs = ['', ...Object.keys(entriesOf(brick))].flatMap(path => {
    const names = llistxattr(pathOn(brick, path))
    // A workload can give a file more xattrs than Linux lists. XFS also lists its ACLs as `SGI_`.
    return typeof names === 'number' ? [] : names.filter(name => /^trusted\.(?!SGI_)/.test(name))
  })
  return [
    ...entries.filter(name => entryFates(name) === undefined),
    ...new Set(xattrs.filter(name => xattrFates(name) === undefined)),
  ].map(name => `${brick.name}: ${name}`)
}
