/**
 * `npm run bench`: Ashlar, GlusterFS and MooseFS (when their packages are installed) and the local
 * file system, measured in the same run on one disk.
 *
 * Needs root: for mounts, for dropping caches, and for the private namespaces in which GlusterFS's
 * daemons run.
 */

import { fileURLToPath } from 'node:url'
import { isUsageError } from './arguments.ts'
import { everyday } from './everyday/everyday.ts'
import { footprint } from './everyday/footprint.ts'
import { failover } from './failover/failover.ts'
import { enterNamespaces, isInside, prepareNamespaces } from './namespaces.ts'
import { UnavailableError } from './target.ts'
import { throughput } from './throughput.ts'

const USAGE = `Usage: npm run bench -- [OPTIONS]             what they do in a second
       npm run bench -- everyday [OPTIONS]    git status, ls -lR, untar and new volumes [replica 3]
       npm run bench -- failover [OPTIONS]    what the loss of one brick of three costs
       npm run bench -- footprint             memory after a little work, and a minute later

  --rounds N           [3]
  --targets NAME,...   local, glusterfs, moosefs, ashlar [all but moosefs]
  --directory DIR      where bricks and mounts are [/tmp]

  --rows BEGINNING,... rows of the table, by the beginnings of their names [all]
  --volume SHAPE       such as 'replica 3 arbiter 1' or 'disperse 6 redundancy 2' [distribute 2]
  --delay MS           put the mounts behind a link that delays each direction by this time [0]
  --tls                encrypt: server.ssl and client.ssl for GlusterFS, a secure volume for Ashlar
  --set KEY=VALUE,...  options of the volumes, such as features.shard=on
  --quota              enable quota, and work six levels below a limited directory
  --processor          divide by the processor time of all processes instead of the elapsed time
  --files N            files of the rows of small files [1000]
  --listing N          files of ls -l [5000]
  --tree N             files of untar, find and rm -r [2000]
  --mebibytes N        size of the file that is written and read [256]
  --seconds N          length of the rows of random I/O [3]
  --warm-up N          files of a round before that is not counted [2000]

With everyday, beside --rounds, --directory, --volume, --delay and --mebibytes:
  --targets NAME,...   also tuned, a GlusterFS with more caching [local,glusterfs,moosefs,ashlar]
  --rows BEGINNING,... also the groups tree, new and wide [all]
  --files N            files of the tree; other rows use as many, a half or a tenth [1000]

With failover:
  --parts PART,...     killed, frozen, outage [all]
  --frozen N           rounds with a brick that hangs [1]
  --ping-timeout SEC   [10]
  --files N            files made while a brick is down [1000]
  --unasked            no heal info every half second while they are healed
`

if (process.argv.includes('--help')) {
  process.stdout.write(USAGE)
  process.exit(0)
}
if (process.getuid?.() !== 0) {
  process.stderr.write('bench: run as root: it mounts file systems and drops caches\n')
  process.exit(1)
}
if (!isInside()) process.exit(enterNamespaces(fileURLToPath(import.meta.url)))
prepareNamespaces()
const [kind, ...words] = process.argv.slice(2)
try {
  if (kind === 'failover') await failover(words)
  else if (kind === 'everyday') await everyday(words)
  else if (kind === 'footprint') await footprint(words)
  else await throughput(process.argv.slice(2))
} catch (error) {
  if (error instanceof UnavailableError) {
    process.stderr.write(`bench: ${error.message}\n`)
    process.exit(1)
  }
  if (!isUsageError(error)) throw error
  process.stderr.write(`bench: ${error.message}\n\n${USAGE}`)
  process.exit(2)
}
process.exit(0)
