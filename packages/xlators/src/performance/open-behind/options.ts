/** The options of open-behind. */

import { defineOptions } from '@ashlar/core'

export const openBehindOptions = defineOptions({
  'lazy-open': {
    kind: 'bool',
    default: 'yes',
    since: 3,
    doc: 'Defer the open on the brick until a fop needs it. If off, open in the background.',
  },
  'read-after-open': {
    kind: 'bool',
    default: 'yes',
    since: 3,
    doc: 'Return data only after the file has been opened on its brick.',
  },
  'use-anonymous-fd': {
    kind: 'bool',
    default: 'no',
    since: 3,
    doc: 'Read without opening, where read-after-open allows it.',
  },
  'pass-through': {
    kind: 'bool',
    default: 'false',
    since: 40100,
    doc: 'Do not defer opens.',
  },
})
