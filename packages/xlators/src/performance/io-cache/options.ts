/** The options of io-cache. */

import { defineOptions } from '@ashlar/core'

export const ioCacheOptions = defineOptions({
  'cache-size': {
    kind: 'size',
    default: '32MB',
    min: 4 * 1024 * 1024,
    since: 1,
    doc: 'Memory for cached file data.',
  },
  'cache-timeout': {
    kind: 'int',
    default: '1',
    min: 0,
    max: 60,
    since: 1,
    doc: 'Seconds after which cached data of a file is checked against its modification time.',
  },
  'min-file-size': {
    kind: 'size',
    default: '0',
    since: 1,
    doc: 'Do not cache files smaller than this.',
  },
  'max-file-size': {
    kind: 'size',
    default: '0',
    since: 1,
    doc: 'Do not cache files bigger than this; 0: any.',
  },
  priority: {
    kind: 'string',
    default: '',
    since: 1,
    doc: 'Which files stay in the cache longer: pattern:priority, …',
    details: 'As in "*.html:1,abc*:20". The lowest is evicted first.',
  },
  'pass-through': {
    kind: 'bool',
    default: 'false',
    since: 40100,
    doc: 'Bypass io-cache.',
  },
})
