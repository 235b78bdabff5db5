/** The mutants of the FUSE bridge, each with its harm and the seeds that can show it. */

import type { Guarantee } from '../oracle/history.ts'
import type { Scenario } from '../scenario.ts'

interface BridgeMutant {
  readonly name: string
  /** Below `packages/fuse/src/bridge/`. */
  readonly file: string
  readonly original: string
  readonly replacement: string
  readonly harms: readonly Guarantee[]
  readonly needs: (scenario: Scenario) => boolean
}

const DATA = ['data', 'size'] as const

const locks = ({ operations, plan }: Scenario): boolean =>
  operations.includes('lock') && plan.clients > 1
const reads = ({ operations, plan }: Scenario): boolean =>
  operations.includes('read') && plan.clients > 1
const switches = ({ mount, commands }: Scenario): boolean =>
  commands.length === 0 && (mount?.switches ?? 0) > 0
const handsOver = ({ mount }: Scenario): boolean => (mount?.handovers ?? 0) > 0
const failsWrites = ({ plan }: Scenario): boolean =>
  plan.shape === 'failed-writes' && !('performance.write-behind' in plan.volumeOptions)
/** The bricks wait for lock holders that a blackout has killed. */
const hasGrace = ({ courses, sparesClients }: Scenario): boolean =>
  courses[0] === 'blackout' && !sparesClients
const survivesGrace = ({ plan, sparesClients, takesOneClient }: Scenario): boolean =>
  plan.shape === 'locks-blackout' &&
  sparesClients &&
  takesOneClient &&
  plan.timeouts['ping-timeout'] === '5'

// biome-ignore format: a table
export const BRIDGE_MUTANTS: readonly BridgeMutant[] = [
  {
    name: 'close-consumes-a-write-error', file: 'data.ts', harms: DATA, needs: failsWrites,
    original: 'isSync ? state.graph.info.lostWrites.reportFailure(fd, reply) : closing', replacement: 'state.graph.info.lostWrites.reportFailure(fd, reply)',
  },
  {
    name: 'close-overtakes-a-close', file: 'data.ts', harms: DATA, needs: failsWrites,
    original: 'file.flushing === 0 && ', replacement: '',
  },
  {
    name: 'switch-consumes-a-write-error', file: 'graph-switch.ts', harms: DATA, needs: each => failsWrites(each) && switches(each),
    original: 'await lostWrites.syncInternally(fd, () => old.top.fsync(ROOT_CTX, args))', replacement: 'void (await old.top.fsync(ROOT_CTX, args))',
  },
  {
    name: 'handover-forgets-a-write-error', file: 'succession/arrival.ts', harms: DATA, needs: each => failsWrites(each) && handsOver(each),
    original: 'state.graph.info.lostWrites.restore(saved.losses)', replacement: 'for (const { fd } of state.files) fd.writeError = undefined',
  },
  {
    name: 'lock-stays-on-the-old-graph', file: 'graph-switch.ts', harms: ['one-holder'], needs: each => locks(each) && switches(each) && hasGrace(each),
    original: 'const isCurrent = graph === state.graph', replacement: 'const isCurrent = true',
  },
  {
    name: 'open-stays-on-the-old-graph', file: 'graph-switch.ts', harms: ['open-file', 'one-holder', 'no-bug'], needs: switches,
    original: 'await reopen(state, { node, fd, opener })', replacement: 'fd.bind().ref()',
  },
  {
    name: 'write-stays-on-the-old-graph', file: 'data.ts', harms: DATA, needs: switches,
    original: 'await syncLateWrite(graph, ctx, fd)', replacement: 'void 0',
  },
  {
    name: 'switch-drops-a-lock', file: 'graph-switch.ts', harms: ['one-holder'], needs: each => locks(each) && switches(each),
    original: 'if (!dependsOnLocks(file)) return fd', replacement: 'return fd',
  },
  {
    name: 'handover-drops-a-lock', file: 'succession/departure.ts', harms: ['one-holder'], needs: each => locks(each) && handsOver(each),
    original: 'if (!dependsOnLocks(file)) return', replacement: 'return',
  },
  {
    name: 'handover-waits-out-a-grace', file: 'succession/arrival.ts', harms: ['needless-wait'], needs: each => locks(each) && handsOver(each) && survivesGrace(each),
    original: 'new Dict().setInt(LOCK_CARRIED, 1)', replacement: 'undefined',
  },
  {
    name: 'switch-prolongs-a-wait', file: '../../../xlators/src/cluster/shared/failover/absences.ts', harms: ['needless-wait'],
    needs: each => switches(each) && !handsOver(each) && each.courses.includes('absence') && 'absent-brick-timeout' in each.plan.options,
    original: 'this.#earlierDownAt(index))', replacement: 'undefined)',
  },
  {
    name: 'fsyncdir-does-nothing', file: 'directories.ts', harms: ['entries'],
    needs: ({ faults, courses, operations }) => faults.includes('power') && courses.some(each => each === 'blackout' || each === 'double-loss') && operations.some(each => each === 'replace' || each === 'fsync'),
    original: 'await state.graph.top.fsyncdir(state.callers.ctx(request), { fd, datasync })', replacement: '{ ok: true }',
  },
  {
    name: 'close-keeps-a-lock', file: 'data.ts', harms: ['free-lock', 'hang'], needs: locks,
    original: '!file.node.locked && ', replacement: '',
  },
  {
    name: 'notification-keeps-the-cache', file: 'bridge.ts', harms: [...DATA, 'attributes', 'entries'], needs: reads,
    original: 'return cache.notified(change, change.watched.name)', replacement: 'return',
  },
]
