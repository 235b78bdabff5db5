/** SourceChoice: plans a data heal around the replicas that fail their signatures. */

import { causeOf, Dict, Errno, OpenFlag } from '@ashlar/core'
import {
  type ChildMask,
  has,
  NO_CHILDREN,
  only,
  RETENTION_KEY,
  SIGNATURE_KEY,
  without,
} from '@ashlar/formats'
import type { Resolution } from '../../shared/heal/healer.ts'
import { verifySource } from '../../shared/heal/inspect-brick.ts'
import { NO_INTACT_SOURCE, type Plan, planData } from './data-plan.ts'
import type { HealJob, Unhealed } from './job.ts'
import { marked, type Replica, type Replicas } from './replicas.ts'

/** The xdata of the lookups whose replies a SourceChoice gets. */
export function requestChoice(): Dict {
  return new Dict().setUint(SIGNATURE_KEY, 0).setUint(RETENTION_KEY, 0)
}

export class SourceChoice {
  /** Every current replica fails a foreign signature, so the signatures are taken to be stale. */
  readsSuspects = false
  readonly #job: HealJob
  #tried: ChildMask = NO_CHILDREN
  #damaged: ChildMask = NO_CHILDREN
  #suspects: ChildMask = NO_CHILDREN

  constructor(job: HealJob) {
    this.#job = job
  }

  plan(replicas: Replicas, resolution: Resolution | undefined): Plan | Unhealed {
    const { set } = this.#job
    const damaged = marked(replicas) | this.#damaged
    const plan = planData(set, replicas, resolution, damaged | this.#suspects)
    this.readsSuspects = plan === NO_INTACT_SOURCE
    return this.readsSuspects ? planData(set, replicas, resolution, damaged) : plan
  }

  /** The replicas that have the same data as the plan's source. */
  spares(replicas: Replicas, { sinks }: Plan): ChildMask {
    const { set, members } = this.#job
    return without(
      members & set.dataBricks,
      sinks | marked(replicas) | this.#damaged | this.#suspects,
    )
  }

  /** True if the heal may succeed although a plain read of its source has failed. */
  hasFallback(replicas: Replicas, plan: Plan): boolean {
    return (
      this.readsSuspects || without(this.spares(replicas, plan), only(plan.source)) !== NO_CHILDREN
    )
  }

  needsVerifying(replicas: Replicas, { source, sinks }: Plan): boolean {
    const { dataBricks } = this.#job.set
    // The arbiter can be the source of an empty file, but it refuses every read.
    if (!has(without(dataBricks, this.#tried), source) || (sinks & dataBricks) === NO_CHILDREN)
      return false
    return (replicas[source] as Replica).xdata?.has(SIGNATURE_KEY) === true
  }

  /** Returns an errno only if the brick has given no verdict. */
  async verify(source: number): Promise<Errno | undefined> {
    const fd = this.#job.fd(OpenFlag.RDONLY)
    const failed = await verifySource(this.#job.set.child(source), fd)
    fd.unref()
    this.#tried |= only(source)
    if (failed?.errno === Errno.EBADMSG) this.#suspects |= only(source)
    else if (failed !== undefined && causeOf('readv', failed.errno) === 'disk')
      this.#damaged |= only(source)
    else return failed?.errno
    return undefined
  }
}
