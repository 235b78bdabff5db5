/**
 * All commands of `gluster`. Those without `run` are recognized, so that they are reported as not
 * supported rather than as a typing error.
 */

import { peerDetach, peerProbe, volumeSync } from './commands/peer-changes.ts'
import { peerStatus, poolList } from './commands/peers.ts'
import { poolRecover, poolStatus } from './commands/pool.ts'
import { removeBrick } from './commands/remove-brick.ts'
import { getVolfile, getWorkDirectory, uuidGet } from './commands/system.ts'
import { addBrick, rebalanceBrick, replaceBrick, resetBrick } from './commands/volume-bricks.ts'
import { serveAlone } from './commands/serve-alone.ts'
import { volumeHeal } from './commands/volume-heal.ts'
import { volumeInfo, volumeList } from './commands/volume-info.ts'
import {
  createVolume,
  deleteVolume,
  renameVolume,
  startVolume,
  stopVolume,
} from './commands/volume-life.ts'
import { getOptions, resetVolume, setOptions } from './commands/volume-options.ts'
import { volumeStatus } from './commands/volume-status.ts'
import { DIAGNOSTIC_ROWS } from './diagnostics/rows.ts'
import { EVENT_ROWS } from './events/rows.ts'
import { GEO_REPLICATION_ROW } from './geo-replication/commands.ts'
import type { GrammarRow, HelpClass } from './grammar.ts'
import { classHelp, overview } from './help.ts'
import { BITROT_ROW } from './integrity/bitrot.ts'
import { CHECK_ROW } from './integrity/check.ts'
import { volumeRebalance } from './jobs/rebalance.ts'
import { API_ROWS } from './management/api.ts'
import { CLIENT_ROWS } from './management/clients.ts'
import { HEALTH_ROW } from './management/health.ts'
import { MAINTENANCE_ROWS } from './management/maintenance.ts'
import { PROTECTION_ROWS } from './management/protection.ts'
import { PROVISIONING_ROWS } from './management/provisioning.ts'
import { SHARE_ROW } from './management/shares.ts'
import { QUOTA_ROWS } from './quota/commands.ts'
import { SNAPSHOT_ROWS } from './snapshots/rows.ts'

const CREATE_PATTERN =
  'volume create <NEW-VOLNAME> [[replica <COUNT> [arbiter <COUNT>]]|[replica 2 thin-arbiter 1]] ' +
  '[disperse [<COUNT>]] [disperse-data <COUNT>] [redundancy <COUNT>] ' +
  '[transport <tcp|rdma|tcp,rdma>] <NEW-BRICK> <TA-BRICK>... [force]'
const STATUS_PATTERN =
  'volume status [all | <VOLNAME> [nfs|shd|<BRICK>|quotad]] ' +
  '[detail|clients|mem|inode|fd|callpool|tasks|client-list]'

const HEAL_PATTERN =
  'volume heal <VOLNAME> [enable | disable | full |statistics [heal-count [replica ' +
  '<HOSTNAME:BRICKNAME>]] |info [summary | split-brain] |split-brain {bigger-file <FILE> | ' +
  'latest-mtime <FILE> |source-brick <HOSTNAME:BRICKNAME> [<FILE>]} |granular-entry-heal ' +
  '{enable | disable}]'
/** The same timeout as in GlusterFS's CLI. */
const HEAL_SECONDS_MAX = 600

/** `remove-brick commit` walks the directories of the drained bricks. */
const COMMIT_SECONDS_MAX = 1860

