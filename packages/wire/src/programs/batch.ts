/**
 * Program "Ashlar batch": an extension that moves many small files in one record (core/batches.ts).
 * Bricks advertise it in DUMP.
 */

import {
  type Codec,
  gfid,
  int,
  list,
  opaque,
  optional,
  struct,
  text,
  uhyper,
  uint,
} from '../codec.ts'
import { dict4 } from '../dict.ts'
import { iattx } from '../iatt.ts'
import { defineProgram } from '../program.ts'

const flag: Codec<boolean> = {
  encode: (w, value) => w.u32(Number(value)),
  decode: r => r.u32() !== 0,
  zero: false,
}
const wholeFile = { stat: iattx, xattrs: dict4, content: opaque }
const results = struct({ ret: int, errno: int, errnos: list(uint) })

export const batchProgram = defineProgram(
  { number: 0x41_53_48_03, version: 1, name: 'Ashlar batch' },
  {
    READ: {
      num: 1,
      name: 'BATCH_READ',
      request: struct({
        directory: gfid,
        names: list(text),
        domain: text,
        sizeMax: uhyper,
        withContent: flag,
        xdata: dict4,
      }),
      reply: struct({ ret: int, errno: int, files: list(optional(struct(wholeFile))) }),
    },
    WRITE: {
      num: 2,
      name: 'BATCH_WRITE',
      request: struct({ directory: gfid, files: list(struct({ name: text, ...wholeFile })) }),
      reply: results,
    },
    RELEASE: {
      num: 3,
      name: 'BATCH_RELEASE',
      request: struct({ domain: text, op: uint, files: list(struct({ gfid, counters: dict4 })) }),
      reply: results,
    },
  },
)
