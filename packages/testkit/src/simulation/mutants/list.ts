/**
 * The mutants: small changes of the product, each of which removes one safeguard. Random seeds must find
 * every one but those of survivors.ts. When a change of the product makes a row stale, point it at the
 * safeguard's new place.
 */

import { BRIDGE_MUTANTS } from './bridge.ts'

export interface Mutant {
  readonly name: string
  /** Below `packages/`. */
  readonly file: string
  /** Occurs exactly once in the file. */
  readonly original: string
  readonly replacement: string
}

type Row = readonly [name: string, original: string, replacement: string]

const REPLICATE = 'xlators/src/cluster/replicate'
const DISPERSE = 'xlators/src/cluster/disperse'
const DISTRIBUTE = 'xlators/src/cluster/distribute'
const CACHES = 'xlators/src/performance'

/** A method of write-behind that no longer waits for the file's pending writes. */
function unordered(fop: string, inode: string): Row {
  const head = `Promise<Reply<'${fop}'>> {\n    ${fop === 'lookup' ? 'if (' : 'return '}(await `
  return [
    `${fop}-overtakes-writes`,
    `${head}this.#behind(ctx, args.${inode}.inode)`,
    `${head}undefined`,
  ]
}

// biome-ignore format: a table
const ROWS: Readonly<Record<string, readonly Row[]>> = {
  'brick/src/features/index/changed/file-records.ts': [
    ['range-is-not-recorded', 'state.ranges.add(offset, length)', 'state.ranges.add(offset, Number.isFinite(length) ? 1 : length)'],
    ['range-is-cleared-before-the-sink-syncs', '    return this.peek(inode)\n', "    const found = this.peek(inode)\n    const copy = found && ChangedRanges.decode(Buffer.from(found.bytes))\n    if (isValid && typeof state === 'object') this.#update(inode, state, [25, state.ranges.bytes.fill(0, 25).length])\n    return copy\n"],
  ],
  'brick/src/features/index/changed/record-store.ts': [
    ['range-is-trusted-after-a-power-failure', 'this.#custody.lastLoss', "''"],
  ],
  'xlators/src/cluster/shared/heal/sole-sources.ts': [
    ['only-source-is-replaced', '!rules.areSources(replies, rest)', 'false'],
  ],
  'xlators/src/cluster/shared/unsynced-writes.ts': [
    ['outage-counts-as-writeback', 'children[index]?.cacheLink?.repliedAt ?? at', 'this.#set.self.env.clock.monotonic()'],
  ],
  [`${REPLICATE}/transaction/eager-lock.ts`]: [
    ['no-blame-for-a-failed-write', 'let recorded = await this.blames.blame(verdict.blamed, done, changedRange(operation, whole))', 'let recorded = done'],
  ],
  [`${REPLICATE}/transaction/entry.ts`]: [
    ['no-blame-for-an-entry', 'await this.#changelog.blame(ctx, change, { done, failed, hasPreOp })', 'done'],
  ],
  [`${REPLICATE}/transaction/metadata.ts`]: [
    ['no-blame-for-metadata', 'this.#changelogStep(inode, owner, failed, ONCE, dirty)', 'this.#changelogStep(inode, owner, NO_CHILDREN, ONCE, dirty)'],
  ],
  [`${REPLICATE}/heal/catch-up.ts`]: [
    ['no-blame-after-a-power-failure', 'const blame = blameOf(set, replicas, doubt)', 'const blame = [0, 0, 0]'],
  ],
  [`${REPLICATE}/heal/data.ts`]: [
    ['data-heal-does-not-sync', "        setTimes,\n        { fop: 'fsync', args: { fd, datasync: false } },", 'setTimes,'],
    ['heal-window-trusts-its-source', 'if (has(outdated, copy.source)) return this.#outdated(copy.source)', ''],
  ],
  [`${REPLICATE}/heal/entry.ts`]: [
    ['entry-heal-does-not-sync', 'await syncBricks(this.#set, this.#job.members, this.#job.inode)', '[]'],
  ],
  'brick/src/storage/posix/unsynced-files.ts': [
    ['batch-clears-the-blame-before-its-sync', '(await this.#sync(await steps.create())) ||', '(await steps.create(), 0) ||'],
    ['power-failure-keeps-a-torn-batch', 'else if (files.length > 0) {', 'else if (false) {'],
  ],
  [`${REPLICATE}/read-selector.ts`]: [
    ['size-under-a-lock-is-stale', 'return isCurrent ? reply :', 'return true ? reply :'],
  ],
  [`${REPLICATE}/read-fence.ts`]: [
    ['migration-has-no-read-fence', '  const state = await selector.refresh(ctx, inode)', '  return undefined\n  const state = await selector.refresh(ctx, inode)'],
  ],
  [`${DISPERSE}/data.ts`]: [
    ['dispersed-fsync-does-not-sync', 'return child.fsync(ctx, args)', 'return child.fstat(ctx, args).then(reply => ({ ...reply, prestat: reply.stat, poststat: reply.stat }))'],
  ],
  [`${DISTRIBUTE}/rebalance/regular-file.ts`]: [
    ['migration-does-not-sync', "return must('fsync', on.fsync(ctx, { fd, datasync: false, xdata }))", "return must('stat', on.fstat(ctx, { fd })).then(({ stat }) => ({ poststat: stat }))"],
  ],
  'xlators/src/cluster/stripe/entries.ts': [
    ['new-pieces-are-not-synced', 'syncParent(set, ctx, name.loc, others)', 'undefined'],
  ],
  'xlators/src/features/shard/write.ts': [
    ['shards-are-not-synced', 'const indices = [...file.unsynced]', 'const indices = []'],
    ['truncate-consumes-a-loss', 'await io.self.graph.lostWrites.syncInternally(fd, () =>', 'await (sync => sync().then(reply => (reply.ok || reply === WRITES_LOST ? undefined : reply)))(() =>'],
  ],
  'xlators/src/features/shard/blocks.ts': [
    ['vanished-block-is-no-loss', 'self.graph.lostWrites.addPart(inode, base)', ''],
  ],
  'xlators/src/features/shard/tenure.ts': [
    ['size-lock-guards-nothing', 'inodeLoc(base), self.name)', 'inodeLoc(base), self.name); this.lock.guard = caller => new WholeInodeLock(this.lock.owner).guard(caller); this.lockBlock = async () => {}; this.changeBlock = (caller, _, change) => change(caller)'],
  ],
  'xlators/src/features/shard/entries.ts': [
    ['removal-ignores-the-reach', 'extent: size }', 'size }'],
  ],
  [`${REPLICATE}/lookup.ts`]: [
    ['one-replica-proves-a-hole', 'needsCertainAbsence(loc) || decidesChange(ctx, args)', '!needsCertainAbsence(loc) && decidesChange(ctx, args)'],
  ],
  [`${REPLICATE}/transaction/entry-locking.ts`]: [
    ['name-claims-deadlock', 'await Promise.all(\n      sorted.map(({ loc, name }) => {', 'await (async steps => { const all = []; for (const step of steps) all.push(await step()); return all })(sorted.map(({ loc, name }) => () => {'],
  ],
  [`${DISTRIBUTE}/rename/directory-progress.ts`]: [
    ['renamed-directory-is-not-created', 'if (!created.ok) {', 'if (false) {'],
  ],
  'brick/src/features/index/power-safety.ts': [
    ['new-file-is-in-no-history', 'evidence.creating(ctx, args)', ''],
  ],
  'brick/src/storage/mirror/session.ts': [
    ['mirror-trusts-old-times', 'timesShowChanges(since, this.#deps.timesLostAt)', 'true'],
  ],
  'core/src/fops/reserved-names.ts': [
    ['one-subvolume-hides-the-shards', ' || (pargfid === ROOT_GFID && name === SHARD_DIRECTORY)', ''],
  ],
  'core/src/client/lost-writes.ts': [
    ['new-descriptor-sees-no-error', 'const unreported = this.#failed.get(inode.gfid)', 'const unreported = undefined'],
  ],
  'brick/src/storage/undo-log/medium.ts': [
    ['remount-keeps-the-cache', "${custody?.lastLoss ?? ''}", ''],
  ],
  [`${REPLICATE}/heal/info.ts`]: [
    ['heal-info-omits-deleted-files', 'if (members === NO_CHILDREN) return', 'if (replicas.every(each => !isReplica(each) || each.stat.nlink === 0)) return'],
  ],
  'core/src/fops/error-causes.ts': [
    ['medium-error-is-a-refusal', 'const SYNC: readonly Errno[] = []', 'const SYNC = [ENODATA]'],
  ],
  [`${REPLICATE}/heal/mark-empty.ts`]: [
    ['new-replica-is-not-blamed', 'brick: string): Promise<Failure | undefined> {', 'brick: string): Promise<Failure | undefined> {\n  return undefined'],
  ],
  [`${DISPERSE}/heal/index.ts`]: [
    ['new-fragment-is-not-marked', 'async markEmpty(brick: string): Promise<Failure | undefined> {', 'async markEmpty(brick: string) {\n    return undefined'],
  ],
  [`${DISPERSE}/small-files.ts`]: [
    ['fragment-in-doubt-is-used', 'if (!this.#wasAtRest(replies)) return undefined', ''],
  ],
  [`${DISPERSE}/inspect.ts`]: [
    ['any-fragment-gives-attributes', 'const common = own[first(equal)] as Iatt', 'const common = own[0] as Iatt\n    if (common.size === 0) return common'],
  ],
  [`${REPLICATE}/transaction/copy-source.ts`]: [
    ['stale-source-is-copied', 'return isClean(this.#set.changelog(xdata))', 'return true'],
  ],
  [`${REPLICATE}/index.ts`]: [
    ['arbiter-size-is-cached', 'if (!event.change.stat.isRegular) return', 'return'],
  ],
  'formats/src/current-replicas.ts': [
    ['blamed-replica-is-current', 'without(present, overruled || blamed)', 'without(present, overruled)'],
  ],
  [`${DISTRIBUTE}/locate.ts`]: [
    ['deleted-file-is-not-located', 'volume.files.subvolumeOf(inode)', 'undefined'],
  ],
  [`${CACHES}/write-behind/index.ts`]: [
    unordered('lookup', 'loc'),
    unordered('fstat', 'fd'),
    unordered('ftruncate', 'fd'),
    ['unlock-overtakes-writes', 'await this.#behind(caller, args.fd.inode)', 'void (this.#queueOf(args.fd.inode).locked = false)'],
  ],
  [`${CACHES}/reply-gate.ts`]: [
    ['rename-reply-hides-a-write', 'return !this.isPending(gfid) && !this.#ended.hasSince(gfid, serial)', 'return true'],
  ],
  [`${CACHES}/md-cache/index.ts`]: [
    ['lock-keeps-attributes', 'this.#cache.locked(args.fd.inode)', 'void 0'],
  ],
  [`${CACHES}/md-cache/attribute-cache.ts`]: [
    ['change-keeps-attributes', '!this.#store(inode, reply?.poststat ?? EMPTY_IATT, sent, reply?.prestat)', 'false'],
    ['removal-keeps-the-name', 'metadata?.invalidate()\n    metadata?.unname()', ''],
  ],
  [`${CACHES}/quick-read/index.ts`]: [
    ['write-keeps-content', 'if (file !== undefined) this.#files.drop(file)', ''],
  ],
  'formats/src/lock-domains.ts': [
    ['renamed-set-has-another-lock-domain', 'if (!isSetDomain(domain)) return domain', 'return domain'],
  ],
  'brick/src/features/locks/range-locks.ts': [
    ['inodelks-never-conflict', 'one.owner !== other.owner &&', 'false &&'],
  ],
  'brick/src/features/locks/entry-locks.ts': [
    ['entrylks-never-conflict', 'one.owner !== other.owner &&', 'false &&'],
  ],
  'brick/src/features/locks/posix-locks.ts': [
    ['shared-lock-admits-a-writer', '(one.write || other.write) && one.owner', 'one.write && other.write && one.owner'],
    ['shared-locks-conflict', '(one.write || other.write) && one.owner', 'one.owner'],
    ['upgrades-deadlock', 'if (this.#deadlocks(lock)) return Errno.EDEADLK', ''],
  ],
  'brick/src/features/locks/posix-requests.ts': [
    ['new-lock-file-is-volatile', 'this.#deps.names?.sync(inode)', 'undefined'],
    ['query-breaks-no-claim', '(await records.foundFree(fd.inode.gfid, lock)) ?? 0', '0'],
  ],
  'brick/src/server/retention.ts': [
    ['close-is-a-departure', '{ token, notice }: Session): boolean {', "{ token, notice, connection }: Session): boolean {\n  if (notice !== ClientNotice.RETURNING && connection.ending === 'closed-by-peer') return true"],
  ],
  'services/src/geo-replication/worker/rounds.ts': [
    ['geo-trusts-old-times', 'if (state.comparison?.crawled === false) await this.#doubtTimes()', ''],
  ],
  'brick/src/clients/client-records.ts': [
    ['idle-clients-displace-a-holder', 'this.#storedAway.add(token)\n    const peers', "this.#storedAway.add(token); state = 'idle'; const peers"],
    ['brick-vouches-for-any-lock', 'return since !== undefined && !this.#history.mayConflict(since, gfid, lock)', 'return true'],
  ],
  'xlators/src/cluster/shared/posix-locks/attempt.ts': [
    ['refused-request-keeps-bricks', 'await rollBack(file, members & steady, fd, each)', 'await undefined'],
  ],
  'xlators/src/cluster/shared/posix-locks/repair.ts': [
    ['holder-is-not-told', 'for (const { fd } of lost) fd.lockLost = true', ''],
  ],
  'brick/src/features/index/changing-files.ts': [
    ['lost-writer-leaves-no-dirty-mark', 'if (counters[ChangeKind.DATA] === 0) await this.#raiseDirtyOrDefer(inode)', ''],
  ],
  'brick/src/storage/posix/io.ts': [
    ['fsync-does-not-sync', 'await (datasync ? sys.fdatasyncAsync(fd) : sys.fsyncAsync(fd))', '0'],
    ['failed-fsync-succeeds', 'this.#brick.disk.completed += 1\n    return result', 'return 0'],
    ['failed-write-succeeds', 'return failure(-written)', 'return { ok: true, written: args.data.length, prestat, poststat: prestat }'],
    ['append-uses-the-offset', 'const appends = brick.appends(args)', 'const appends = false'],
  ],
  'brick/src/storage/undo-log/logs.ts': [
    ['full-log-drops-records', 'if (!this.isLive(file)) return undefined\n', 'this.pressure = () => 0; if (this.#shares.isCrowded(this.slots.bytes)) this.#remove([...this.files.values()].reduce((a, b) => (b.bytes > a.bytes ? b : a), file)); if (!this.isLive(file)) return undefined\n'],
    ['undo-record-is-not-flushed', 'if (file.failure === undefined && saved !== undefined && chunks.every(each => saved.has(each)))', 'if (true)'],
  ],
  'brick/src/storage/undo-log/index.ts': [
    ['sync-keeps-the-synced-size', 'stored === undefined || stored.isSynced', 'true'],
    ['lost-appends-are-trusted', 'if (left.lost) flags |= UndoFlag.LOST', ''],
  ],
  'brick/src/storage/posix/custody.ts': [
    ['power-failure-is-not-noticed', 'return lastBoot !== boot || ', 'return '],
  ],
  'brick/src/storage/posix/nameless-files.ts': [
    ['open-file-is-deleted', 'if (this.isNeeded(inode)) {', 'if (false) {'],
  ],
}

export const MUTANTS: readonly Mutant[] = Object.entries(ROWS)
  .flatMap(([file, rows]) =>
    rows.map(([name, original, replacement]) => ({ name, file, original, replacement })),
  )
  .concat(BRIDGE_MUTANTS.map(each => ({ ...each, file: `fuse/src/bridge/${each.file}` })))

/** Those that a few seeds find. CI takes its share from them, because any change alters what a seed does. */
export const QUICK_MUTANTS = [
  'no-blame-for-a-failed-write',
  'no-blame-for-metadata',
  'shards-are-not-synced',
  'lookup-overtakes-writes',
  'change-keeps-attributes',
  'removal-keeps-the-name',
  'write-keeps-content',
  'shared-lock-admits-a-writer',
  'fsync-does-not-sync',
  'failed-write-succeeds',
  'append-uses-the-offset',
  'open-file-is-deleted',
]

/** Undefined if the mutant no longer applies. */
export function mutatedSource(
  { original, replacement }: Mutant,
  source: string,
): string | undefined {
  const parts = source.split(original)
  return parts.length === 2 ? parts.join(replacement) : undefined
}