/** Commands that work. */
const AVAILABLE: readonly GrammarRow[] = [
  {
    words: 'volume create',
    pattern: CREATE_PATTERN,
    help: 'define a volume from directories of servers; "stripe <COUNT>" stripes its files',
    helpClass: 'volume',
    run: createVolume,
  },
  {
    words: 'volume start',
    pattern: 'volume start <VOLNAME> [force]',
    help: 'serve a volume; with force, start its dead bricks again',
    helpClass: 'volume',
    run: startVolume,
  },
  {
    words: 'volume stop',
    pattern: 'volume stop <VOLNAME> [force]',
    help: 'end the serving of a volume',
    helpClass: 'volume',
    run: stopVolume,
  },
  {
    words: 'volume delete',
    pattern: 'volume delete <VOLNAME>',
    help: 'forget a stopped volume; the files stay on its bricks; with a last word "force", delete its snapshots',
    helpClass: 'volume',
    run: deleteVolume,
  },
  {
    words: 'volume rename',
    pattern: 'volume rename <VOLNAME> <NEW-VOLNAME>',
    help: 'rename a stopped volume',
    helpClass: 'volume',
    run: renameVolume,
  },
  {
    words: 'volume info',
    pattern: 'volume info [all|<VOLNAME>]',
    help: 'show how volumes are defined',
    helpClass: 'volume',
    run: volumeInfo,
  },
  {
    words: 'volume list',
    pattern: 'volume list',
    help: 'show the names of all volumes',
    helpClass: 'volume',
    run: volumeList,
  },
  {
    words: 'volume status',
    pattern: STATUS_PATTERN,
    help: 'show the processes of volumes and their state',
    helpClass: 'volume',
    run: volumeStatus,
  },
  {
    words: 'volume set',
    // Of the two forms, GlusterFS prints this one as the usage.
    pattern: 'volume set <VOLNAME> group <GROUP>',
    help: 'set the options of a profile',
    helpClass: 'volume',
    run: setOptions,
  },
  {
    words: 'volume get',
    pattern: 'volume get <VOLNAME|all> <key|all>',
    help: 'show options of a volume, or of the pool',
    helpClass: 'volume',
    run: getOptions,
  },
  {
    words: 'volume reset',
    pattern: 'volume reset <VOLNAME> [option] [force]',
    help: 'reset options to their defaults',
    helpClass: 'volume',
    run: resetVolume,
  },
  {
    words: 'volume heal',
    pattern: HEAL_PATTERN,
    help: 'list pending heals, start a heal, or resolve split-brains',
    helpClass: 'volume',
    timeoutSeconds: HEAL_SECONDS_MAX,
    run: volumeHeal,
  },
  {
    words: 'volume serve-alone',
    pattern: 'volume serve-alone <VOLNAME> <BRICK>',
    help: 'let a brick of replica 2 stop waiting for the other one, although it may be stale',
    helpClass: 'volume',
    run: serveAlone,
  },
  {
    words: 'volume add-brick',
    pattern:
      'volume add-brick <VOLNAME> [<replica> <COUNT> [arbiter <COUNT>]] <NEW-BRICK> ... [force]',
    help: 'add bricks to a volume, or raise its replica count',
    helpClass: 'volume',
    run: addBrick,
  },
  {
    words: 'volume remove-brick',
    pattern:
      'volume remove-brick <VOLNAME> [replica <COUNT>] <BRICK> ... <start|stop|status|commit|force>',
    help: 'move the files off bricks, and take the bricks out of a volume',
    helpClass: 'volume',
    timeoutSeconds: COMMIT_SECONDS_MAX,
    run: removeBrick,
  },
  {
    words: 'volume rebalance',
    pattern: 'volume rebalance <VOLNAME> {{fix-layout start} | {start [force]|stop|status}}',
    help: 'spread the files of a volume over all its bricks',
    helpClass: 'volume',
    run: volumeRebalance,
  },
  {
    words: 'volume replace-brick',
    pattern:
      'volume replace-brick <VOLNAME> <SOURCE-BRICK> <NEW-BRICK> {start [force]|pause|abort|status|commit [force]}',
    help: 'move a brick with its data; commit force puts an empty brick in its place, which is healed',
    helpClass: 'volume',
    run: replaceBrick,
  },
  {
    words: 'volume rebalance-brick',
    pattern: 'volume rebalance-brick <VOLNAME> <SOURCE-BRICK> <NEW-BRICK> start [force]',
    help: 'start moving a brick, as replace-brick start does',
    helpClass: 'volume',
    run: rebalanceBrick,
  },
  {
    words: 'volume reset-brick',
    pattern: 'volume reset-brick <VOLNAME> <SOURCE-BRICK> {{start} | {<NEW-BRICK> commit}}',
    help: 'stop a brick, and later restart it with an empty directory',
    helpClass: 'volume',
    run: resetBrick,
  },
  {
    words: 'volume sync',
    pattern: 'volume sync <HOSTNAME> [all|<VOLNAME>]',
    help: 'catch up with a server now, and rewrite the files of volumes',
    helpClass: 'volume',
    run: volumeSync,
  },
  {
    words: 'peer probe',
    pattern: 'peer probe { <HOSTNAME> | <IP-address> }',
    help: 'add a server to the pool, or a name to a server',
    helpClass: 'peer',
    run: peerProbe,
  },
  {
    words: 'peer detach',
    pattern: 'peer detach { <HOSTNAME> | <IP-address> } [force]',
    help: 'remove a server without bricks from the pool',
    helpClass: 'peer',
    run: peerDetach,
  },
  {
    words: 'peer status',
    pattern: 'peer status',
    help: 'show the other servers of the pool',
    helpClass: 'peer',
    run: peerStatus,
  },
  {
    words: 'pool list',
    pattern: 'pool list',
    help: 'show all servers of the pool, this one too',
    helpClass: 'peer',
    run: poolList,
  },
  {
    words: 'pool status',
    pattern: 'pool status',
    help: 'show quorum, the voters of etcd, and problems',
    helpClass: 'peer',
    run: poolStatus,
  },
  {
    words: 'pool recover',
    pattern: 'pool recover [force]',
    help: 'restore quorum after servers are lost for good',
    helpClass: 'peer',
    run: poolRecover,
  },
  {
    words: 'system:: getspec',
    pattern: 'system:: getspec <VOLFILE-ID>',
    help: 'print a volfile',
    helpClass: undefined,
    run: getVolfile,
  },
  {
    words: 'system:: getwd',
    pattern: 'system:: getwd',
    help: 'print the working directory of glusterd',
    helpClass: undefined,
    run: getWorkDirectory,
  },
  {
    words: 'system:: uuid get',
    pattern: 'system:: uuid get',
    help: 'print the UUID of this server',
    helpClass: undefined,
    run: uuidGet,
  },
  ...EVENT_ROWS,
  ...DIAGNOSTIC_ROWS,
  ...API_ROWS,
  ...CLIENT_ROWS,
  ...PROTECTION_ROWS,
  ...PROVISIONING_ROWS,
  ...QUOTA_ROWS,
  SHARE_ROW,
  ...SNAPSHOT_ROWS,
  GEO_REPLICATION_ROW,
  HEALTH_ROW,
  BITROT_ROW,
  CHECK_ROW,
  ...MAINTENANCE_ROWS,
]

