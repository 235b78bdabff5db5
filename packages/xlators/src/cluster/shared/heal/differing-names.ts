/**
 * Finds the entries of a directory on which the bricks of a set differ, without a lock and in bounded
 * memory. Bricks list in different orders, so the entries of a large directory are summed into buckets
 * by name. A second listing then yields the names in the buckets whose sums differ.
 */

import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import {
  type Ctx,
  exceeds,
  type Failure,
  type Inode,
  type Limited,
  NULL_GFID,
  type Page,
} from '@ashlar/core'
import type { ChildSet } from '../child-set.ts'
import { readDirectory } from './directory-reader.ts'
import { identityOf } from './identity.ts'

/** 2 MiB for each brick. */
const BUCKETS = 262_144

export interface ComparedDirectory {
  readonly set: ChildSet
  readonly ctx: Ctx
  readonly directory: Inode
  readonly bricks: readonly number[]
  readonly ignores: (name: string) => boolean
}

/** A brick has failed to list the directory. */
export interface Unlisted extends Failure {
  readonly brick: number
}

function bucketOf(name: string): number {
  return crc32(name) % BUCKETS
}

/** One brick's entries: by name until there are too many, and as sums from then on. */
class Entries {
  readonly brick: number
  readonly held = new Map<string, string | undefined>()
  sums: BigUint64Array | undefined
  readonly #env: Limited
  readonly #salt: () => string

  constructor(env: Limited, brick: number, salt: () => string) {
    this.#env = env
    this.brick = brick
    this.#salt = salt
  }

  add(page: Page): void {
    for (const { name, stat } of page)
      this.held.set(
        name,
        stat === undefined || stat.gfid === NULL_GFID ? undefined : identityOf(stat),
      )
    if (this.sums !== undefined || exceeds(this.#env, 'comparedNames', this.held.size)) this.fold()
  }

  /** Moves the held entries into the sums. One without a gfid matches that of no other brick. */
  fold(): BigUint64Array {
    const sums = (this.sums ??= new BigUint64Array(BUCKETS))
    for (const [name, identity] of this.held) {
      const text = `${this.#salt()}${name}/${identity ?? this.brick}`
      const digest = createHash('sha256').update(text, 'utf16le').digest()
      const bucket = bucketOf(name)
      sums[bucket] = (sums[bucket] as bigint) + digest.readBigUInt64LE()
    }
    this.held.clear()
    return sums
  }
}

/**
 * Calls `visit` with groups of names until it returns false. They include every name that differs,
 * unless it changes meanwhile. In a large directory they can include others, and a name can repeat.
 */
export async function eachDifferingName(
  { set, ctx, directory, bricks, ignores }: ComparedDirectory,
  visit: (names: readonly string[]) => Promise<boolean>,
): Promise<Unlisted | undefined> {
  const read = async (
    brick: number,
    plus: boolean,
    take: (page: Page) => Promise<boolean>,
  ): Promise<Unlisted | undefined> => {
    const reading = { set, child: set.child(brick), ctx, directory, plus }
    const failed = await readDirectory(reading, page =>
      take(page.filter(({ name }) => !ignores(name))),
    )
    return failed && { brick, ...failed }
  }
  // With a random salt, no choice of names makes two different sums equal.
  let salt: string | undefined
  const listings = bricks.map(
    brick => new Entries(set.env, brick, () => (salt ??= set.env.random.uuid())),
  )
  const failures = await Promise.all(
    listings.map(entries =>
      read(entries.brick, true, async page => {
        entries.add(page)
        return true
      }),
    ),
  )
  const unlisted = failures.find(each => each !== undefined)
  if (unlisted !== undefined) return unlisted
  if (listings.every(({ sums }) => sums === undefined)) {
    await visit(differingIn(listings))
    return undefined
  }

  const all = listings.map(entries => entries.fold())
  let going = true
  for (const [n, own] of all.entries()) {
    // Of the bricks that have the same entries in a bucket, only the first supplies their names.
    const supplies = (bucket: number): boolean =>
      own[bucket] !== 0n &&
      all.some(sums => sums[bucket] !== own[bucket]) &&
      all.findIndex(sums => sums[bucket] === own[bucket]) === n
    if (!own.some((_, bucket) => supplies(bucket))) continue
    const failed = await read(bricks[n] as number, false, async page => {
      going = await visit(page.map(({ name }) => name).filter(name => supplies(bucketOf(name))))
      return going
    })
    if (failed !== undefined || !going) return failed
  }
  return undefined
}

function differingIn(listings: readonly Entries[]): string[] {
  return [...new Set(listings.flatMap(({ held }) => [...held.keys()]))].filter(name => {
    const identity = listings[0]?.held.get(name)
    return identity === undefined || listings.some(({ held }) => held.get(name) !== identity)
  })
}
