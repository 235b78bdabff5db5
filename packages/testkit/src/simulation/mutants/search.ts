/**
 * Runs seeds until one fails. main.ts bundles this program with a mutant, and reads a line from it for
 * each failure. The argument is a `Search`, as JSON.
 */

import { writeSync } from 'node:fs'
import type { LimitName } from '@ashlar/core'
import type { Guarantee } from '../oracle/history.ts'
import { makePlan } from '../plan.ts'
import { type Job, simulateJob } from '../runner/job.ts'
import { type Scenario, scenarioOf } from '../scenario.ts'
import type { Shape } from '../shapes.ts'
import type { CommandName, Course, FaultName, OperationName } from '../vocabulary.ts'
import { BRIDGE_MUTANTS } from './bridge.ts'
import { CAUGHT, SURVIVORS } from './survivors.ts'

export interface Search {
  readonly file: string
  readonly name: string
  readonly from: number
  /** It ends after this many seeds, or after these seconds of processor time. */
  readonly seeds: number
  readonly seconds: number
}

export interface Failed extends Job {
  /** Seeds that have run, including this one. */
  readonly count: number
  /** Of processor time, so that a busy machine lets no mutant survive. */
  readonly seconds: number
  readonly problem: string
}

type Need = (scenario: Scenario) => boolean

const strikes =
  (...names: FaultName[]): Need =>
  ({ faults, courses }) =>
    courses.some(course => course !== 'calm') && names.some(name => faults.includes(name))
const runs =
  (...names: CommandName[]): Need =>
  ({ commands }) =>
    names.some(name => commands.includes(name))
const follows =
  (...names: Course[]): Need =>
  ({ courses }) =>
    names.some(name => courses.includes(name))
const has =
  (...names: Shape[]): Need =>
  ({ plan }) =>
    names.includes(plan.shape)
const favours =
  (...names: OperationName[]): Need =>
  ({ operations }) =>
    names.some(name => operations.includes(name))
const shrinks =
  (name: LimitName): Need =>
  ({ plan }) =>
    plan.limits?.[name] !== undefined

/**
 * A seed is skipped if it lacks the translator, fault, command or operation without which the safeguard has no work.
 * The caches need no fault, and a calm round has the most calls. The patterns match the mutant's file and name.
 */
