/** The options of features/worm. */

import { defineOptions, type XlatorSelf } from '@ashlar/core'

export const options = defineOptions({
  worm: {
    kind: 'bool',
    default: 'off',
    since: 2,
    doc: 'Let clients create files, but not change, rename or delete them afterwards.',
  },
  'worm-file-level': {
    kind: 'bool',
    default: 'off',
    since: 30800,
    doc: 'Commit each new file once it is idle or made read-only, and retain it for a period.',
  },
  'worm-files-deletable': {
    kind: 'bool',
    default: 'on',
    since: 31300,
    doc: 'Allow the deletion of a file whose retention has ended.',
  },
  'default-retention-period': {
    kind: 'time',
    default: '120',
    since: 30800,
    doc: 'Seconds for which a file is retained after its commit.',
  },
  'retention-mode': {
    kind: 'string',
    default: 'relax',
    since: 30800,
    doc: 'relax: the retention of a file can be shortened. enterprise: it can only be extended.',
  },
  'auto-commit-period': {
    kind: 'time',
    default: '180',
    since: 30800,
    doc: 'Seconds without a write after which a file is committed.',
  },
})

export type Self = XlatorSelf<typeof options>
