/** The options of io-cache. */

import { defineOptions } from '@ashlar/core'

export const ioCacheOptions = defineOptions({
  'cache-size': {
    kind: 'size',
    default: '32MB',
    min: 4 * 1024 * 1024,
    since: 1,
    doc: 'Size of the data cache.',
  },
  'cache-timeout': {
    kind: 'int',
    default: '1',
    min: 0,
    max: 60,
    since: 1,
    doc: 'Seconds for which cached data is served without revalidation.',
  },
  'min-file-size': {
    kind: 'size',
    default: '0',
    since: 1,
    doc: 'Smaller files are not cached.',
  },
  'max-file-size': {
    kind: 'size',
    default: '0',
    since: 1,
    doc: 'Larger files are not cached; 0: no limit.',
  },
  priority: {
    kind: 'string',
    default: '',
    since: 1,
    doc: 'Priorities by name pattern, as in "*.html:1,abc*:20". The lowest is evicted first.',
  },
  'pass-through': {
    kind: 'bool',
    default: 'false',
    since: 40100,
    doc: 'Cache nothing.',
  },
})
