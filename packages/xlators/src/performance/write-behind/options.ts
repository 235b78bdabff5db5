/** The options of write-behind. */

import { defineOptions } from '@ashlar/core'

export const writeBehindOptions = defineOptions({
  'flush-behind': {
    kind: 'bool',
    default: 'on',
    since: 1,
    doc: 'Acknowledge a flush once the data is on the bricks, without waiting for its reply.',
  },
  'cache-size': {
    kind: 'size',
    default: '1MB',
    min: 512 * 1024,
    max: 1024 ** 3,
    since: 1,
    doc: 'Bytes per file that may be acknowledged before they reach the bricks.',
  },
  'aggregate-size': {
    kind: 'size',
    default: '128KB',
    since: 40100,
    doc: 'Adjacent writes are merged up to this size.',
    details: 'The size is at least 1 MiB.',
  },
  'trickling-writes': {
    kind: 'bool',
    default: 'on',
    since: 31301,
    doc: 'Send a small write immediately if no other is in flight.',
  },
  'strict-O_DIRECT': {
    kind: 'bool',
    default: 'off',
    since: 2,
    doc: 'Do not acknowledge writes early on files opened with O_DIRECT.',
  },
  'strict-write-ordering': {
    kind: 'bool',
    default: 'off',
    since: 2,
    doc: 'Send the writes of a file one after the other, also where they do not overlap.',
  },
  'resync-failed-syncs-after-fsync': {
    kind: 'bool',
    default: 'off',
    since: 30707,
    doc: 'Taken for compatibility: data that a brick has refused is not sent again.',
  },
  'pass-through': {
    kind: 'bool',
    default: 'false',
    since: 90000,
    doc: 'Bypass write-behind.',
  },
})
