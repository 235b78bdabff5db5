/** BitrotState: what the signer and the scrubber remember across restarts, in `.glusterfs/bitrot`. */

import { mkdirSync } from 'node:fs'
import type { Brick } from '../posix/brick.ts'
import { attempt, CUSTODY_FILE, readText, writeAtomically, writeDurably } from '../posix/custody.ts'
import { stampAt } from './format.ts'
import type { BitrotReport, ScrubCounts } from './protocol.ts'

export const NO_COUNTS: ScrubCounts = {
  files: 0,
  bytes: 0,
  skipped: 0,
  errors: 0,
  repaired: 0,
  seconds: 0,
}

interface Stored {
  custody: string
  /** The stamp of the files that were signed under this custody. */
  stamp: string
  /** The checkpoints of the crawls that are under way: the last gfid, or '' at the start. */
  signing: string | null
  scrubbing: string | null
  /** When the last scrub began, or bitrot detection was enabled. */
  scheduledFrom: number | null
  counts: { -readonly [K in keyof ScrubCounts]: number }
  last: BitrotReport['last']
  repairs: BitrotReport['repairs']
}

export class BitrotState {
  /** The brick may hold signatures, so changes must raise versions even while detection is off. */
  exists: boolean
  readonly data: Stored
  readonly directory: string
  readonly #brick: Brick

  constructor(brick: Brick) {
    this.#brick = brick
    this.directory = `${brick.root}/.glusterfs/bitrot`
    const text = readText(`${this.directory}/state.json`)
    this.exists = text !== undefined
    this.data = {
      custody: '',
      stamp: '',
      signing: '',
      scrubbing: null,
      scheduledFrom: null,
      counts: { ...NO_COUNTS },
      last: null,
      repairs: [],
      ...parsed(text),
    }
  }

  /** Undefined after another program has served the brick, until `claim`. */
  get stamp(): string | undefined {
    return this.data.custody === this.#brick.custody.id ? this.data.stamp : undefined
  }

  /** Must succeed before the first file is signed. Throws. */
  claim(): void {
    if (this.stamp !== undefined) return
    const custody = this.#brick.custody.claim()
    const claimed = { custody, stamp: stampAt(this.#brick.self.env.clock.wall()) }
    mkdirSync(this.directory, { mode: 0o700, recursive: true })
    writeDurably(`${this.directory}/state.json`, JSON.stringify({ ...this.data, ...claimed }))
    Object.assign(this.data, claimed)
    this.exists = true
  }

  /** A state that is lost only repeats work, and makes the signatures count as foreign. */
  save(): void {
    if (!this.exists) return
    attempt(() => writeAtomically(`${this.directory}/state.json`, JSON.stringify(this.data)))
  }
}

/** The `stamp` of a brick that no process serves. */
export function storedStamp(root: string): string | undefined {
  const { custody, stamp } = parsed(readText(`${root}/.glusterfs/bitrot/state.json`))
  return custody === readText(`${root}/.glusterfs/unlink/${CUSTODY_FILE}`) ? stamp : undefined
}

function parsed(text: string | undefined): Partial<Stored> {
  try {
    return JSON.parse(text ?? '') as Partial<Stored>
  } catch {
    return {}
  }
}
