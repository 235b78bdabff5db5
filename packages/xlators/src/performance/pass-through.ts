/**
 * performance/io-cache and performance/read-ahead do nothing: the kernel and quick-read cache and
 * prefetch file data. Their options are declared so that `volume set` rejects the values on which a
 * GlusterFS client would fail.
 */

import { defineXlator } from '@ashlar/core'

const doc = 'Only GlusterFS clients use it.'

export const ioCache = defineXlator({
  type: 'performance/io-cache',
  options: {
    'cache-size': { kind: 'size', default: '32MB', min: 4 * 1024 * 1024, since: 1, doc },
    'cache-timeout': { kind: 'int', default: '1', min: 0, max: 60, since: 1, doc },
    'min-file-size': { kind: 'size', default: '0', since: 1, doc },
    'max-file-size': { kind: 'size', default: '0', since: 1, doc },
    priority: { kind: 'string', default: '', since: 1, doc },
    'pass-through': { kind: 'bool', default: 'false', since: 40100, doc },
  },
  create: () => ({}),
})

export const readAhead = defineXlator({
  type: 'performance/read-ahead',
  options: {
    'page-count': { kind: 'int', default: '4', min: 1, max: 16, since: 1, doc },
    'page-size': { kind: 'size', default: '131072', min: 4096, max: 64 * 1024 ** 2, since: 1, doc },
    'force-atime-update': { kind: 'bool', default: 'false', since: 1, doc },
    'pass-through': { kind: 'bool', default: 'false', since: 40100, doc },
  },
  create: () => ({}),
})
