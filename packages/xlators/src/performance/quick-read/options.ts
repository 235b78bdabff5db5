/** The options of quick-read. */

import { defineOptions } from '@ashlar/core'

export const quickReadOptions = defineOptions({
  'max-file-size': {
    kind: 'size',
    default: '64KB',
    min: 0,
    max: 1000 * 1024,
    since: 1,
    doc: 'Larger files are not prefetched with their lookup.',
  },
  'cache-size': {
    kind: 'size',
    default: '128MB',
    min: 0,
    since: 1,
    doc: 'Size of the small-file cache.',
  },
  'cache-timeout': {
    kind: 'int',
    default: '1',
    min: 0,
    max: 60,
    since: 1,
    doc: 'Seconds for which cached content is served without revalidation.',
  },
  'quick-read-cache-invalidation': {
    kind: 'bool',
    default: 'false',
    since: 40000,
    doc: 'Keep cached content until an upcall invalidates it.',
  },
  'ctime-invalidation': {
    kind: 'bool',
    default: 'false',
    since: 50000,
    doc: 'No effect: a new ctime always invalidates cached content.',
  },
  'pass-through': {
    kind: 'bool',
    default: 'false',
    since: 40100,
    doc: 'Cache nothing.',
  },
})
