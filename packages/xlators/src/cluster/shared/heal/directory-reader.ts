/** Reads a whole directory from one brick of a set. */

import {
  type Failure,
  type Inode,
  inodeLoc,
  listDirectory,
  type Listing,
  type Page,
} from '@ashlar/core'
import type { ChildSet } from '../child-set.ts'

export interface Reading extends Omit<Listing, 'self' | 'loc'> {
  readonly set: ChildSet
  readonly directory: Inode
}

/** Calls `page` for each page of entries until it returns false. Returns the brick's failure. */
export async function readDirectory(
  { set, directory, ...rest }: Reading,
  page: (entries: Page) => Promise<boolean>,
): Promise<Failure | undefined> {
  const listing = { self: set.self, loc: inodeLoc(directory), ...rest }
  for await (const entries of listDirectory(listing)) {
    if ('ok' in entries) return entries
    if (!(await page(entries))) break
  }
  return undefined
}
