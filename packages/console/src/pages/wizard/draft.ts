/** The wizard's input, and the requests that it stands for. */

import type { PlanRequest, Topology, VolumePlan, VolumeType } from '@ashlar/contract'
import { call } from '../../api/client.ts'
import { warningsOf } from '../../api/use-change.ts'
import { parseHosts, parsePlaces } from '../../places.ts'
import { type Size, sizeBytes } from '../../ui/fields.tsx'
import { VOLUME_TYPES } from '../../volume-types.ts'

export interface Draft {
  readonly type: VolumeType
  readonly name: string
  readonly replica: number
  readonly arbiter: boolean
  readonly disperse: number
  readonly redundancy: number
  readonly stripe: number
  /** `size`: the pool chooses the bricks. */
  readonly placement: 'size' | 'bricks'
  readonly size: Size
  /** The size is a quota. */
  readonly limit: boolean
  /** One `HOST:/PATH` on each line. */
  readonly bricks: string
  readonly force: boolean
  readonly start: boolean
  /** `volume protect`, which needs a started volume. */
  readonly protect: boolean
  readonly secure: boolean
  /** The clients to admit beside the pool's servers, separated by commas. */
  readonly hosts: string
}

export interface StepProps {
  readonly draft: Draft
  readonly update: (change: Partial<Draft>) => void
}

export const NEW_DRAFT: Draft = {
  type: 'replicate',
  name: '',
  replica: 3,
  arbiter: false,
  disperse: 3,
  redundancy: 1,
  stripe: 2,
  placement: 'size',
  size: { amount: '10', unit: 'GiB' },
  limit: true,
  bricks: '',
  force: false,
  start: true,
  protect: true,
  secure: false,
  hosts: '',
}

/** Only the counts that apply to the type: glusterd rejects the others. */
function topologyOf(draft: Draft): Topology {
  const { type, replica, disperse, stripe } = draft
  const { redundancy, striped } = VOLUME_TYPES[type]
  return {
    type,
    ...(striped && { stripe }),
    ...(redundancy === 'replica' && { replica }),
    ...(offersArbiter(draft) && draft.arbiter && { arbiter: 1 }),
    ...(redundancy === 'disperse' && { disperse, redundancy: draft.redundancy }),
  }
}

export function offersArbiter({ type, replica }: Draft): boolean {
  return VOLUME_TYPES[type].redundancy === 'replica' && replica === 3
}

export function isComplete({ name, placement, size, bricks }: Draft): boolean {
  return name !== '' && (placement === 'size' ? size.amount : bricks).trim() !== ''
}

/** Throws if the size or a brick is malformed. */
export function planRequest(draft: Draft): PlanRequest {
  const placement =
    draft.placement === 'size'
      ? { sizeBytes: sizeBytes(draft.size), limit: draft.limit }
      : { bricks: parsePlaces(draft.bricks) }
  return { name: draft.name, ...topologyOf(draft), ...placement }
}

export async function createVolume(draft: Draft, plan: VolumePlan): Promise<unknown> {
  const { name, start, protect, secure } = draft
  const created = await createAndStart(draft, plan)
  const warnings = [...warningsOf(created), ...(await admitHosts(draft))]
  if (!start || !protect) return { warnings }
  const notices = await call('protectVolume', { name, body: { secure } }).then(
    ({ steps, warnings: remarks = [] }) => [
      ...remarks,
      ...steps.filter(({ action }) => action === 'omit').map(({ summary }) => summary),
    ],
    (error: Error) => [`${name} is not ${secure ? 'secured and ' : ''}protected: ${error.message}`],
  )
  return { warnings, notices }
}

/** Returns the warnings. The volume exists now, so a failure must not leave the wizard open. */
async function admitHosts({ name, ...draft }: Draft): Promise<readonly string[]> {
  const hosts = parseHosts(draft.hosts)
  if (hosts.length === 0) return []
  return call('allowHosts', { name, body: { hosts } }).then(warningsOf, (error: Error) => [
    `${name} does not admit the hosts: ${error.message}`,
  ])
}

async function createAndStart(draft: Draft, plan: VolumePlan): Promise<unknown> {
  const { name, start, force, limit } = draft
  const bricks = plan.bricks.map(({ host, path }) => ({ host, path }))
  if (draft.placement === 'size') {
    const size = { sizeBytes: sizeBytes(draft.size), limit }
    return call('provisionVolume', {
      body: { name, ...topologyOf(draft), ...size, start, plan: { bricks } },
    })
  }
  const created = await call('createVolume', { body: { name, ...plan.shape, bricks, force } })
  if (!start) return created
  // The volume exists now, so a failed start must not leave the wizard open for a second attempt.
  return call('startVolume', { name, body: {} }).catch((error: Error) => ({
    warnings: [`${name} did not start: ${error.message}`],
  }))
}
