/**
 * SnapshotScrub: the brick's snapshots during one page of a scrub. All versions of a file are verified
 * together, so that one gfid remains the checkpoint and blocks that they share are read once.
 */

import { dirname } from 'node:path'
import { type Gfid, gfidText, haltOnAssertion, parseGfid } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { isMissing } from '../disk.ts'
import { FileReader } from '../file-reader.ts'
import { handlesAfter } from '../handle-crawl.ts'
import { openTree } from '../posix/setup.ts'
import type { Tree } from '../posix/tree.ts'
import { readSigning } from './format.ts'
import { listDamaged, markDamaged, SUSPECTS_DIRECTORY, unlistDamaged } from './marks.ts'
import type { BitrotParts } from './parts.ts'
import { hashOf } from './signatures.ts'

export class SnapshotScrub {
  readonly #parts: BitrotParts
  readonly #trees: Tree[] = []

  constructor(parts: BitrotParts) {
    this.#parts = parts
  }

  [Symbol.dispose](): void {
    for (const tree of this.#trees) tree.close()
  }

  /** Opens the snapshots, and returns the next gfids that the brick or any of them has. Call it once. */
  async pageAfter(after: Gfid | undefined): Promise<Gfid[]> {
    const { brick } = this.#parts
    const home = `${brick.root}/.glusterfs/snapshots`
    const pages = [await handlesAfter(brick, after)]
    for (const name of sys.existsSync(home) ? sys.readdirSync(home) : []) {
      if (parseGfid(name) === undefined) continue
      await this.#reporting(`${home}/${name}`, async () => {
        const tree = Object.assign(openTree(`${home}/${name}`), { throttle: brick.throttle })
        this.#trees.push(tree)
        pages.push(await handlesAfter(tree, after))
      })
    }
    // Beyond the length of a full page, a gfid of that page's tree could be missing.
    return [...new Set(pages.flat())].sort().slice(0, Math.max(...pages.map(page => page.length)))
  }

  /** Lists the versions that fail their signatures, for glusterd to repair. Returns the bytes read. */
  async verify(gfid: Gfid, stopped: () => boolean): Promise<number> {
    const hashes = new Map<string, string | undefined>()
    let bytes = 0
    for (const tree of this.#trees) {
      await this.#reporting(tree.root, async () => {
        using reader = FileReader.open(tree, gfid, true)
        if (reader === undefined) return
        const { signed, stamp } = readSigning(tree.xattrs, reader.fd)
        if (signed === undefined) return
        const blocks = `${reader.stat.size} ${sys.sharedExtentsDigest(reader.fd) ?? tree.root}`
        if (!hashes.has(blocks)) {
          hashes.set(blocks, await hashOf(reader, stopped))
          bytes += reader.stat.size
        }
        const now = new sys.Stat()
        sys.fstat(reader.fd, now)
        // A repair, or the heal that settles a new snapshot, has changed the file.
        if (stopped() || now.ctime !== reader.stat.ctime || now.ctimeNsec !== reader.stat.ctimeNsec)
          return void hashes.delete(blocks)
        const hash = hashes.get(blocks)
        if (hash === signed) unlistDamaged(tree, gfid)
        else this.#condemn(tree, gfid, hash !== undefined && stamp === this.#parts.state.stamp)
      })
    }
    return bytes
  }

  /** A foreign signature may be stale, and a read error may pass: such a file is only a suspect. */
  #condemn(tree: Tree, gfid: Gfid, isCertain: boolean): void {
    const { log, random } = this.#parts.brick.self.env
    log.error('a file of a snapshot does not match its signature', {
      snapshot: tree.root,
      gfid: gfidText(gfid),
    })
    if (isCertain) return markDamaged(tree, gfid, random)
    sys.mkdirat(sys.AT_FDCWD, `${tree.root}/${dirname(SUSPECTS_DIRECTORY)}`, 0o700)
    listDamaged(tree, gfidText(gfid), random, SUSPECTS_DIRECTORY)
  }

  async #reporting(snapshot: string, work: () => Promise<void>): Promise<void> {
    const { brick, state } = this.#parts
    try {
      await work()
    } catch (error) {
      haltOnAssertion(brick.self.env, error)
      // The snapshot was deleted meanwhile.
      if (isMissing(sys.statat(sys.AT_FDCWD, snapshot, new sys.Stat()))) return
      state.data.counts.skipped += 1
      brick.self.env.log.error('a part of a snapshot cannot be scrubbed', {
        snapshot,
        reason: String(error),
      })
    }
  }
}
