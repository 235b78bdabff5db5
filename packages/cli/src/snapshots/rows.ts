/** The grammar of the commands for snapshots. */

import type { GrammarRow } from '../grammar.ts'
import {
  activateSnapshot,
  cloneSnapshot,
  createSnapshot,
  deactivateSnapshot,
  deleteSnapshots,
  restoreSnapshot,
} from './changes.ts'
import { listSnapshots, snapshotInfo, snapshotStatus } from './listings.ts'
import { snapshotConfig, snapshotSchedule, volumeBarrier } from './settings.ts'

/** These commands can copy a whole brick. glusterd goes on after the timeout. */
const COPY_SECONDS_MAX = 7 * 86_400

export const SNAPSHOT_ROWS: readonly GrammarRow[] = [
  {
    words: 'snapshot create',
    pattern:
      'snapshot create <snapname> <volname> [no-timestamp] [description <description>] [deadline <seconds>] [force]',
    help: 'take a snapshot; with force, accept one that lacks a brick or files',
    helpClass: 'snapshot',
    timeoutSeconds: COPY_SECONDS_MAX,
    run: createSnapshot,
  },
  {
    words: 'snapshot clone',
    pattern: 'snapshot clone <clonename> <snapname> [deadline <seconds>]',
    help: 'create a writable volume from a snapshot',
    helpClass: 'snapshot',
    timeoutSeconds: COPY_SECONDS_MAX,
    run: cloneSnapshot,
  },
  {
    words: 'snapshot restore',
    pattern: 'snapshot restore <snapname> [force]',
    help: 'return the stopped volume to a snapshot; with force, despite omitted files or too little space',
    helpClass: 'snapshot',
    timeoutSeconds: COPY_SECONDS_MAX,
    run: restoreSnapshot,
  },
  {
    words: 'snapshot status',
    pattern: 'snapshot status [(snapname | volume <volname>)]',
    help: 'show the method and the space held on each brick; for a volume, also what its snapshots hold together',
    helpClass: 'snapshot',
    run: snapshotStatus,
  },
  {
    words: 'snapshot info',
    pattern: 'snapshot info [(snapname | volume <volname>)]',
    help: 'show when snapshots were taken, and whether they are active',
    helpClass: 'snapshot',
    run: snapshotInfo,
  },
  {
    words: 'snapshot list',
    pattern: 'snapshot list [volname]',
    help: 'list snapshots, oldest first',
    helpClass: 'snapshot',
    run: listSnapshots,
  },
  {
    words: 'snapshot config',
    pattern:
      'snapshot config [volname] ([snap-max-hard-limit <count>] [snap-max-soft-limit <percent>]) | ([auto-delete <enable|disable>])| ([activate-on-create <enable|disable>])',
    help: 'show or change the limits and switches of snapshots',
    helpClass: 'snapshot',
    run: snapshotConfig,
  },
  {
    words: 'snapshot delete',
    pattern: 'snapshot delete (all | snapname [through <snapname>] | volume <volname>)',
    help: 'delete snapshots, or cancel their creation',
    helpClass: 'snapshot',
    run: deleteSnapshots,
  },
  {
    words: 'snapshot activate',
    pattern: 'snapshot activate <snapname> [force]',
    help: 'serve a snapshot as /snaps/NAME/VOLUME and in .snaps',
    helpClass: 'snapshot',
    run: activateSnapshot,
  },
  {
    words: 'snapshot deactivate',
    pattern: 'snapshot deactivate <snapname>',
    help: 'stop serving a snapshot',
    helpClass: 'snapshot',
    run: deactivateSnapshot,
  },
  {
    words: 'snapshot schedule',
    pattern: 'snapshot schedule [<volname> [off | {hourly|daily|weekly|monthly} <count> ...]]',
    help: 'take snapshots regularly and keep so many of each period, or show the schedules',
    helpClass: 'snapshot',
    run: snapshotSchedule,
  },
  {
    words: 'volume barrier',
    pattern: 'volume barrier <VOLNAME> {enable|disable}',
    help: 'delay the replies to removals, renames and syncs; snapshots do not need it',
    helpClass: 'volume',
    run: volumeBarrier,
  },
]
