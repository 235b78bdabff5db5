/** The grammar of the commands for logs, profiles and state dumps. */

import type { GrammarRow } from '../grammar.ts'
import { volumeActivity } from './activity.ts'
import { clearLocks } from './clear-locks.ts'
import { getState, volumeStatedump } from './dumps.ts'
import { logFilename, logLocate, logRotate, logVolumeFirst } from './log.ts'
import { volumeProfile } from './profile.ts'
import { volumeTop } from './top.ts'

export const DIAGNOSTIC_ROWS: readonly GrammarRow[] = [
  {
    words: 'volume log filename',
    pattern: 'volume log filename <VOLNAME> [BRICK] <PATH>',
    help: 'move the logs of bricks to another file or directory',
    helpClass: 'volume',
    run: logFilename,
  },
  {
    words: 'volume log locate',
    pattern: 'volume log locate <VOLNAME> [BRICK]',
    help: 'show the log files of bricks',
    helpClass: 'volume',
    run: logLocate,
  },
  {
    words: 'volume log rotate',
    pattern: 'volume log rotate <VOLNAME> [BRICK]',
    help: 'rename the logs of bricks and start new ones',
    helpClass: 'volume',
    run: logRotate,
  },
  {
    words: 'volume log',
    pattern: 'volume log <VOLNAME> rotate [BRICK]',
    help: 'the same as `volume log rotate`, in the word order of GlusterFS 10',
    helpClass: 'volume',
    run: logVolumeFirst,
  },
  {
    words: 'volume activity',
    pattern: 'volume activity <VOLNAME> [seconds <COUNT>]',
    help: 'measure the present operations, bytes and latency of each client and brick',
    helpClass: 'volume',
    spelledOut: true,
    run: volumeActivity,
  },
  {
    words: 'volume profile',
    pattern:
      'volume profile <VOLNAME> {start|info [peek|incremental [peek]|cumulative|clear]|stop} [nfs]',
    help: 'count and time the fops of each brick',
    helpClass: 'volume',
    run: volumeProfile,
  },
  {
    words: 'volume top',
    pattern:
      'volume top <VOLNAME> {open|read|write|opendir|readdir|clear} [nfs|brick <brick>] ' +
      '[list-cnt <value>] | {read-perf|write-perf} [bs <size> count <count>] [brick <brick>] ' +
      '[list-cnt <value>]',
    help: 'show the busiest files of each brick',
    helpClass: 'volume',
    run: volumeTop,
  },
  {
    words: 'volume statedump',
    pattern:
      'volume statedump <VOLNAME> [[nfs|quotad] [all|mem|iobuf|callpool|priv|fd|inode|history]... ' +
      '| [client <hostname:process-id>]]',
    help: 'write the state of each brick to a file on its server',
    helpClass: 'volume',
    run: volumeStatedump,
  },
  {
    words: 'volume clear-locks',
    pattern:
      'volume clear-locks <VOLNAME> <path> kind {blocked|granted|all}' +
      '{inode [range]|entry [basename]|posix [range]}',
    help: 'remove locks of a file or directory',
    helpClass: 'volume',
    run: clearLocks,
  },
  {
    words: 'get-state',
    pattern:
      'get-state [<daemon>] [[odir </path/to/output/dir/>] [file <filename>]] [detail|volumeoptions]',
    help: 'write the state of the pool to a file on this server',
    helpClass: 'global',
    run: getState,
  },
]
