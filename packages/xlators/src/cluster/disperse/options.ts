/** Options of cluster/disperse. Source: xlators/cluster/ec/src/ec.c. */

import { defineOptions } from '@ashlar/core'
import { failoverOptions } from '../shared/failover/options.ts'

export const disperseOptions = defineOptions({
  redundancy: { kind: 'int', min: 1, max: 15, doc: 'Bricks that may fail without loss of data.' },
  'quorum-count': {
    kind: 'int',
    default: '0',
    min: 0,
    max: 31,
    doc: 'Bricks on which a change must succeed; at least the number of data bricks.',
  },
  'eager-lock': { kind: 'bool', default: 'on', doc: 'Hold the lock of a file between operations.' },
  'other-eager-lock': { kind: 'bool', default: 'on', doc: 'The same for other types of inode.' },
  'eager-lock-timeout': {
    kind: 'int',
    default: '1',
    min: 1,
    max: 60,
    doc: 'Seconds for which the lock of an idle file is held, at least.',
  },
  'other-eager-lock-timeout': {
    kind: 'int',
    default: '1',
    min: 1,
    max: 60,
    doc: 'The same for other types of inode.',
  },
  'parallel-writes': {
    kind: 'bool',
    default: 'on',
    doc: 'Run writes to different stripes of a file concurrently.',
  },
  'stripe-cache': {
    kind: 'int',
    default: '4',
    min: 0,
    max: 10,
    doc: 'Partly written stripes cached for each locked file.',
  },
  'read-policy': {
    kind: 'string',
    default: 'gfid-hash',
    values: ['gfid-hash', 'round-robin'],
    doc: 'How the first brick of a read is chosen.',
  },
  'iam-self-heal-daemon': { kind: 'bool', default: 'off', doc: 'This is the self-heal daemon.' },
  'self-heal-daemon': { kind: 'bool', default: 'enable', doc: 'The daemon heals this set.' },
  'node-uuid': { kind: 'string', doc: "UUID of this server's glusterd." },
  'heal-timeout': {
    kind: 'time',
    default: '600',
    min: 5,
    max: 2_147_483_647,
    doc: 'Seconds between sweeps of the heal indices.',
  },
  'shd-max-threads': {
    kind: 'int',
    default: '8',
    min: 1,
    max: 64,
    doc: 'Files that the daemon heals concurrently.',
  },
  'self-heal-window-size': {
    kind: 'int',
    default: '32',
    min: 1,
    max: 1024,
    doc: 'Data healed under one lock, in units of 128 KiB.',
  },
  ...failoverOptions,
})

export type DisperseOptions = typeof disperseOptions
