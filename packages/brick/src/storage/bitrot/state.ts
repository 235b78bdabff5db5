/** BitrotState: what the signer and the scrubber remember across restarts, in `.glusterfs/bitrot`. */

import type { Log } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import * as z from 'zod/mini'
import type { Brick } from '../posix/brick.ts'
import { attempt, CUSTODY_FILE, readText } from '../posix/custody.ts'
import { StateFile } from '../state-file.ts'
import { stampAt } from './format.ts'
import type { ScrubCounts } from './protocol.ts'

export const NO_COUNTS: ScrubCounts = {
  files: 0,
  bytes: 0,
  skipped: 0,
  errors: 0,
  repaired: 0,
  seconds: 0,
}

const number = z.number()
/** The checkpoint of a crawl that is under way: the last gfid, or '' at the start. */
const crawl = z.union([z.guid(), z.literal(['', null])])
const schema = z.object({
  custody: z.string(),
  /** The stamp of the files that were signed under this custody. */
  stamp: z.string(),
  signing: crawl,
  scrubbing: crawl,
  /** When the last scrub began, or bitrot detection was enabled. */
  scheduledFrom: z.nullable(number),
  counts: z.record(z.enum(Object.keys(NO_COUNTS) as (keyof ScrubCounts)[]), number),
  last: z.nullable(z.object({ ended: number, seconds: number })),
  repairs: z.array(z.object({ gfid: z.string(), path: z.nullable(z.string()), number })),
})
const file = new StateFile('.glusterfs/bitrot/state.json', schema)

export class BitrotState {
  /** The brick may hold signatures, so changes must raise versions even while detection is off. */
  exists: boolean
  readonly data: z.infer<typeof schema>
  readonly directory: string
  readonly #brick: Brick

  constructor(brick: Brick) {
    this.#brick = brick
    this.directory = `${brick.root}/.glusterfs/bitrot`
    this.exists = sys.existsSync(file.path(brick.root))
    this.data = file.readIfUsable(brick.root, brick.self.env.log) ?? {
      custody: '',
      stamp: '',
      signing: '',
      scrubbing: null,
      scheduledFrom: null,
      counts: { ...NO_COUNTS },
      last: null,
      repairs: [],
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
    sys.mkdirSync(this.directory, { mode: 0o700, recursive: true })
    file.write(this.#brick.root, { ...this.data, ...claimed }, true)
    Object.assign(this.data, claimed)
    this.exists = true
  }

  /** A state that is lost only repeats work, and makes the signatures count as foreign. */
  save(): void {
    if (!this.exists) return
    attempt(() => file.write(this.#brick.root, this.data, false))
  }
}

/** The `stamp` of a brick that no process serves. */
export function storedStamp(root: string, log: Log): string | undefined {
  const { custody, stamp } = file.readIfUsable(root, log) ?? {}
  return custody === readText(`${root}/.glusterfs/unlink/${CUSTODY_FILE}`) ? stamp : undefined
}
