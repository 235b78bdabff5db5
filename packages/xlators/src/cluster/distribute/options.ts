/** Options of cluster/distribute. Facts: xlators/cluster/dht/src/dht-shared.c. */

import { defineOptions } from '@ashlar/core'
import { RSYNC_REGEX_DEFAULT } from './hash.ts'

export const distributeOptions = defineOptions({
  'lookup-unhashed': {
    kind: 'string',
    default: 'on',
    since: 1,
    doc: 'Look up a file on all subvolumes if it is not on its hashed one; "auto": only in directories with an outdated layout.',
    details: 'It applies only without lookup-optimize.',
  },
  'lookup-optimize': {
    kind: 'bool',
    default: 'on',
    since: 30702,
    doc: 'Skip the lookup on all subvolumes if the directory’s layout is current and the hashed subvolume lacks the name.',
  },
  'min-free-disk': {
    kind: 'percent-or-size',
    default: '10%',
    since: 1,
    doc: 'New files avoid a subvolume with less free space than this percentage or size.',
  },
  'min-free-inodes': {
    kind: 'percent',
    default: '5%',
    since: 1,
    doc: 'New files avoid a subvolume with a lower percentage of free inodes than this.',
  },
  'directory-layout-spread': {
    kind: 'int',
    min: 1,
    since: 2,
    doc: 'Spread each directory over this many subvolumes only.',
  },
  'rmdir-optimize': {
    kind: 'bool',
    default: 'on',
    since: 70000,
    doc: 'Remove a directory without looking for stale linkto files in it first.',
  },
  'rsync-hash-regex': {
    kind: 'string',
    default: RSYNC_REGEX_DEFAULT,
    since: 3,
    doc: 'Names matching this hash as their first group; none turns it off.',
  },
  'extra-hash-regex': {
    kind: 'string',
    since: 3,
    doc: 'A further regex of the same kind, tried first.',
  },
  'weighted-rebalance': {
    kind: 'bool',
    default: 'on',
    since: 30600,
    doc: 'Give bigger bricks a bigger part of every layout.',
  },
  'randomize-hash-range-by-gfid': {
    kind: 'bool',
    default: 'off',
    since: 30600,
    doc: "Rotate a directory's layout by its gfid instead of its path.",
  },
  'decommissioned-bricks': {
    kind: 'string',
    since: 2,
    doc: 'Subvolumes that are being removed: they get no new files.',
  },
  'rebal-throttle': {
    kind: 'string',
    default: 'normal',
    since: 30700,
    doc: 'Files that each server moves at a time in a rebalance: lazy: 1, normal: 8, aggressive: 32.',
    details: 'A number is also accepted.',
  },
  'assert-no-child-down': {
    kind: 'bool',
    default: 'off',
    since: 1,
    doc: 'End the process when a subvolume goes down (rebalance).',
  },
  'xattr-name': {
    kind: 'string',
    default: 'trusted.glusterfs.dht',
    since: 1,
    doc: 'Extended attribute that holds layouts.',
  },
  'use-readdirp': {
    kind: 'bool',
    default: 'on',
    since: 1,
    doc: 'Read directories with attributes.',
  },
})