/** Shown in help besides the rows above. */
const SECOND_FORMS: readonly GrammarRow[] = [
  {
    words: 'volume set',
    pattern: 'volume set <VOLNAME> <KEY> <VALUE>',
    help: 'set options of a volume; `volume set help` shows which there are',
    helpClass: 'volume',
  },
]

const HELP_CLASSES: readonly (readonly [words: string, name: HelpClass, help: string])[] = [
  ['peer help', 'peer', 'commands for servers'],
  ['volume help', 'volume', 'commands for volumes'],
  ['volume bitrot help', 'bitrot', 'commands for bit rot detection'],
  ['volume quota help', 'quota', 'commands for quotas'],
  ['snapshot help', 'snapshot', 'commands for snapshots'],
  ['api help', 'api', 'commands for the API over TLS'],
  ['client help', 'client', 'commands for the clients of secure volumes'],
  ['storage help', 'storage', 'commands for volumes by size'],
  ['global help', 'global', 'commands for the whole pool'],
]

const PAIR_BY_INVITATION =
  "Use 'gluster volume geo-replication VOLNAME invite' on the secondary: sessions need no ssh keys."

/** GlusterFS's commands that Ashlar does not support, and their replacements. */
const UNSUPPORTED: Readonly<Record<string, string>> = {
  'nfs-ganesha': "Use 'gluster volume share VOLNAME nfs on hosts ADDRESSES'.",
  'system:: help': "Use 'gluster help'. The system commands are getspec, getwd and uuid get.",
  'system:: portmap brick2port': "Use 'gluster volume status VOLNAME BRICK'.",
  'system:: fsm log': "Use 'gluster pool status' and glusterd's log.",
  'system:: mount': "Use 'mount.glusterfs', which also works without root.",
  'system:: umount': "Use 'umount' or 'fusermount3 -u'.",
  'system:: uuid reset': "Use 'gluster peer probe', which gives a cloned server a new UUID.",
  'system:: copy file': PAIR_BY_INVITATION,
  'system:: execute': PAIR_BY_INVITATION,
}

const unsupportedRows: readonly GrammarRow[] = Object.entries(UNSUPPORTED).map(([words, help]) => ({
  words,
  pattern: words,
  help,
  helpClass: undefined,
}))

const helpRows: readonly GrammarRow[] = HELP_CLASSES.map(([words, name, help]) => ({
  words,
  pattern: words,
  help,
  helpClass: name,
  run: classHelp(name, () => [...AVAILABLE, ...SECOND_FORMS, ...helpRows]),
}))

/** The whole grammar. */
export const GRAMMAR: readonly GrammarRow[] = [
  ...AVAILABLE,
  ...unsupportedRows,
  ...helpRows,
  {
    words: 'help',
    pattern: 'help [all]',
    help: 'show the classes of commands',
    helpClass: undefined,
    run: overview(HELP_CLASSES.map(([words, , help]) => [words, help])),
  },
]