const NEEDS: readonly (readonly [RegExp, Need])[] = [
  [/not-sync|unsynced|power/, strikes('power', 'server')],
  [/does-not-sync|not-synced/, follows('blackout', 'aftershock')],
  [/ range-is-(not|cleared)/, has('missed-ranges')],
  [/ range-is-cleared/, follows('mid-heal')],
  [/ range-is-trusted/, has('ranges-power')],
  [/in-doubt-is-used/, has('small-files')],
  [/source-is-copied/, has('copies')],
  [
    /in-doubt-is-used|source-is-copied/,
    ({ healsLate, plan }) => healsLate && !('features.shard' in plan.volumeOptions),
  ],
  [/in-doubt-is-used|source-is-copied/, strikes('kill', 'stop')],
  [/only-source/, has('replaced-early')],
  [/as-writeback/, follows('blackout')],
  [
    /as-writeback/,
    ({ sparesClients, durationsMs }) => sparesClients && durationsMs.includes(700_000),
  ],
  [/ .*window/, has('heal-race')],
  [/replicate\/.* .*window/, ({ plan }) => plan.disperse === undefined && !plan.arbiter],
  [/size-lock|shard\/tenure/, strikes('partition')],
  [/locked-(names|path)|new-lock-file/, has('locks-blackout')],
  [/new-lock-file|-loss$|old-times|no-history/, strikes('power')],
  [/-loss$|displace/, follows('blackout', 'double-loss')],
  [/-loss$|displace/, ({ sparesClients }) => sparesClients],
  [/-loss$|drops-records|a-hole/, favours('write', 'append', 'allocate')],
  [/truncate-/, favours('truncate')],
  [/displace/, shrinks('absentIdleClients')],
  [/drops-records/, shrinks('undoLogSharedBytes')],
  [/drops-records|the-reach/, strikes('client-crash')],
  [/the-reach|drops-records|no-history/, follows('storm')],
  [/a-hole/, has('sparse-cut')],
  [/a-hole/, ({ isSpread, plan }) => !isSpread && plan.sets > 1],
  [/a-hole/, ({ plan }) => 'performance.write-behind' in plan.volumeOptions],
  [/-loss$|no-error/, ({ isSpread }) => isSpread],
  [/-loss$/, has('sparse-power')],
  [/hides-the-shards/, has('young')],
  [
    /hides-the-shards/,
    ({ plan, sparesClients }) =>
      !sparesClients && !('cluster.lookup-optimize' in plan.volumeOptions),
  ],
  [/vanished-block|hides-the-shards|no-error|the-reach/, ({ plan }) => plan.setSize === 1],
  [/no-error/, strikes('full')],
  [/no-error/, favours('write', 'create')],
  [/remount/, ({ plan }) => plan.remounts === true],
  [/heal-info/, follows('one-brick')],
  [/heal-info/, ({ faults, commands }) => faults.join() === 'kill' && commands.length === 0],
  [/heal-info/, favours('scratch')],
  [/name-claims/, ({ threads, directories }) => threads > 2 && directories.length > 1],
  [/mirror-trusts/, ({ plan }) => plan.fileSystem !== 'btrfs'],
  [/mirror-trusts/, favours('overwrite')],
  [/mirror-trusts/, runs('scheduled-snapshot')],
  [/size-lock/, favours('append')],
  [/size-lock/, ({ durationsMs, plan }) => durationsMs.includes(20_000) && plan.clients > 1],
  [/name-claims/, favours('rmdir')],
  [/name-claims|renamed-directory/, favours('rename')],
  [/renamed-directory/, has('full-subvolume')],
  [/no-history/, favours('archive')],
  [/mirror\/.*(ctime|times)/, runs('scheduled-snapshot', 'move-brick')],
  [/ .*query/, has('images')],
  [/server\/retention/, has('stalls')],
  [/server\/retention/, ({ plan }) => plan.setSize === 1],
  [/-batch| batch-/, follows('mid-heal')],
  [/-batch| batch-/, favours('archive')],
  [/torn-batch/, ({ isAged }) => isAged],
  [/for-an-entry/, strikes('full', 'bad-inodes')],
  [/for-an-entry/, favours('create', 'unlink', 'rename', 'mkdir', 'link')],
  [/blamed-replica/, ({ healsLate }) => healsLate],
  [/synced-size|lost-appends|remount/, favours('create', 'append')],
  [/synced-size|lost-appends|remount/, follows('blackout')],
  [/undo-log(?!.* full-)/, strikes('power', 'server')],
  [/undo-log(?!.* full-)/, ({ plan }) => plan.disperse?.undoLog === 'sync'],
  [/heal-does-not-sync/, follows('aftershock')],
  [/lost-writer/, follows('blackout')],
  [/lost-writer/, strikes('kill')],
  [/lost-writer|failed-fsync|medium-error|renamed-set/, favours('write', 'append', 'replace')],
  [/failed-fsync|medium-error/, follows('one-brick')],
  [/posix-locks|client-records| (un)?lock-/, favours('lock')],
  [
    /locks|client-records| (un)?lock-|under-a-lock|not-located|arbiter|renamed-set|append-uses/,
    ({ plan }) => plan.clients > 1,
  ],
  [/vouches|not-told/, strikes('isolation')],
  [/under-a-lock|read-fence/, strikes('cut', 'silence', 'one-way')],
  [/under-a-lock|append-uses/, favours('append')],
  [/entrylks/, favours('create', 'rename', 'mkdir')],
  [/not-located/, favours('unlink', 'replace')],
  [/arbiter-size/, ({ plan }) => 'performance.cache-invalidation' in plan.volumeOptions],
  [/medium-error|failed-fsync/, strikes('failed-sync')],
  [/failed-write/, strikes('bad-sectors', 'full')],
  [/for-a-failed-write/, favours('write', 'append')],
  [
    /migration/,
    scenario => runs('add-brick', 'remove-brick')(scenario) || favours('migrate')(scenario),
  ],
  [/renamed-set/, runs('remove-brick')],
  [/new-(replica|fragment)/, runs('replace-brick', 'reset-brick')],
  [/arbiter/, ({ plan }) => plan.arbiter],
  [/size-under/, ({ plan }) => plan.stripe !== undefined || 'features.shard' in plan.volumeOptions],
  [
    /medium-error|replica|index\/(?!changed)/,
    ({ plan }) => plan.setSize > 1 && plan.disperse === undefined,
  ],
  [/failed-fsync|inodelks|shared\/(?!unsynced)/, ({ plan }) => plan.setSize > 1],
  [/disperse|fragments|undo-log|renamed-set/, ({ plan }) => plan.disperse !== undefined],
  [/performance\/|arbiter-size|refused-request/, follows('calm')],
  [/stripe\//, ({ plan }) => plan.stripe !== undefined],
  [/shard\/|a-hole/, ({ plan }) => 'features.shard' in plan.volumeOptions],
  [/performance\/|no-error/, ({ plan }) => !('performance.write-behind' in plan.volumeOptions)],
  [
    /distribute\//,
    ({ plan, commands }) => plan.sets > (plan.stripe?.count ?? 1) || commands.length > 0,
  ],
]

const DATA: readonly Guarantee[] = ['data', 'size']
const CONTENT: readonly Guarantee[] = [...DATA, 'lost-file', 'entries', 'convergence']

/**
 * The guarantees that each safeguard keeps. A seed that breaks only others has not found the mutant.
 * The first pattern that matches the mutant's file and name applies.
 */
const HARMS: readonly (readonly [RegExp, readonly Guarantee[]])[] = [
  [/ (shared-locks-conflict|refused-request)/, ['free-lock']],
  [/name-claims/, ['hang']],
  [/deadlock/, ['hang', 'availability', 'free-lock']],
  [/new-lock-file/, ['lost-file', 'open-file', 'entries', 'one-holder']],
  // The holder's writes fail with EIO.
  [/displace/, ['availability']],
  [/the-reach|no-history/, ['convergence']],
  [/heal-info/, ['heal-info']],
  [/drops-records|only-source/, [...DATA, 'availability']],
  // A block that outlives a truncate shows its old data, or outlives its file too.
  [/a-hole/, [...DATA, 'convergence']],
  [/-loss$|size-lock|hides-the-shards|no-error|window|as-writeback/, DATA],
  [/posix-(locks|requests)|client-records|grant-history/, ['one-holder']],
  [/open-file|not-located|server\/retention/, ['open-file']],
  [/ (removal-keeps|entrylks|no-blame-for-an-entry)/, ['entries', 'errno', 'links', 'convergence']],
  [/ (change-keeps|no-blame-for-metadata|any-fragment)/, [...CONTENT, 'attributes']],
  [/performance\//, DATA],
  // A destroyed stripe, or a file without a good replica, cannot be read.
  [/disperse|undo-log|fragment|stripe\/|renamed-set/, [...CONTENT, 'availability']],
  [/./, CONTENT],
]

function usedSeconds(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6
}

const { file, name, from, seeds, seconds } = JSON.parse(process.argv[2] ?? '') as Search
const directed = SURVIVORS[name]
if (directed !== undefined) process.exit((await directed()) ? 0 : CAUGHT)
const applies = ([pattern]: readonly [RegExp, unknown]): boolean => pattern.test(`${file} ${name}`)
const ofBridge = BRIDGE_MUTANTS.find(each => each.name === name)
const needs = ofBridge ? [ofBridge.needs] : NEEDS.filter(applies).map(([, need]) => need)
const harms = ofBridge?.harms ?? HARMS.find(applies)?.[1] ?? []
const shape = file.includes('/geo-replication/') ? 'geo-replication' : undefined
/** No cache of the kernel hides a fault of the graph from the library's seeds. */
const via = ofBridge === undefined ? 'library' : 'bridge'
/** Both sites of a session have the file system of that plan. */
const needsExt4 = shape !== undefined && /ctime|times/.test(name)
for (let seed = from, count = 0; count < seeds && usedSeconds() < seconds; seed++) {
  const scenario = scenarioOf(seed, undefined, via)
  if (shape === undefined && !needs.every(isMet => isMet(scenario))) continue
  if (needsExt4 && makePlan(seed, { shape: 'distribute' }).fileSystem !== 'ext4') continue
  count += 1
  const { problems } = await simulateJob({ seed, shape, via })
  const problem = problems.find(each => harms.some(harm => each.startsWith(`${harm}:`)))
  if (problem !== undefined)
    writeSync(
      1,
      `${JSON.stringify({ seed, shape, via, count, seconds: usedSeconds(), problem } satisfies Failed)}\n`,
    )
}
