/** Options of storage/posix. Facts: xlators/storage/posix/src/posix-common.c. */

import { defineOptions, type XlatorSelf } from '@ashlar/core'

export const posixOptions = defineOptions({
  directory: { kind: 'path', doc: 'The exported directory: the brick.' },
  'volume-id': { kind: 'string', doc: 'UUID of the volume; a brick of another one is not served.' },
  'read-only': {
    kind: 'bool',
    default: 'off',
    doc: 'Change nothing in the directory, which is a snapshot. Set when the brick starts.',
  },
  'glusterd-uuid': {
    kind: 'string',
    doc: 'UUID of the server, reported to rebalance and self-heal.',
  },
  reserve: {
    kind: 'percent-or-size',
    default: '1',
    since: 31300,
    doc: 'Percentage or size of the file system that is kept free.',
  },
  'shared-brick-count': { kind: 'int', default: '1', doc: 'Bricks that share this file system.' },
  'max-hardlinks': {
    kind: 'int',
    default: '0',
    min: 0,
    max: 0xffffffff,
    since: 40000,
    doc: 'Maximum number of hard links per file.',
    details: '0: no limit.',
  },
  'create-mask': {
    kind: 'int',
    min: 0,
    max: 0o777,
    default: '0777',
    doc: 'Mode bits that a new file may have.',
  },
  'force-create-mode': {
    kind: 'int',
    min: 0,
    max: 0o777,
    default: '0000',
    doc: 'Mode bits that are set on every new file.',
  },
  'create-directory-mask': {
    kind: 'int',
    min: 0,
    max: 0o777,
    default: '0777',
    doc: 'Mode bits that a new directory may have.',
  },
  'force-directory-mode': {
    kind: 'int',
    min: 0,
    max: 0o777,
    default: '0000',
    doc: 'Mode bits that are set on every new directory.',
  },
  ctime: {
    kind: 'bool',
    default: 'on',
    doc: 'Store timestamps in an xattr, so that they are equal on all bricks.',
  },
  gfid2path: { kind: 'bool', default: 'on', doc: 'Record the names of each file with it.' },
  'gfid2path-separator': {
    kind: 'string',
    default: ':',
    doc: 'Separator between the paths in a gfid2path query.',
  },
  'update-link-count-parent': {
    kind: 'bool',
    default: 'off',
    doc: 'Store the gfids of each file’s parents in xattrs.',
  },
  'export-statfs-size': { kind: 'bool', default: 'on', doc: 'Show the size of the file system.' },
  'node-uuid-pathinfo': {
    kind: 'bool',
    default: 'off',
    doc: 'Report the server’s UUID instead of its host name in pathinfo.',
  },
  'fips-mode-rchecksum': {
    kind: 'bool',
    default: 'off',
    doc: 'Checksum with SHA-256 instead of MD5.',
  },
  'health-check-interval': {
    kind: 'int',
    default: '30',
    min: 0,
    doc: 'Seconds between checks of the brick’s file system; 0: none.',
  },
  'undo-log': {
    kind: 'string',
    default: 'sync',
    values: ['on', 'sync', 'off'],
    doc: 'Save the previous content of a fragment before it is overwritten, to undo interrupted writes.',
    details:
      '`on` covers crashes of clients and brick processes; `sync` also covers power failures.',
  },
  'brick-uid': {
    kind: 'int',
    default: '-1',
    min: -1,
    doc: 'Owner of the root directory; -1: unchanged.',
  },
  'brick-gid': {
    kind: 'int',
    default: '-1',
    min: -1,
    doc: 'Group of the root directory; -1: unchanged.',
  },
})

export type Self = XlatorSelf<typeof posixOptions>
